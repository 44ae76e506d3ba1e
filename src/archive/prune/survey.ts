/** Compares the files in the store with those that some points need. It changes nothing. */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { folders, isDataFile } from '../../core/archive/names.ts'
import type { StoredFile } from '../../ports/archive/files.ts'
import type { Archive, Point } from '../types.ts'
import { NameFlags } from './name-flags.ts'

/** Up to 6 TiB of packs. Further files wait until these are gone, which bounds the memory. */
const unusedFilesMax = 200_000
const needed = 1
const listed = 2

export class Survey {
  readonly unused: Map<string, StoredFile> = new Map()
  storedBytes = 0
  readonly #archive: Archive
  readonly #flags = new NameFlags()

  constructor(archive: Archive) {
    this.#archive = archive
  }

  /** May be called before and after `list`. */
  async keep(points: readonly Point[]): Promise<void> {
    for await (const names of this.#archive.filesOf(points)) {
      for (const name of names) {
        if (!name.startsWith(folders.points)) this.#flags.add(name, needed)
        this.unused.delete(name)
      }
    }
  }

  async list(marked: ReadonlySet<string>): Promise<void> {
    let room = unusedFilesMax
    for (const name of marked) if (this.#flags.get(name) === 0) room--
    for (const folder of [folders.packs, folders.tables]) {
      for await (const file of this.#archive.files.list(folder)) {
        if (!isDataFile(file.name)) continue
        this.storedBytes += file.bytes
        if (this.#flags.add(file.name, listed) !== 0 || (!marked.has(file.name) && room-- <= 0)) continue
        // The listed name may be a slice that keeps a whole response in memory.
        const name = fromUtf8(utf8(file.name)) ?? file.name
        this.unused.set(name, { ...file, name })
      }
    }
  }

  isListed(name: string): boolean {
    return (this.#flags.get(name) & listed) !== 0
  }

  /** Only the points that were given to `keep` count. */
  get lacksFiles(): boolean {
    return this.#flags.includes(needed)
  }

  async missingOf(points: readonly Point[], countMax: number): Promise<string[]> {
    const missing = new Set<string>()
    for await (const names of this.#archive.filesOf(points)) {
      for (const name of names) if (!this.isListed(name) && isDataFile(name)) missing.add(name)
      if (missing.size >= countMax) break
    }
    return [...missing].slice(0, countMax)
  }
}
