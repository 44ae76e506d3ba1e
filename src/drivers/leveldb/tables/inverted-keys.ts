/**
 * Finds keys whose newer version lies in a deeper level than an older one. A point read returns the older.
 *
 * The search goes through the levels from the top. Compactions move records only down, so it misses none in an open store.
 */

import { setImmediate as turn } from 'node:timers/promises'
import { equalBytes } from '../../../base/bytes.ts'
import { Damage } from '../check.ts'
import { BlockSearch, bloomHash } from './blocks.ts'
import type { Levels, Table } from './levels.ts'
import { TableReader } from './reader.ts'
import { tableName } from './unchecked.ts'

/** About 2 ms of work. */
const turnBlocks = 4

export class InvertedKeySearch {
  readonly #reader: TableReader
  readonly #entries = new BlockSearch()
  /** The tables of level 0 hold whole write buffers, and are newer than all below them. */
  #level = 1
  #after: Uint8Array | undefined

  constructor(directory: string) {
    this.#reader = new TableReader(({ number }) => `${directory}/${tableName(number)}`)
  }

  /** Searches the next table. Undefined at the end. If it throws, the next call repeats that part. */
  async next(levels: Levels): Promise<Uint8Array[] | undefined> {
    for (; this.#level < levels.depth - 1; this.#level++, this.#after = undefined) {
      const table = levels.firstBeyond(this.#level, this.#after)
      if (table === undefined) continue
      const found: Uint8Array[] = []
      await this.#search(levels, table, found).catch((error: unknown) => {
        // The checks of the store's owner report it.
        if (!(error instanceof Damage)) throw error
      })
      this.#after = table.last
      return found
    }
    return undefined
  }

  async #search(levels: Levels, table: Table, found: Uint8Array[]): Promise<void> {
    const below = (first: Uint8Array, last: Uint8Array): Table[] =>
      levels.overlapping(first, last).filter(({ level }) => level > table.level)
    if (below(table.first, table.last).length === 0) return
    let [previous, blocks]: [Uint8Array | undefined, number] = [undefined, 0]
    for (const block of this.#reader.blocks(table)) {
      this.#entries.forEach(block, (key, sequence) => {
        // The newest version of a key comes first.
        if (previous !== undefined && equalBytes(previous, key)) return
        previous = key.slice()
        const hash = bloomHash(key)
        const isNewer = (deeper: Table): boolean => (this.#reader.find(deeper, key, hash)?.sequence ?? 0) > sequence
        if (below(key, key).some(isNewer)) found.push(previous)
      })
      if (++blocks % turnBlocks === 0) await turn()
    }
  }
}
