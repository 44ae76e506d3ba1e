/**
 * Looks a key up in one table, synchronously, and verifies each block that it reads.
 * No file stays open, so a compacted table frees its space at once.
 */

import { closeSync, openSync, readSync } from 'node:fs'
import { basename } from 'node:path'
import {
  Damage,
  footerBytes,
  type Handle,
  handleAt,
  handlesOf,
  tableMagic,
  trailerBytes,
  verifiedBlock,
} from '../check.ts'
import { verifiedBlockBytesMax } from '../memory.ts'
import { type BlockEntry, BlockSearch, mayHold } from './blocks.ts'
import type { Table } from './levels.ts'

const MiB = 1024 * 1024
/** For indexes and filters, which take about 3 % of the tables that are read. */
const headBytesMax = 192 * MiB

/** Keeps what was used in the current or the previous half of its budget. */
class Cache<Key, Value> {
  readonly #halfBytes: number
  readonly #bytesOf: (value: Value) => number
  #newer = new Map<Key, Value>()
  #older = new Map<Key, Value>()
  #bytes = 0

  constructor(bytesMax: number, bytesOf: (value: Value) => number) {
    this.#halfBytes = bytesMax / 2
    this.#bytesOf = bytesOf
  }

  get(key: Key): Value | undefined {
    const newer = this.#newer.get(key)
    if (newer !== undefined) return newer
    const older = this.#older.get(key)
    return older === undefined ? undefined : this.set(key, older)
  }

  set(key: Key, value: Value): Value {
    this.delete(key)
    if (this.#bytes > this.#halfBytes) {
      this.#older = this.#newer
      this.#newer = new Map()
      this.#bytes = 0
    }
    this.#newer.set(key, value)
    this.#bytes += this.#bytesOf(value)
    return value
  }

  delete(key: Key): void {
    const value = this.#newer.get(key)
    if (value !== undefined) this.#bytes -= this.#bytesOf(value)
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}

interface Head {
  readonly index: Uint8Array
  /** Where the filter is listed, until that has been read. */
  readonly meta: Handle | undefined
  readonly filters: Uint8Array | undefined
}

export class TableReader {
  readonly #pathOf: (table: Table) => string
  readonly #search = new BlockSearch()
  readonly #heads = new Cache<number, Head>(headBytesMax, ({ index, filters }) => index.length + (filters?.length ?? 0))
  readonly #blocks = new Cache<string, Uint8Array>(verifiedBlockBytesMax(), ({ length }) => length)
  readonly #scratch = new Uint8Array(256 * 1024)

  constructor(pathOf: (table: Table) => string) {
    this.#pathOf = pathOf
  }

  forget(number: number): void {
    this.#heads.delete(number)
  }

  /** `hash` is the key's `bloomHash`. Throws Damage, or the error of a read. */
  find(table: Table, key: Uint8Array, hash: number): BlockEntry | undefined {
    try {
      return this.#find(table, key, hash)
    } catch (error) {
      if (!(error instanceof Damage) && (error as NodeJS.ErrnoException).code !== 'EIO') throw error
      throw new Damage(`${basename(this.#pathOf(table))}: ${(error as Error).message}`)
    }
  }

  /** The data blocks in order. Throws like `find`. */
  *blocks(table: Table): Generator<Uint8Array> {
    for (const handle of handlesOf(this.#head(table).index)) yield this.#block(table, handle)
  }

  #find(table: Table, key: Uint8Array, hash: number): BlockEntry | undefined {
    const { index, meta, filters } = this.#heads.get(table.number) ?? this.#heads.set(table.number, this.#head(table))
    const listed = this.#search.seek(index, key)
    if (listed === undefined) return undefined
    const handle = handleAt(listed.value, 0)
    if (filters !== undefined && !mayHold(filters, handle.offset, hash)) return undefined
    const name = `${table.number} ${handle.offset}`
    const entry = this.#search.seek(this.#blocks.get(name) ?? this.#blocks.set(name, this.#block(table, handle)), key)
    if (entry?.isMatch === true) return entry
    // Most tables of the deepest level are asked only for keys that they have, and need no filter.
    if (meta !== undefined) {
      const [filter] = handlesOf(this.#block(table, meta))
      this.#heads.set(table.number, { index, meta: undefined, filters: filter && this.#block(table, filter) })
    }
    return undefined
  }

  #head(table: Table): Head {
    const footer = this.#read(table, table.bytes - footerBytes, footerBytes)
    if (!tableMagic.equals(footer.subarray(-tableMagic.length))) throw new Damage('its footer is damaged')
    const meta = handleAt(footer, 0)
    return { index: this.#block(table, handleAt(footer, meta.end)), meta, filters: undefined }
  }

  #block(table: Table, handle: Handle): Uint8Array {
    const block = verifiedBlock(this.#read(table, handle.offset, handle.size + trailerBytes), handle, true)
    return block.buffer === this.#scratch.buffer ? block.slice() : block
  }

  /** The bytes are valid until the next call. */
  #read(table: Table, offset: number, length: number): Uint8Array {
    if (offset + length > table.bytes) throw new Damage('a block lies outside')
    const bytes = length <= this.#scratch.length ? this.#scratch.subarray(0, length) : new Uint8Array(length)
    const file = openSync(this.#pathOf(table), 'r')
    try {
      if (readSync(file, bytes, 0, length, offset) < length) throw new Damage('it ends early')
      return bytes
    } finally {
      closeSync(file)
    }
  }
}
