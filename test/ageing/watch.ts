/** Finds events from outside the servers, in their logs and directories. */

import { closeSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'

/** A server may remove a file or a directory at any time. */
export function ignoreMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
}

export function pathsIn(directory: string, pattern: RegExp): string[] {
  try {
    return readdirSync(directory).flatMap((name) => (pattern.test(name) ? [join(directory, name)] : []))
  } catch (error) {
    return ignoreMissing(error) ?? []
  }
}

/** Returns each line at most once. It misses the last lines of a file that is replaced, so a count is never too high. */
export class LogReader {
  readonly #places = new Map<string, { readonly inode: number; readonly offset: number }>()

  newLines(path: string): string[] {
    let file: number
    try {
      file = openSync(path, 'r')
    } catch (error) {
      return ignoreMissing(error) ?? []
    }
    try {
      const { ino: inode, size } = fstatSync(file)
      const known = this.#places.get(path)
      const offset = known?.inode === inode && known.offset <= size ? known.offset : 0
      const bytes = Buffer.alloc(size - offset)
      const end = bytes.subarray(0, readSync(file, bytes, 0, bytes.length, offset)).lastIndexOf('\n') + 1
      this.#places.set(path, { inode, offset: offset + end })
      return bytes.toString('utf8', 0, end).split('\n').slice(0, -1)
    } finally {
      closeSync(file)
    }
  }
}

/** Compares each set of names with the one before. */
export class Turnover {
  #names: ReadonlySet<string> = new Set()

  next(names: readonly string[]): { readonly added: number; readonly removed: number } {
    const before = this.#names
    this.#names = new Set(names)
    const added = [...this.#names].filter((name) => !before.has(name)).length
    return { added, removed: before.size + added - this.#names.size }
  }
}
