/**
 * Counts references with an external merge sort. A mark has the id of a manifest or chunk as its key. It is a reference
 * if its value is empty, and otherwise a note for that record.
 */

import { compareBytes, emptyBytes } from '../../base/bytes.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Batches } from '../types.ts'
import { batchRecords, Spool, type SpoolFiles } from './spool.ts'

const runMarks = 65_536
/** This many runs are merged into one of the next level, which bounds the blocks in memory. */
const levelRuns = 20

/** Returns the record to keep, if any. */
type Visit = (record: KvEntry, references: number, note: Uint8Array | undefined) => KvEntry | undefined

export class Marks {
  readonly #files: SpoolFiles
  readonly #levels: Spool[][] = []
  #pending: KvEntry[] = []

  constructor(files: SpoolFiles) {
    this.#files = files
  }

  /** Adds the marks that `find` gives for each record. */
  async collect(
    records: Batches<KvEntry>,
    find: (record: KvEntry, mark: (id: Uint8Array, note?: Uint8Array) => void) => void,
  ): Promise<void> {
    const mark = (key: Uint8Array, value = emptyBytes): void => void this.#pending.push({ key, value })
    for await (const batch of records) {
      for (const record of batch) {
        find(record, mark)
        if (this.#pending.length >= runMarks) await this.#endRun()
      }
    }
    if (this.#pending.length > 0) await this.#endRun()
  }

  sorted(): Batches<KvEntry> {
    return merged(this.#levels.flat())
  }

  async #endRun(): Promise<void> {
    let run = new Spool(this.#files)
    await run.add(this.#pending.sort((a, b) => compareBytes(a.key, b.key)))
    this.#pending = []
    for (let level = 0; ; level++) {
      const runs = (this.#levels[level] ??= [])
      if (runs.push(run) < levelRuns) return
      run = await Spool.of(this.#files, merged(runs))
      for (const old of runs.splice(0)) await old.remove()
    }
  }
}

/** Reads batches record by record, with an await only between batches. */
class Cursor {
  current: KvEntry | undefined
  readonly #batches: AsyncIterator<readonly KvEntry[], void>
  #batch: readonly KvEntry[] = []
  #at = 0

  constructor(batches: Batches<KvEntry>) {
    this.#batches = batches[Symbol.asyncIterator]()
  }

  /** Returns false if the caller must `load`. */
  step(): boolean {
    this.current = this.#batch[++this.#at]
    return this.current !== undefined
  }

  /** Leaves `current` undefined at the end. */
  async load(): Promise<this> {
    while (this.current === undefined) {
      const next = await this.#batches.next()
      if (next.done === true) break
      this.#batch = next.value
      this.#at = 0
      this.current = next.value[0]
    }
    return this
  }
}

export async function* merged(runs: readonly Batches<KvEntry>[]): Batches<KvEntry> {
  if (runs.length < 2) return yield* runs[0] ?? []
  const a = await new Cursor(merged(runs.slice(0, runs.length >> 1))).load()
  const b = await new Cursor(merged(runs.slice(runs.length >> 1))).load()
  let batch: KvEntry[] = []
  for (;;) {
    const from = !b.current || (a.current && compareBytes(a.current.key, b.current.key) <= 0) ? a : b
    if (from.current === undefined) break
    if (batch.push(from.current) === batchRecords) {
      yield batch
      batch = []
    }
    if (!from.step()) await from.load()
  }
  yield batch
}

/** Compares a mark's id with the id that follows the prefix of a record's key. */
function compareId(id: Uint8Array, key: Uint8Array): number {
  for (let i = 0; i < id.length; i++) {
    const difference = (id[i] as number) - (key[i + 1] as number)
    if (difference !== 0) return difference
  }
  return 0
}

/** Joins the records of one prefix with sorted marks. Several records may share an id. */
export async function* joined(records: Batches<KvEntry>, marks: Batches<KvEntry>, visit: Visit): Batches<KvEntry> {
  const cursor = await new Cursor(marks).load()
  let id: Uint8Array | undefined
  let note: Uint8Array | undefined
  let references = 0
  for await (const batch of records) {
    const kept: KvEntry[] = []
    for (const record of batch) {
      if (id !== undefined && compareId(id, record.key) !== 0) {
        id = note = undefined
        references = 0
      }
      for (let mark = cursor.current; mark !== undefined; mark = cursor.current) {
        const order = compareId(mark.key, record.key)
        if (order > 0) break
        if (order === 0) {
          id = mark.key
          if (mark.value.length === 0) references++
          else note = mark.value
        }
        if (!cursor.step()) await cursor.load()
      }
      const result = visit(record, references, note)
      if (result !== undefined) kept.push(result)
    }
    if (kept.length > 0) yield kept
  }
}
