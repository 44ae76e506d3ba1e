/** A new table is the oldest runs of the previous one and one new run. It inherits no damaged or missing file. */

import { copiesOf, folders, isDataFile } from '../../core/archive/names.ts'
import { runsToKeep } from '../../core/archive/table-format.ts'
import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { isStoreError } from '../../model/errors.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { damageOnly } from '../store/encrypted-files.ts'
import type { Batches, FileRef, TableRef, WriteOptions } from '../types.ts'
import { difference, overlay, withoutTombstones } from './merge.ts'
import type { TableReader } from './reader.ts'
import { writeRun } from './write-run.ts'

export class TableWriter {
  readonly #reader: TableReader
  readonly #options: WriteOptions
  readonly #damaged: ReadonlySet<string>
  /** The sizes in the store. The cache would otherwise hide that a file is gone. */
  readonly #stored = new Map<string, number>()
  #isListed = false

  constructor(reader: TableReader, options: WriteOptions, damaged: ReadonlySet<string>) {
    this.#reader = reader
    this.#options = options
    this.#damaged = damaged
  }

  async table(previous: TableRef, records: Batches<KvEntry>): Promise<TableRef> {
    const kept = previous.slice(0, runsToKeep(await this.#usableSizes(previous)))
    const table = await this.#append(kept, difference(this.#reader.table(kept).scan(), records))
    // The comparison may have found a damaged copy.
    return (await this.#usableSizes(kept)).length === kept.length ? table : this.extend(table, overlay([]))
  }

  async extend(previous: TableRef, records: Batches<KvEntry>): Promise<TableRef> {
    const count = runsToKeep(await this.#usableSizes(previous))
    const merged = overlay([...previous.slice(count).map((run) => this.#reader.scanRun(run)), records])
    return this.#append(previous.slice(0, count), count === 0 ? withoutTombstones(merged) : merged)
  }

  async #append(kept: TableRef, entries: Batches<KvEntry>): Promise<TableRef> {
    const { files } = this.#reader
    const added = await writeRun(files.store.env.compressor, entries, async (plain) => {
      const file = await files.write(plain, this.#options)
      for (const name of copiesOf(file.name)) this.#stored.set(name, encryptedLength(file.bytes))
      return file
    })
    return [...kept, ...added]
  }

  /** The sizes of the runs before the first one that must be replaced. */
  async #usableSizes(table: TableRef): Promise<number[]> {
    if (!this.#isListed && table.length > 0) {
      for await (const { name, bytes } of this.#reader.files.store.files.list(folders.tables)) {
        if (isDataFile(name)) this.#stored.set(name, bytes)
      }
      this.#isListed = true
    }
    const sizes: number[] = []
    for (const run of table) {
      const files = await this.#reader.filesOf(run).catch(damageOnly)
      if (isStoreError(files) || !files.every((file) => this.#isUsable(file))) break
      sizes.push(files.reduce((sum, file) => sum + file.bytes, 0))
    }
    return sizes
  }

  #isUsable(file: FileRef): boolean {
    if (!this.#reader.files.store.keys.opens(this.#options.keyCheck, file)) return false
    return copiesOf(file.name).every(
      (name) =>
        this.#stored.get(name) === encryptedLength(file.bytes) &&
        !this.#damaged.has(name) &&
        this.#options.avoid?.(name) !== true,
    )
  }
}
