/** Refills chunks from an archive: those of a restore, and those that a running cluster has lost. */

import { refillBatchMax } from '../../core/meta/refill/schema.ts'
import type { PageChunk } from '../../core/meta/schema/records.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { ChunkId } from '../../model/ids.ts'
import { lostCountedMax } from '../../model/lost.ts'
import type { WorkCount } from '../../model/tasks/progress.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { RefillPage, RefillStripe } from '../../sdk/refill/types.ts'
import type { Archive, ArchiveEnv, Batches, ChunkRead, Point } from '../types.ts'

type RefillEnv = Pick<ArchiveEnv, 'clock' | 'log'>

export interface RefillResult {
  chunks: number
  bytes: number
  /** The chunks that no point holds intact. */
  unsupplied: number
  /** The first 1,000 of them. */
  readonly unsuppliedIds: ChunkId[]
  firstError?: StoreError
}

interface RefillOptions {
  readonly store: Pick<Store, 'chunks'>
  readonly archive: Pick<Archive, 'readChunks'>
  readonly signal: AbortSignal
}

interface ChunksOptions extends RefillOptions {
  /** Best first. */
  readonly points: readonly Point[]
  /** They are stored first, and `chunks` is read only after that. */
  readonly stripes?: Batches<RefillStripe> | undefined
  readonly chunks: Batches<PageChunk>
  readonly onBatch?: (result: RefillResult) => void
  /** Gets the chunks that the archive did not supply, or that the cluster did not take. */
  readonly onFailed?: (ids: readonly ChunkId[]) => void
}

interface LostOptions extends RefillOptions {
  /** Best first. A function is called only if there is work. */
  readonly points: readonly Point[] | (() => Promise<readonly Point[]>)
  /** False leaves the chunks of a restore to the archive that it came from. Default: true. */
  readonly isSource?: boolean
  /** Reads all chunk records. A leader that has just started has not found its lost chunks yet. */
  readonly scans?: boolean
  readonly memory?: RefillMemory
  readonly onProgress?: ((count: WorkCount) => void) | undefined
}

interface Batch {
  readonly reads: readonly ChunkRead[]
  readonly stripe?: RefillStripe
}

const batchBytes = 8 * 1024 * 1024
/** What is being stored at once. One batch may exceed it. */
const flight = { batches: 16, bytes: 8 * batchBytes }
const namedMax = 1000
const retryFirstMs = 60_000
const retryMaxMs = 3_600_000
/** Retries take at most one part in this many of the time. */
const restFactor = 10

/** Spaces out the attempts at lost chunks that could not be refilled. A new loss is tried at once. */
export class RefillMemory {
  readonly #failed = new Set<ChunkId>()
  #waitMs = 0
  #retryMs = Number.NEGATIVE_INFINITY

  begin(nowMs: number): void {
    if (nowMs >= this.#retryMs) this.#failed.clear()
  }

  /** A full memory skips every chunk. */
  skips(id: ChunkId): boolean {
    return this.#failed.has(id) || this.#failed.size >= 4 * lostCountedMax
  }

  add(ids: readonly ChunkId[]): void {
    for (const id of ids) if (!this.skips(id)) this.#failed.add(id)
  }

  end(startedMs: number, nowMs: number, wasInVain: boolean): void {
    if (startedMs < this.#retryMs) return
    this.#waitMs = this.#failed.size === 0 ? 0 : Math.min(retryMaxMs, Math.max(retryFirstMs, 2 * this.#waitMs))
    const restMs = wasInVain ? restFactor * (nowMs - startedMs) : 0
    this.#retryMs = nowMs + Math.max(this.#waitMs, restMs)
  }
}

function emptyResult(): RefillResult {
  return { chunks: 0, bytes: 0, unsupplied: 0, unsuppliedIds: [] }
}

async function* batchesOf({ archive, points, chunks }: ChunksOptions): AsyncGenerator<Batch> {
  let batch: ChunkRead[] = []
  let bytes = 0
  for await (const some of archive.readChunks(points, chunks)) {
    for (const read of some) {
      if ('bytes' in read) bytes += read.bytes.length
      if (batch.push(read) < refillBatchMax && bytes < batchBytes) continue
      yield { reads: batch }
      batch = []
      bytes = 0
    }
  }
  if (batch.length > 0) yield { reads: batch }
}

/** It leaves out a stripe that the archive cannot supply whole. Its chunks still await refill then. */
async function* stripesOf({ archive, points, stripes }: ChunksOptions): AsyncGenerator<Batch> {
  if (stripes === undefined) return
  const asked: RefillStripe[] = []
  async function* members(pages: Batches<RefillStripe>): Batches<PageChunk> {
    for await (const page of pages) {
      asked.push(...page)
      yield page.flatMap(({ data }) => data.map(({ id, length, root }) => ({ id, length, root })))
    }
  }
  const arrived: ChunkRead[] = []
  for await (const some of archive.readChunks(points, members(stripes))) {
    for (const read of some) {
      if (arrived.push(read) < (asked[0] as RefillStripe).data.length) continue
      const batch = { reads: arrived.splice(0), stripe: asked.shift() as RefillStripe }
      if (batch.reads.every((one) => 'bytes' in one)) yield batch
    }
  }
}

async function storeBatch(
  options: ChunksOptions,
  { reads: batch, stripe }: Batch,
  result: RefillResult,
): Promise<void> {
  const { store, signal, onBatch, onFailed } = options
  const intact = batch.flatMap((read) => ('bytes' in read ? { id: read.chunk.id, bytes: read.bytes } : []))
  const { refill } = store.chunks
  const put = (): Promise<number[]> =>
    stripe ? refill.putStripe(stripe, intact, { signal }) : refill.put(intact, { signal })
  const stored = new Set(intact.length === 0 ? [] : await put())
  result.chunks += stored.size
  for (const { id, bytes } of intact) if (stored.has(id)) result.bytes += bytes.length
  const failed = batch.filter((read) => 'error' in read)
  if (failed[0] !== undefined) {
    const ids = failed.map(({ chunk }) => chunk.id)
    await refill.abandon(ids, { signal })
    result.firstError ??= failed[0].error
    result.unsupplied += ids.length
    result.unsuppliedIds.push(...ids.slice(0, namedMax - result.unsuppliedIds.length))
    onFailed?.(ids)
  }
  onBatch?.(result)
}

/** Resolves to the first failure, after which it begins no batch. */
async function storeAll(
  options: ChunksOptions,
  batches: AsyncIterable<Batch>,
  result: RefillResult,
): Promise<StoreError | undefined> {
  const running: { readonly stored: Promise<void>; readonly bytes: number }[] = []
  const isFull = (): boolean =>
    running.length >= flight.batches || running.reduce((sum, { bytes }) => sum + bytes, 0) >= flight.bytes
  const failures: StoreError[] = []
  try {
    for await (const batch of batches) {
      const stored = storeBatch(options, batch, result).catch((error: unknown) => {
        failures.push(asStoreError(error, 'refill chunks'))
        options.onFailed?.(batch.reads.map(({ chunk }) => chunk.id))
      })
      // A batch of replicas has many chunks, however small they are.
      const bytes = batch.reads.reduce((sum, { chunk }) => sum + chunk.length, 0)
      running.push({ stored, bytes: batch.stripe ? bytes : batchBytes })
      while (isFull()) await running.shift()?.stored
      if (failures.length > 0) break
    }
  } finally {
    await Promise.all(running.map(({ stored }) => stored))
  }
  return failures[0]
}

/** A chunk that awaits refill and that no point holds becomes lost. A store that does not answer fails the call instead. */
export async function refillChunks({ log }: RefillEnv, options: ChunksOptions): Promise<RefillResult> {
  const result = emptyResult()
  const failure =
    (await storeAll(options, stripesOf(options), result)) ?? (await storeAll(options, batchesOf(options), result))
  if (result.chunks > 0) log.info('chunks refilled from the archive', { chunks: result.chunks, bytes: result.bytes })
  if (result.firstError !== undefined)
    log.warn('the archive cannot supply chunks', { chunks: result.unsupplied, reason: result.firstError.message })
  if (failure !== undefined) throw failure
  return result
}

async function* pagesOf({ store, signal }: RefillOptions, scans: boolean): AsyncGenerator<RefillPage> {
  let from = 0
  do {
    const page = await store.chunks.refill.list({ from, scans, signal })
    yield page
    from = page.next
  } while (from !== 0)
}

async function* listedStripes({ store, signal }: RefillOptions): Batches<RefillStripe> {
  let from = 0
  do {
    const { stripes, next } = await store.chunks.refill.listStripes({ from, signal })
    if (stripes.length > 0) yield stripes
    from = next
  } while (from !== 0)
}

async function refillListed(
  env: RefillEnv,
  options: LostOptions,
  { awaitedBytes, totalBytes, hasUnlisted }: RefillPage,
  memory: RefillMemory,
): Promise<RefillResult> {
  const { isSource = true, onProgress } = options
  const isRestore = isSource && awaitedBytes > 0
  const points = typeof options.points === 'function' ? await options.points() : options.points
  if (isRestore && points.length === 0)
    throw new StoreError('UNAVAILABLE', 'refill chunks: the archive lists no point: check its store and the master key')
  const scans = isRestore || hasUnlisted || options.scans === true
  async function* chunks(): Batches<PageChunk> {
    for await (const page of pagesOf(options, scans)) {
      // A scan skips nothing, so that it gets past more failures than the memory holds.
      const due = page.chunks.filter(({ id, awaitsRefill }) => (awaitsRefill ? isSource : scans || !memory.skips(id)))
      if (due.length > 0) yield due
    }
  }
  const [before, total] = isRestore ? [totalBytes - awaitedBytes, totalBytes] : [0, null]
  return refillChunks(env, {
    ...options,
    points,
    stripes: isRestore ? listedStripes(options) : undefined,
    chunks: chunks(),
    onFailed: (ids) => memory.add(ids),
    onBatch: ({ bytes }) =>
      onProgress?.({ work: 'restore', subject: 'from the archive', unit: 'bytes', done: before + bytes, total }),
  })
}

/** Refills every chunk that awaits refill or is lost. With nothing to do, it makes one call and does not read the archive. */
export async function refillLost(env: RefillEnv, options: LostOptions): Promise<RefillResult> {
  const { isSource = true, memory = new RefillMemory() } = options
  const startedMs = env.clock.monotonicMs()
  let result = emptyResult()
  memory.begin(startedMs)
  try {
    for await (const page of pagesOf(options, options.scans === true)) {
      if (!(isSource && page.awaitedBytes > 0) && page.chunks.every(({ id }) => memory.skips(id))) continue
      result = await refillListed(env, options, page, memory)
      break
    }
  } finally {
    memory.end(startedMs, env.clock.monotonicMs(), result.chunks === 0 && result.unsupplied > 0)
  }
  return result
}
