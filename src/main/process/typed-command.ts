/**
 * The `holdfast` command as a hint should show it, ready to paste into another terminal. Never npx: outside a project
 * that has Holdfast, npx would download whichever package has that name.
 */

import { existsSync } from 'node:fs'
import { delimiter, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

/** `holdfast` when it is on the PATH, otherwise the path of this package's command. */
export function typedCommand(path: string = process.env['PATH'] ?? '', cwd: string = process.cwd()): string {
  // npm adds these directories only for the process that it starts.
  const lasting = path.split(delimiter).filter((directory) => !directory.endsWith(join('node_modules', '.bin')))
  if (lasting.some((directory) => existsSync(join(directory, 'holdfast')))) return 'holdfast'
  const file = fileURLToPath(new URL('../../../../bin/holdfast', import.meta.url))
  const near = relative(cwd, file)
  const shown = near.startsWith('..') ? file : `./${near}`
  return /^[\w./@+-]+$/.test(shown) ? shown : `'${shown.replaceAll("'", "'\\''")}'`
}
