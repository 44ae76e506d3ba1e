/**
 * Counts references with an external merge sort. A mark is the id of a manifest or chunk, padded to four words, and a
 * note. With the note 0 it is a reference. Marks stay in typed arrays, because an object for each is several times slower.
 */

import { emptyBytes, getU32 } from '../../base/bytes.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Batches } from '../types.ts'
import { Spool, type SpoolFiles } from './spool.ts'

const idWords = 4
const markWords: number = idWords + 1
const blockWords: number = 4096 * markWords
const runWords: number = 64 * blockWords
/** This many runs are merged into one of the next level, which bounds the blocks in memory. */
const levelRuns = 20

/** No block is empty. */
type Blocks = AsyncIterable<Uint32Array>
/** Takes the id from `bytes` at `at`. */
type Mark = (bytes: Uint8Array, at: number, note?: number) => void
/** Returns the record to keep, if any. */
type Visit = (record: KvEntry, references: number, note: number) => KvEntry | undefined

function readId(bytes: Uint8Array, at: number, into: Uint32Array, to: number): void {
  for (let i = 0; i < idWords; i++) into[to + i] = at + 4 * i < bytes.length ? getU32(bytes, at + 4 * i) : 0
}

function compareIds(a: Uint32Array, atA: number, b: Uint32Array, atB: number): number {
  for (let i = 0; i < idWords; i++) {
    if (a[atA + i] !== b[atB + i]) return (a[atA + i] as number) < (b[atB + i] as number) ? -1 : 1
  }
  return 0
}

function copyMark(from: Uint32Array, at: number, into: Uint32Array, to: number): void {
  for (let i = 0; i < markWords; i++) into[to + i] = from[at + i] as number
}

function* sortedBlocks(marks: Uint32Array): Generator<Uint32Array> {
  const order: number[] = []
  for (let at = 0; at < marks.length; at += markWords) order.push(at)
  order.sort((a, b) => compareIds(marks, a, marks, b))
  for (let next = 0; next < order.length;) {
    const block = new Uint32Array(Math.min(blockWords, (order.length - next) * markWords))
    for (let to = 0; to < block.length; to += markWords) copyMark(marks, order[next++] as number, block, to)
    yield block
  }
}

async function* blocksOf(run: Spool): Blocks {
  for await (const batch of run) for (const { value } of batch) yield new Uint32Array(new Uint8Array(value).buffer)
}

export class Marks {
  readonly #files: SpoolFiles
  readonly #levels: Spool[][] = []

  constructor(files: SpoolFiles) {
    this.#files = files
  }

  /** Adds the marks that `find` gives for each record. */
  async collect(records: Batches<KvEntry>, find: (record: KvEntry, mark: Mark) => void): Promise<void> {
    let pending = new Uint32Array(markWords)
    let length = 0
    const mark: Mark = (bytes, at, note = 0) => {
      if (length === pending.length) {
        const full = pending
        pending = new Uint32Array(2 * length)
        pending.set(full)
      }
      readId(bytes, at, pending, length)
      pending[length + idWords] = note
      length += markWords
    }
    for await (const batch of records) {
      for (const record of batch) find(record, mark)
      if (length < runWords) continue
      await this.#addRun(sortedBlocks(pending.subarray(0, length)), 0)
      length = 0
    }
    if (length > 0) await this.#addRun(sortedBlocks(pending.subarray(0, length)), 0)
  }

  runs(): Blocks[] {
    return this.#levels.flat().map(blocksOf)
  }

  async #addRun(blocks: Blocks | Iterable<Uint32Array>, level: number): Promise<void> {
    const run = new Spool(this.#files)
    for await (const { buffer, byteLength } of blocks) {
      await run.add([{ key: emptyBytes, value: new Uint8Array(buffer, 0, byteLength) }])
    }
    const runs = (this.#levels[level] ??= [])
    if (runs.push(run) < levelRuns) return
    await this.#addRun(merged(runs.map(blocksOf)), level + 1)
    for (const old of runs.splice(0)) await old.remove()
  }
}

/** Reads mark by mark, with an await only between blocks. */
class Cursor {
  /** Undefined at the end. */
  block: Uint32Array | undefined
  at = 0
  readonly #blocks: AsyncIterator<Uint32Array, undefined>

  constructor(runs: readonly Blocks[]) {
    this.#blocks = merged(runs)[Symbol.asyncIterator]()
  }

  /** Returns false if the caller must `load`. */
  step(): boolean {
    this.at += markWords
    return this.at !== this.block?.length
  }

  async load(): Promise<this> {
    this.block = (await this.#blocks.next()).value
    this.at = 0
    return this
  }
}

async function* merged(runs: readonly Blocks[]): Blocks {
  if (runs.length < 2) return yield* runs[0] ?? []
  const a = await new Cursor(runs.slice(0, runs.length >> 1)).load()
  const b = await new Cursor(runs.slice(runs.length >> 1)).load()
  while (a.block ?? b.block) {
    const block = new Uint32Array(blockWords)
    let to = 0
    for (; to < blockWords; to += markWords) {
      const from = !b.block || (a.block && compareIds(a.block, a.at, b.block, b.at) <= 0) ? a : b
      if (from.block === undefined) break
      copyMark(from.block, from.at, block, to)
      if (!from.step()) await from.load()
    }
    yield block.subarray(0, to)
  }
}

/** Joins sorted records with the marks of the id that follows their prefix. Several records may share an id. */
export async function* joined(records: Batches<KvEntry>, marks: readonly Marks[], visit: Visit): Batches<KvEntry> {
  const cursor = await new Cursor(marks.flatMap((some) => some.runs())).load()
  const id = new Uint32Array(markWords)
  const previous = new Uint32Array(markWords)
  let [references, note] = [0, 0]
  for await (const batch of records) {
    const kept: KvEntry[] = []
    for (const record of batch) {
      readId(record.key, 1, id, 0)
      if (compareIds(id, 0, previous, 0) !== 0) references = note = 0
      copyMark(id, 0, previous, 0)
      while (cursor.block !== undefined) {
        const order = compareIds(cursor.block, cursor.at, id, 0)
        if (order > 0) break
        const noted = cursor.block[cursor.at + idWords] as number
        if (order === 0 && noted === 0) references++
        else if (order === 0) note = noted
        if (!cursor.step()) await cursor.load()
      }
      const result = visit(record, references, note)
      if (result !== undefined) kept.push(result)
    }
    if (kept.length > 0) yield kept
  }
}
