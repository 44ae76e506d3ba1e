/**
 * Gives finished files their names below the target. The filesystem decides which names it takes, and which are equal.
 *
 * Invariants: no link is followed, and no entry is replaced. The calls block, so that no other file of this process can
 * take a name between its check and its use.
 */

import { lstatSync, mkdirSync, renameSync, rmdirSync, type Stats } from 'node:fs'
import { open } from 'node:fs/promises'
import { systemCode } from '../../../model/disks/file-errors.ts'
import { isCleanPath } from '../../../model/names.ts'

/** Errors that concern one name. Filesystems of other systems refuse some characters, and use various codes for that. */
const refusals = [
  'ENAMETOOLONG',
  'EINVAL',
  'EILSEQ',
  'ENOENT',
  'ENOTDIR',
  'EEXIST',
  'EMLINK',
  'EXDEV',
  'EACCES',
  'EPERM',
]
const compareBytes = 1024 * 1024

function unlessRefused<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    if (refusals.includes(systemCode(error) ?? '')) return undefined
    throw error
  }
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

export class Tree {
  readonly #root: string
  /** Those that were found to be real directories since the last `takeChanged`. */
  #folders = new Set<string>()

  constructor(root: string) {
    this.#root = root
  }

  /** Of the entry itself, if it is a link. */
  stats(path: string): Stats | undefined {
    return unlessRefused(() => lstatSync(`${this.#root}/${path}`, { throwIfNoEntry: false }))
  }

  /** False if a file or a link is in the way, or the filesystem refuses a name. */
  makeFolder(path: string): boolean {
    if (path === '' || this.#folders.has(path)) return true
    if (!isCleanPath(path) || !this.makeFolder(parentOf(path))) return false
    if (this.stats(path) === undefined) unlessRefused(() => mkdirSync(`${this.#root}/${path}`))
    if (this.stats(path)?.isDirectory() !== true) return false
    this.#folders.add(path)
    return true
  }

  /** True if the path stays below the target, and no link leads to it. A path from the list may be anything. */
  isInside(path: string): boolean {
    const parent = parentOf(path)
    return isCleanPath(path) && (parent === '' || (this.isInside(parent) && this.stats(parent)?.isDirectory() === true))
  }

  /** Removes `path` and its parents while they are empty folders, so that a file can take their name. */
  removeEmpty(path: string): void {
    let left = path
    for (; left !== '' && this.isInside(left); left = parentOf(left)) {
      try {
        rmdirSync(`${this.#root}/${left}`)
      } catch (error) {
        if (systemCode(error) !== 'ENOENT') break
      }
      this.#folders.delete(left)
    }
    // It has lost an entry.
    if (left !== '' && this.isInside(left) && this.stats(left)?.isDirectory() === true) this.#folders.add(left)
  }

  /** Renames the file at the absolute path `from`. */
  move(from: string, path: string): 'moved' | 'taken' | 'refused' {
    if (!isCleanPath(path) || !this.makeFolder(parentOf(path))) return 'refused'
    if (this.stats(path) !== undefined) return 'taken'
    const rename = (): 'moved' => {
      renameSync(from, `${this.#root}/${path}`)
      return 'moved'
    }
    return unlessRefused(rename) ?? 'refused'
  }

  /** True if `path` is a regular file with the bytes of the file at the absolute path `other`. */
  async hasBytesOf(path: string, other: string): Promise<boolean> {
    const stats = this.stats(path)
    if (stats?.isFile() !== true || stats.size !== lstatSync(other).size) return false
    const first = await open(`${this.#root}/${path}`, 'r').catch(() => undefined)
    if (first === undefined) return false
    const second = await open(other, 'r').catch(async (error: unknown) => {
      await first.close()
      throw error
    })
    try {
      const length = Math.min(stats.size, compareBytes)
      const [a, b] = [Buffer.allocUnsafe(length), Buffer.allocUnsafe(length)]
      for (let at = 0; at < stats.size;) {
        const reads = await Promise.all([first.read(a, 0, length, at), second.read(b, 0, length, at)])
        const count = Math.min(...reads.map(({ bytesRead }) => bytesRead))
        if (count === 0 || a.compare(b, 0, count, 0, count) !== 0) return false
        at += count
      }
      return true
    } finally {
      await Promise.all([first.close(), second.close()])
    }
  }

  /** The absolute paths of the directories that may have new entries since the last call. */
  takeChanged(): string[] {
    const paths = [...this.#folders].map((path) => `${this.#root}/${path}`)
    this.#folders = new Set()
    return [this.#root, ...paths]
  }
}
