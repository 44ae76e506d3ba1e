/** File operations whose result does not depend on the builder's umask. */

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'

export const checkout: string = resolve(import.meta.dirname, '../../..')

/** A file of tools/package/files. */
export function template(name: string): string {
  return readFileSync(join(checkout, 'tools/package/files', name), 'utf8')
}

/** The sorted, relative paths of the plain files below `folder`. */
export function filesBelow(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .sort()
}

function makeFolder(path: string): void {
  if (existsSync(path)) return
  makeFolder(dirname(path))
  mkdirSync(path)
  chmodSync(path, 0o755)
}

/** Makes a new file, so other hard links to the old one keep their content. */
export function put(path: string, content: string | Buffer, mode = 0o644): void {
  makeFolder(dirname(path))
  rmSync(path, { force: true })
  writeFileSync(path, content)
  chmodSync(path, mode)
}

/** Copies a tree as hard links. */
export function linkTree(from: string, to: string): void {
  makeFolder(dirname(to))
  execFileSync('cp', ['-alT', from, to])
}

export function digest(content: string | Buffer, algorithm = 'sha256'): string {
  return createHash(algorithm).update(content).digest('hex')
}

/** The format of `sha256sum`. */
export function checksums(folder: string, files: readonly string[], algorithm = 'sha256'): string {
  return files.map((file) => `${digest(readFileSync(join(folder, file)), algorithm)}  ${file}\n`).join('')
}
