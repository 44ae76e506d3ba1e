/** Recognizes the directory of an export. */

import { existsSync } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { shellWord } from '../../../base/shell-word.ts'
import { parsedObject } from '../../../model/archive/spec.ts'
import { ownNames } from '../../../model/rescue/export-names.ts'
import { type Surroundings, warn } from '../../context.ts'
import { fileError } from '../local/files.ts'
import { quotePath, showPath } from '../local/names.ts'
import type { Place } from '../places.ts'

/** The export that is `path`, or contains it. */
export function exportAround(path: string): string | undefined {
  for (let at = resolve(path); ; at = dirname(at)) {
    if ([ownNames.marker, ownNames.list].every((name) => existsSync(join(at, name)))) return at
    if (dirname(at) === at) return undefined
  }
}

/** For a command that stores local files as they are. */
export function warnOfExport(surroundings: Surroundings, source: Place): void {
  const root = source.kind === 'local' ? exportAround(source.text) : undefined
  if (root === undefined) return
  const loss = 'this stores plain files of an export, without content types, metadata, tags and renamed keys'
  warn(surroundings, `${loss}. To store its objects as they were, run "holdfast sync ${showPath(shellWord(root))}"`)
}

/** `unknown` is an export of release 0.6, which records no verdict. Throws IO. */
export async function verdictOf(root: string): Promise<'complete' | 'incomplete' | 'unknown'> {
  const path = join(root, ownNames.marker)
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    throw fileError(error, `read ${quotePath(path)}`)
  })
  const marker: { readonly unfinished?: unknown; readonly listBytes?: unknown } | undefined = parsedObject(text)
  const list = await stat(join(root, ownNames.list)).catch((error: unknown) => {
    throw fileError(error, `read ${quotePath(join(root, ownNames.list))}`)
  })
  if (typeof marker?.listBytes === 'number' && list.size < marker.listBytes) return 'incomplete'
  if (Array.isArray(marker?.unfinished)) return marker.unfinished.length === 0 ? 'complete' : 'incomplete'
  // A run that was killed leaves that folder.
  return marker === undefined || existsSync(join(root, ownNames.partial)) ? 'incomplete' : 'unknown'
}
