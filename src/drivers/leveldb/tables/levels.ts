/** Finds a LevelDB's tables by key. Tables of level 0 may overlap. Those of each deeper level do not. */

import { compareBytes } from '../../../base/bytes.ts'
import { keyTagBytes, type TableFacts } from '../check.ts'

export interface Table {
  readonly number: number
  readonly level: number
  readonly bytes: number
  readonly first: Uint8Array
  readonly last: Uint8Array
  /** The sequence number and type of the last record. */
  readonly lastTag: bigint
}

export function tableOf({ number, level, bytes, smallest, largest }: TableFacts): Table {
  const [first, last] = [smallest, largest].map((key) => new Uint8Array(key.subarray(0, -keyTagBytes))) as [
    Uint8Array,
    Uint8Array,
  ]
  const lastTag = new DataView(largest.buffer, largest.byteOffset).getBigUint64(last.length, true)
  return { number, level, bytes, first, last, lastTag }
}

/** The position of the first table that is not before the sought one. */
function search(tables: readonly Table[], isBefore: (table: Table) => boolean): number {
  let [low, high] = [0, tables.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(tables[middle] as Table)) low = middle + 1
    else high = middle
  }
  return low
}

/** The versions of one key may span two tables of a level, the newer ones first. */
function precedes(a: Table, b: Table): boolean {
  if (a.level === 0) return a.number > b.number
  const order = compareBytes(a.last, b.last)
  return order === 0 ? a.lastTag > b.lastTag : order < 0
}

export class Levels {
  bytes = 0
  readonly #byNumber = new Map<number, Table>()
  readonly #levels: Table[][] = []

  get(number: number): Table | undefined {
    return this.#byNumber.get(number)
  }

  add(table: Table): void {
    while (this.#levels.length <= table.level) this.#levels.push([])
    const level = this.#levels[table.level] as Table[]
    level.splice(
      search(level, (other) => precedes(other, table)),
      0,
      table,
    )
    this.#byNumber.set(table.number, table)
    this.bytes += table.bytes
  }

  remove(number: number): void {
    const table = this.#byNumber.get(number)
    if (table === undefined) return
    const level = this.#levels[table.level] as Table[]
    level.splice(level.indexOf(table), 1)
    this.#byNumber.delete(number)
    this.bytes -= table.bytes
  }

  get depth(): number {
    return this.#levels.length
  }

  /** The first table of a sorted level that has a key beyond `key`, or its very first. */
  firstBeyond(level: number, key: Uint8Array | undefined): Table | undefined {
    const tables = this.#levels[level] ?? []
    return tables[search(tables, ({ last }) => key !== undefined && compareBytes(last, key) <= 0)]
  }

  /** The tables that may have keys from `first` to `last` inclusive. For one key, newer versions come first. */
  overlapping(first: Uint8Array, last: Uint8Array | undefined): Table[] {
    const found: Table[] = []
    const endsBefore = (table: Table): boolean => compareBytes(table.last, first) < 0
    for (const tables of this.#levels) {
      const isSorted = tables !== this.#levels[0]
      for (let at = isSorted ? search(tables, endsBefore) : 0; at < tables.length; at++) {
        const table = tables[at] as Table
        const beginsInTime = last === undefined || compareBytes(table.first, last) <= 0
        if (!beginsInTime && isSorted) break
        if (beginsInTime && (isSorted || !endsBefore(table))) found.push(table)
      }
    }
    return found
  }
}
