/** What a package needs and the checkout lacks. Downloads are verified, and kept in .build/downloads. */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import type { Architecture } from './architecture.ts'
import { checkout } from './files.ts'

function runScript(name: string, ...args: readonly string[]): string {
  const script = join(checkout, 'tools/package', name)
  const { status, stdout } = spawnSync('sh', [script, ...args], { encoding: 'utf8', stdio: ['ignore', 'pipe', 2] })
  if (status !== 0) throw new Error(`the download for ${args[0]} failed`)
  return stdout.trim()
}

/** The directory of the Node.js that pinned.sh names. */
export function pinnedNode(architecture: Architecture): string {
  return runScript('pinned.sh', architecture)
}

/** Returns the package's directory. `integrity` is that of the lock file. */
export function fetchPackage(name: string, version: string, integrity: string): string {
  const directory = join(checkout, '.build/downloads', `${name}@${version}`)
  runScript('fetch.sh', `${name}@${version}`, integrity, directory)
  return directory
}
