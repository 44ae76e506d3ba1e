/**
 * Writes the files of an export. All that is easy to find comes first. Only then does the source search for the rest.
 *
 * Invariant: when `run` resolves, each wanted object is in the target, or among the failures. Objects that the metadata
 * does not know cannot be listed, so only `isComplete` says that nothing was left behind.
 */

import type { Batches } from '../../archive/types.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { copyBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { ObjectRecord, PageChunk } from '../../core/meta/schema/records.ts'
import { asStoreError, isStoreError, type StoreError } from '../../model/errors.ts'
import type { Kv } from '../../ports/kv.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { type Coverage, lacksNothing } from '../coverage.ts'
import { ObjectReader } from '../objects/reader.ts'
import type { Piece } from '../objects/volumes.ts'
import { scratchKeys } from '../scratch.ts'
import type { ExportEnv, ExportSource } from '../types.ts'
import { type Item, itemsOf, type Range } from './items.ts'
import type { ExportTarget, ObjectFacts } from './target.ts'

/** A file takes one permit for each 256 KiB, up to a quarter of them. */
const permits = 32
const permitBytes = 256 * 1024
/** The files that are sorted by the place of their chunks. */
const windowItems = 8192

export interface Failure extends ObjectFacts {
  readonly bucket: string
  readonly key: string
  readonly size: number
  readonly modifiedMs: number
  readonly reason: string
  /** The disks on which the metadata expects its missing chunks. */
  readonly absentDisks: readonly string[]
}

export interface Totals {
  /** All that are wanted, with the volumes. */
  objects: number
  bytes: number
  /** Finished by an earlier run. */
  skipped: number
  failed: number
  failedBytes: number
}

interface Planned {
  readonly item: Item
  /** Of a small object. */
  chunks?: readonly PageChunk[] | undefined
}

/** The size of a sparse volume says nothing of the work. */
function bytesOf(item: Item): number {
  return 'volume' in item ? Math.min(item.size, item.volume.storedBytes) : item.size
}

function concernsOneFile(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'DATA_LOST' || error.code === 'CORRUPT')
}

export class Export {
  readonly totals: Totals = { objects: 0, bytes: 0, skipped: 0, failed: 0, failedBytes: 0 }
  readonly coverage: Coverage
  readonly #env: ExportEnv
  readonly #source: ExportSource
  readonly #reader: ObjectReader
  readonly #scratch: Kv
  readonly #ranges: readonly Range[]
  #progress = { subject: '', done: 0, total: 0 }
  /** The failures that a further search may cure. */
  #unfound = 0

  private constructor(
    env: ExportEnv,
    source: ExportSource,
    reader: ObjectReader,
    scratch: Kv,
    ranges: readonly Range[],
    coverage: Coverage,
  ) {
    this.coverage = coverage
    this.#env = env
    this.#source = source
    this.#reader = reader
    this.#scratch = scratch
    this.#ranges = ranges
  }

  /** Counts what is wanted. */
  static async plan(env: ExportEnv, source: ExportSource, scratch: Kv, ranges: readonly Range[]): Promise<Export> {
    const reader = await ObjectReader.open(env, source.records, source.chunks, source.masterKeys)
    const planned = new Export(env, source, reader, scratch, ranges, await source.chunks.coverage())
    const { totals } = planned
    for await (const batch of planned.items()) {
      totals.objects += batch.length
      for (const item of batch) totals.bytes += bytesOf(item)
      env.onWork?.({ work: 'export', subject: 'count the objects', unit: 'objects', done: totals.objects, total: null })
    }
    return planned
  }

  /** After `run`: no object has failed, and the source shows nothing that the metadata lacks. */
  get isComplete(): boolean {
    return this.totals.failed === 0 && lacksNothing(this.coverage)
  }

  /** `onSearch` gets the number of objects for which the long search begins. */
  async run(target: ExportTarget, onSearch?: (objects: number) => Promise<void>): Promise<void> {
    this.#progress = { subject: '', done: 0, total: this.totals.bytes }
    await this.#pass(target, false)
    if (this.#unfound === 0) return
    await onSearch?.(this.#unfound)
    await this.#source.chunks.searchFurther()
    this.#progress = { subject: 'try the missing objects again', done: 0, total: this.totals.failedBytes }
    await this.#pass(target, true)
  }

  /** In the order of their names. */
  async *failures(): AsyncGenerator<Failure> {
    for await (const { value } of this.#scratch.iterate(scratchKeys.all('failed'))) {
      yield JSON.parse(fromUtf8(value) as string) as Failure
    }
  }

  /** All that is wanted. */
  async *items(): Batches<Item> {
    for await (const batch of itemsOf(this.#source.records, this.#ranges)) {
      throwIfAborted(this.#env.signal)
      yield batch
    }
  }

  async #pass(target: ExportTarget, isRetry: boolean): Promise<void> {
    const running = new Semaphore(permits)
    let fatal: StoreError | undefined
    try {
      for await (const window of this.#windows(target, isRetry)) {
        for (const planned of await this.#inStoredOrder(window)) {
          const weight = Math.min(permits / 4, 1 + Math.floor(planned.item.size / permitBytes))
          const release = await running.acquire(weight, this.#env.signal)
          this.#copy(target, planned, isRetry, () => fatal)
            .catch((error: unknown) => (fatal ??= asStoreError(error, 'export')))
            .finally(release)
            .catch(() => undefined)
          if (fatal !== undefined) throw fatal
        }
      }
    } catch (error) {
      fatal ??= asStoreError(error, 'export')
    }
    await running.acquire(permits)
    if (fatal !== undefined) throw fatal
  }

  async *#windows(target: ExportTarget, isRetry: boolean): AsyncGenerator<Planned[]> {
    const window: Planned[] = []
    for await (const batch of this.items()) {
      for (const item of batch) {
        if (isRetry && this.#scratch.getSync(scratchKeys.named('failed', item.bucket, item.key)) === undefined) continue
        if (!isRetry && (await target.has(item))) {
          this.totals.skipped++
          this.#progress.total -= bytesOf(item)
          this.#advance(0)
        } else if (window.push({ item }) === windowItems) yield window.splice(0)
      }
    }
    yield window
  }

  /** Chunk ids rise with the time of the put, and so with the place on a disk or in a pack. Manifest ids are random. */
  async #inStoredOrder(window: Planned[]): Promise<Planned[]> {
    const small = window.flatMap((planned) =>
      'record' in planned.item && planned.item.record.chunks === 1 ? { planned, record: planned.item.record } : [],
    )
    for (const { planned, record } of small.sort((a, b) => (a.record.manifest < b.record.manifest ? -1 : 1))) {
      const chunks: PageChunk[] = []
      try {
        for await (const chunk of this.#reader.chunksOf(record)) chunks.push({ ...chunk, root: copyBytes(chunk.root) })
        planned.chunks = chunks
      } catch (error) {
        if (!concernsOneFile(error)) throw error
      }
    }
    return window.sort((a, b) => (a.chunks?.[0]?.id ?? 0) - (b.chunks?.[0]?.id ?? 0))
  }

  async #copy(
    target: ExportTarget,
    planned: Planned,
    isRetry: boolean,
    fatal: () => StoreError | undefined,
  ): Promise<void> {
    const { item } = planned
    const key = scratchKeys.named('failed', item.bucket, item.key)
    let leftBytes = bytesOf(item)
    const onPiece = ({ length }: Uint8Array): void => {
      // Another file has ended the export, and this one may take hours.
      if (fatal() !== undefined) throw fatal() as StoreError
      throwIfAborted(this.#env.signal)
      this.#advance(Math.min(length, leftBytes))
      leftBytes -= Math.min(length, leftBytes)
    }
    try {
      await target.write(item, this.#piecesOf(planned, onPiece))
      if (isRetry) await this.#scratch.batch([{ type: 'del', key }], { sync: false })
      if (isRetry) this.#countFailure(item, -1)
    } catch (error) {
      if (!concernsOneFile(error)) throw error
      const lacksKey = 'record' in item && this.#reader.keyProblem(item.record) !== undefined
      const absentDisks = lacksKey ? [] : await this.#absentDisks(item)
      const { bucket, size, modifiedMs } = item
      const failure: Failure = {
        bucket,
        key: item.key,
        size,
        modifiedMs,
        ...item.facts(),
        reason: error.message,
        absentDisks,
      }
      await this.#scratch.batch([{ type: 'put', key, value: utf8(JSON.stringify(failure)) }], { sync: false })
      if (!isRetry) this.#countFailure(item, 1)
      if (!lacksKey) this.#unfound++
    }
    this.#advance(leftBytes)
  }

  #countFailure(item: Item, count: 1 | -1): void {
    this.totals.failed += count
    this.totals.failedBytes += count * bytesOf(item)
  }

  async *#piecesOf({ item, chunks }: Planned, onPiece: (bytes: Uint8Array) => void): AsyncGenerator<Piece> {
    if ('volume' in item) {
      for await (const piece of item.volume.read(this.#reader)) {
        onPiece(piece.bytes)
        yield piece
      }
      return
    }
    let offset = 0
    for await (const bytes of this.#reader.read(item.record, chunks)) {
      onPiece(bytes)
      yield { offset, bytes }
      offset += bytes.length
    }
  }

  /** Those of all its missing chunks. If none is missing, one is damaged, and any of the object's other disks may help. */
  async #absentDisks(item: Item): Promise<string[]> {
    const { chunks } = this.#source
    const [ofMissing, ofListed] = [new Set<string>(), new Set<string>()]
    try {
      const records: ObjectRecord[] =
        'record' in item ? [item.record] : (await item.volume.dataObjects()).map(({ record }) => record)
      for (const record of records) {
        for await (const chunk of this.#reader.chunksOf(record)) {
          const disks = await chunks.absentDisks(chunk)
          const into = disks.length === 0 || (await chunks.has(chunk)) ? ofListed : ofMissing
          for (const disk of disks) into.add(disk)
        }
      }
    } catch (error) {
      if (!concernsOneFile(error)) throw error
    }
    return [...(ofMissing.size > 0 ? ofMissing : ofListed)].sort()
  }

  #advance(bytes: number): void {
    const { subject, total } = this.#progress
    this.#env.onWork?.({ work: 'export', subject, unit: 'bytes', done: (this.#progress.done += bytes), total })
  }
}
