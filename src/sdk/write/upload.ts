/**
 * Turns a body into stored chunks and a manifest for the commit.
 *
 * Chunks are hashed and sent while the body is read, as far as the client's byte budget allows. A chunk returns its
 * budget when all its targets are done. Manifests above 512 chunks are staged page by page, so that neither the client
 * nor a Raft entry holds a large manifest.
 *
 * Invariants: memory is the shared budgets plus one chunk per upload. No write runs after `close`. Nothing is visible
 * before the caller commits. The chunks of a failed upload are given up with its ids (leases.ts).
 */

import { LightSignal } from '../../base/async/light-signal.ts'
import { shortLived } from '../../base/async/short-lived.ts'
import { toHex } from '../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../core/chunk/sums.ts'
import { EtagBuilder } from '../../core/object/sums.ts'
import { plainLength } from '../../core/object/encrypted-size.ts'
import { asStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { WriteConcern } from '../../model/states.ts'
import type { Env } from '../../ports/env.ts'
import { sizeOfBody } from './body.ts'
import type { BodyDeps, StoredBytes } from '../body/put-body.ts'
import type { ParityMemory } from '../body/parity-memory.ts'
import type { CutPiece, StripeCutter, StripeStart } from '../body/stripe-cutter.ts'
import type { OrderedUpload } from '../body/upload-order.ts'
import type { ClusterVersion } from '../meta/cluster-version.ts'
import { HeldChunk, type HeldDeps } from './held-chunk.ts'
import { type ChunkToWrite, ChunkWrite, type WriteDeps } from './replicas/chunk-write.ts'
import { isFencedWrite, retryFenced, type Stored, storedBy } from './fenced.ts'
import type { Leases, LeaseUse } from './leases.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { progressFailure } from '../call/progress.ts'
import type { PutLimiter } from './put-limiter.ts'
import { Scope, throwIfAborted, withSignal } from '../call/scope.ts'
import { type ChunkRef, restoreStaged } from './staged-copies.ts'
import type { Trace } from '../call/trace.ts'
import { largePutBytes } from '../transport/transfers.ts'
import type { Body } from '../api/types.ts'
import type { StripeWrite } from './stripes/stripe-write.ts'
import { type PageEntry, stripeRefsOf, StripeWriter, type WrittenStripe } from './stripes/stripe-writer.ts'
import { stragglerMs } from './replicas/write-policy.ts'

/** Maximum attempts for a replayable body whose lease or disks were fenced. */
const putTries = 3
const stragglerCheckMs = 50
/**
 * Budget charge per byte of an in-memory body. Such bytes cost the client no memory, and more in flight share one
 * fsync. The total still fits a disk's write buffer (storage/engine/disk.ts). Applies only to write concern `all`:
 * otherwise slow replicas could overflow the straggler budget and be left to repair.
 */
const heldByCallerPart = 1 / 2

/**
 * If replicas were lost during an upload, meta recounts its staged pages before the commit. Above `quickPages` pages
 * the default attempt timeout is too short, so the commit gets `pageMs` per page.
 */
const pageMs = 40
const quickPages = 100

export interface UploadDeps extends WriteDeps, HeldDeps, Omit<BodyDeps, 'env'> {
  readonly meta: MetaCaller
  readonly version: ClusterVersion
  readonly leases: Leases
  readonly turns: PutLimiter
  /** Tracks work that continues after a call returns. `Store.close` waits for it. */
  readonly background: (work: Promise<void>) => void
}

export interface UploadOptions {
  readonly commitId: string
  readonly copies: number
  readonly concern: WriteConcern
  /** The size of the body, if it is known. */
  readonly size?: number | undefined
  /** More chunks are rejected. Without a limit, large manifests are staged in pages. */
  readonly chunksMax: number | undefined
  readonly signal: AbortSignal
  readonly trace: Trace
  /** Preflight check before sending `bytes` in total. Returns the allowed size, or rejects if the commit would. */
  readonly admit: (bytes: number) => number | Promise<number>
  readonly cutter: StripeCutter | undefined
  readonly parity: ParityMemory
  /** What the stripes of a staged page belong to. `uploadId` is empty unless the put is a part. */
  readonly owner: { readonly bucket: string; readonly uploadId: string }
  /** Wraps each read from the body; see put-limiter.ts. */
  readonly sourced: <T>(chunk: Promise<T>) => Promise<T>
  readonly onProgress: ((bytes: number) => unknown) | undefined
}

interface SizedBody {
  readonly body: Body
  readonly size?: number | undefined
}

export interface UploadedContent {
  readonly size: number
  /** 16 hex digits. */
  readonly etag: string
  readonly stagedPages: number
  readonly chunks: ChunkRef[]
  readonly blockSums?: Uint8Array | undefined
  readonly stripes?: WrittenStripe[] | undefined
}

/** Number of chunks in the body; undefined when its size is unknown. */
export function chunksOfPut({ body, size = sizeOfBody(body) }: SizedBody, chunkBytes: number): number | undefined {
  // Text is not encoded yet, but takes at most 3 bytes per code unit.
  if (typeof body === 'string' && 3 * body.length <= chunkBytes) return 1
  return size === undefined ? undefined : Math.ceil(size / chunkBytes)
}

/** Runs `store`, and restarts it after a definite FENCED failure, which left nothing visible. */
export async function restartIfFenced<T>({ log }: Pick<Env, 'log'>, store: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await store()
    } catch (error) {
      const failure = asStoreError(error, 'commit')
      if (!isFencedWrite(failure) || failure.outcome === 'unknown' || attempt >= putTries) throw failure
      log.info('put starts over', { reason: failure.message, attempt })
    }
  }
}

export function stagedCommitLimit(pages: number): { readonly attemptMs?: number } {
  return pages > quickPages ? { attemptMs: pages * pageMs } : {}
}

/** A put that fails before it begins has sent nothing. */
export function neverBegun(error: unknown): never {
  throw withOutcome(asStoreError(error, 'commit'), 'definite')
}

/** Reserves the ids of one upload. A failure is definite, because nothing was written yet. */
export async function openLease(leases: Leases, ids: number, signal: AbortSignal): Promise<LeaseUse> {
  try {
    return await leases.open(signal, ids)
  } catch (error) {
    throw withOutcome(asStoreError(error, 'open a writer lease'), 'definite')
  }
}

/** After a commit, stragglers continue in the background for up to two seconds and keep the lease open. */
export async function endUploads(
  { background }: UploadDeps,
  uploads: readonly Uploaded[],
  lease: LeaseUse,
  failure: StoreError | undefined,
): Promise<void> {
  const finished = Promise.all(uploads.map((upload) => upload.close(failure))).then(
    () => lease.close(failure !== undefined),
    () => lease.close(true),
  )
  if (failure !== undefined) await finished
  else background(finished)
}

/** Only a single-operation commit can stage its manifest. */
export function tooManyTogether(chunkBytes: number): StoreError {
  const most = limits.pageChunksMax * chunkBytes
  return new StoreError(
    'INVALID_ARGUMENT',
    `the objects of one commit have at most ${limits.pageChunksMax} chunks together, ${most} bytes: put large ones alone`,
  )
}

/** What a commit needs of the content of a put. */
export type Uploaded = Pick<Upload, 'lease' | 'named' | 'stagedPages' | 'content' | 'retryFenced' | 'close'>

/** The content of an empty put, which sends nothing and needs no lease. */
export function uploadedNothing({ hasher }: Pick<Env, 'hasher'>): Uploaded {
  const etag = toHex(new EtagBuilder().finish(hasher.sumInto.bind(hasher)))
  return {
    lease: 0,
    named: [],
    stagedPages: 0,
    content: () => ({ size: 0, etag, stagedPages: 0, chunks: [] }),
    retryFenced: (_writes, commit) => commit(),
    close: () => Promise.resolve(),
  }
}

export class Upload {
  readonly #deps: UploadDeps
  readonly #options: UploadOptions
  readonly #scope: Scope
  readonly #lease: LeaseUse
  readonly #etag = new EtagBuilder()
  readonly #running = new Set<ChunkWrite | StripeWrite>()
  readonly #startMs: number
  readonly #source: StoredBytes
  readonly #turn: OrderedUpload
  #page: PageEntry[] = []
  #stripes: StripeWriter | undefined
  #staged = 0
  #stagedChunks = 0
  /** Lease of the last staged page. It keeps all staged pages alive. */
  #stagedLease = 0
  #staging: Promise<void> = Promise.resolve()
  #stored = 0
  /** The whole body is stored and only the commit remains. */
  #isStored = false
  #admitted = 0
  /** Called when the last running write ends. */
  #onQuiet: (() => void) | undefined

  private constructor(deps: UploadDeps, source: StoredBytes, options: UploadOptions, lease: LeaseUse) {
    this.#deps = deps
    this.#options = options
    this.#source = source
    this.#turn = { leftBytes: options.size ?? Number.POSITIVE_INFINITY, readingMs: undefined }
    this.#lease = lease
    this.#scope = new Scope(deps.env.clock, { signal: options.signal }, 'put', new LightSignal())
    this.#startMs = deps.env.clock.monotonicMs()
  }

  /** Stores the whole body; resolves when every chunk meets its concern. Call `close` in any case afterwards. */
  static async run(deps: UploadDeps, source: StoredBytes, options: UploadOptions, lease: LeaseUse): Promise<Upload> {
    const upload = new Upload(deps, source, options, lease)
    try {
      await upload.#store()
      return upload
    } catch (error) {
      const failure = asStoreError(error, 'put')
      await upload.close(failure)
      throw failure
    } finally {
      options.cutter?.flush()
      deps.placements.order.end(upload.#turn)
    }
  }

  async #store(): Promise<void> {
    const source = this.#source
    const { order } = this.#deps.placements
    const { size, cutter } = this.#options
    // Budget charge per byte.
    const part = source.isHeldByCaller && this.#options.concern === 'all' ? heldByCallerPart : 1
    for (let bytes = 0; ;) {
      throwIfAborted(this.#scope.signal)
      const pace = source.isHeldByCaller ? undefined : this.#deps.busyLink?.pace
      const nextBytes = Math.min(this.#deps.chunkBytes, (size ?? 0) - bytes)
      if (pace?.isActive === true && nextBytes >= largePutBytes) await pace.wait(nextBytes, this.#scope.signal)
      this.#turn.readingMs = this.#deps.env.clock.monotonicMs()
      // Bytes in memory cannot keep the put waiting.
      const next = source.next()
      const piece = await (source.isHeldByCaller ? next : withSignal(this.#options.sourced(next), this.#scope.signal))
      this.#turn.readingMs = undefined
      if (piece === undefined) break
      bytes += piece.bytes.length
      if (bytes > this.#admitted) {
        const admitted = this.#options.admit(bytes)
        this.#admitted = typeof admitted === 'number' ? admitted : await withSignal(admitted, this.#scope.signal)
      }
      const isOnlyChunk = size === undefined ? bytes < this.#deps.chunkBytes : size <= piece.bytes.length
      if (!isOnlyChunk) await order.admit(this.#turn, this.#scope.signal)
      for (const one of cutter?.add(piece) ?? [piece]) await this.#send(one, part)
    }
    for (const one of cutter?.flush() ?? []) await this.#send(one, part)
    this.#stripes?.end()
    if (this.#page.length > this.#inlineChunksMax) this.#stagePage()
    if (this.#staged > 0) await this.#staging
    // An abort rejects these.
    for (const write of this.#running) await write.met
    if (!this.isQuiet) await this.#waitForStragglers()
    throwIfAborted(this.#scope.signal)
    this.#isStored = true
  }

  /** The chunks that the commit itself can name. */
  get #inlineChunksMax(): number {
    if (this.#staged > 0) return 0
    return this.#options.chunksMax ?? this.#deps.tuning?.inlineChunksMax ?? limits.pageChunksMax
  }

  async #send(piece: CutPiece, part: number): Promise<void> {
    if (this.#page.length === this.#options.chunksMax) throw tooManyTogether(this.#deps.chunkBytes)
    if (this.#page.length === limits.pageChunksMax) await this.#turnPage()
    if (piece.starts !== undefined) await this.#beginStripe(piece.starts)
    const { bytes } = piece
    const { hasher } = this.#deps.env
    const sumInto = hasher.sumInto.bind(hasher)
    const blockSums = blockSumsOf(sumInto, bytes)
    const root = chunkRoot(sumInto, bytes.length, blockSums)
    this.#etag.add(bytes.length, root)
    this.#options.cutter?.hashed(blockSums)
    const held = new HeldChunk(this.#deps, bytes.length, part, piece)
    await held.take(this.#scope.signal)
    const { trace } = this.#options
    const chunkOf = (): ChunkToWrite => {
      const { lease, capabilities } = this.#lease
      return { id: this.#lease.take(), lease, bytes, root, blockSums, trace, capabilities }
    }
    const stripe = this.#stripes?.current
    const isMember = stripe?.takes(bytes.length) === true
    // The data members of a stripe are neighbours.
    if (!isMember) this.#stripes?.end()
    const entry = await (isMember ? stripe.add(chunkOf, held) : this.#replicate(chunkOf, held))
    this.#page.push(entry)
    entry.met
      .then(() => {
        this.#stored += this.#source.isEncrypted ? plainLength(entry.length) : entry.length
        this.#turn.leftBytes = Math.max(0, this.#turn.leftBytes - entry.length)
        if (this.#options.onProgress !== undefined) this.#reportProgress()
      })
      .catch((error: unknown) => this.#scope.abort(asStoreError(error, 'put')))
  }

  async #beginStripe(start: StripeStart): Promise<void> {
    const { copies, parity: memory } = this.#options
    const replicate = (chunk: ChunkToWrite, held: HeldChunk): Promise<ChunkWrite> => this.#replicate(() => chunk, held)
    this.#stripes ??= new StripeWriter(this.#deps, {
      copies,
      lease: this.#lease,
      memory,
      signal: this.#scope.signal,
      replicate,
    })
    const stripe = await this.#stripes.begin(start, limits.pageChunksMax - this.#page.length)
    if (stripe !== undefined) this.#follow(stripe)
  }

  /** Takes over `held`. A chunk gets its id only when it has disks. */
  async #replicate(chunkOf: () => ChunkToWrite, held: HeldChunk): Promise<ChunkWrite> {
    const { copies, concern } = this.#options
    const { signal } = this.#scope
    try {
      const targets = await this.#deps.placements.take(copies, concern, signal)
      const { keepStragglers } = held
      const write = new ChunkWrite(this.#deps, chunkOf(), { targets, copies, concern, signal, keepStragglers })
      this.#follow(write, () => held.release(write.tainted))
      return write
    } catch (error) {
      held.release()
      throw error
    }
  }

  /** Counts the write as running until its last target is done with it. */
  #follow(write: ChunkWrite | StripeWrite, release?: () => void): void {
    this.#running.add(write)
    write.settled
      .then(() => {
        release?.()
        this.#running.delete(write)
        if (this.#running.size === 0) this.#onQuiet?.()
      })
      .catch((error: unknown) => this.#scope.abort(asStoreError(error, 'put')))
  }

  /** An async callback is not awaited. If it rejects before the body is stored, that counts as a throw. */
  #reportProgress(): void {
    const fail = (error: unknown): void => {
      if (!this.#isStored) this.#scope.abort(progressFailure(error, 'put'))
    }
    try {
      Promise.resolve(this.#options.onProgress?.(this.#stored)).catch(fail)
    } catch (error) {
      fail(error)
    }
  }

  async #turnPage(): Promise<void> {
    this.#stripes?.end()
    await this.#staging // at most one page waits to be staged while the next one fills
    this.#stagePage()
    await this.#lease.turnPage(this.#scope.signal)
  }

  #stagePage(): void {
    const writes = this.#page
    const page = this.#staged++
    const { lease } = this.#lease
    this.#page = []
    this.#staging = this.#stage(writes, page, lease)
    this.#staging.catch((error: unknown) => this.#scope.abort(asStoreError(error, 'put')))
  }

  async #stage(writes: readonly PageEntry[], page: number, lease: number): Promise<void> {
    for (const write of writes) await withSignal(write.met, this.#scope.signal)
    const { signal } = this.#scope
    await this.retryFenced(writes, () =>
      this.#sendPage(
        page,
        lease,
        writes.map((write) => write.ref()),
        signal,
        stripeRefsOf(writes),
      ),
    )
    this.#stagedChunks += writes.length
  }

  async #sendPage(
    page: number,
    lease: number,
    chunks: readonly ChunkRef[],
    signal: AbortSignal,
    stripes: WrittenStripe[] = [],
  ): Promise<void> {
    const { commitId, copies, concern, trace, owner } = this.#options
    const coded = stripes.length > 0 && { stripes, ...owner }
    const request = { commitId, lease, page, chunks: [...chunks], copies, write: concern, ...coded }
    this.#lease.stagedUpload = commitId
    await this.#deps.meta.call('stagePage', request, { signal, trace })
    this.#stagedLease = lease
  }

  /** Sends a page or commit, retrying if replicas were lost. `writes` is empty for the commit of staged pages. */
  retryFenced<T>(writes: readonly PageEntry[], commit: () => Promise<T>): Promise<T> {
    const stored = writes.length > 0 ? storedBy(this.#deps, writes) : this.#stagedPages()
    return retryFenced(this.#deps, this.#scope.signal, stored, commit)
  }

  #stagedPages(): Stored {
    const { commitId, copies, concern, trace } = this.#options
    const lease = this.#lease
    const stage = (page: number, chunks: readonly ChunkRef[], signal: AbortSignal): Promise<void> =>
      this.#sendPage(page, lease.lease, chunks, signal)
    const upload = { commitId, pages: this.#staged, copies, concern, lease, trace, stage }
    return {
      chunks: this.#stagedChunks,
      settled: () => this.drain(),
      replace: (signal) => restoreStaged(this.#deps, upload, signal),
    }
  }

  /** The chunks listed in the commit itself; none if pages were staged. */
  get named(): readonly PageEntry[] {
    return this.#staged > 0 ? [] : this.#page
  }

  /**
   * Waits for stragglers so that the commit lists them and no repair is needed. The wait equals the upload's duration,
   * from 50 ms to two seconds, so a hung disk costs a small put only 50 ms. It ends early if the disks are silent.
   */
  #waitForStragglers(): Promise<void> {
    const { clock } = this.#deps.env
    const endMs = clock.monotonicMs() + Math.min(stragglerMs, clock.monotonicMs() - this.#startMs)
    // An abort ends the writes, and with them the wait.
    return new Promise<void>((resolve) => {
      const check = (): void => {
        const leftMs = endMs - clock.monotonicMs()
        if (leftMs < 1 || ![...this.#running].some((write) => write.expectsAcks)) resolve()
        else timer = clock.after(Math.min(leftMs, stragglerCheckMs), check)
      }
      let timer = clock.after(stragglerCheckMs, check)
      this.#onQuiet = shortLived(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  /** Lease of the commit's chunks. */
  get lease(): number {
    return this.#staged > 0 ? this.#stagedLease : this.#lease.lease
  }

  get stagedPages(): number {
    return this.#staged
  }

  /** The current content. Call it for each commit attempt, to include late acknowledgements. */
  content(): UploadedContent {
    return {
      size: this.#etag.size,
      etag: toHex(this.#etag.finish(this.#deps.env.hasher.sumInto.bind(this.#deps.env.hasher))),
      stagedPages: this.#staged,
      chunks: this.#staged > 0 ? [] : this.#page.map((write) => write.ref()),
      blockSums: this.#staged > 0 ? undefined : this.#options.cutter?.blockSums(),
      stripes: this.#stripes && stripeRefsOf(this.named),
    }
  }

  /** Resolves when all stragglers finish or are abandoned, at most two seconds after their write concern was met. */
  async drain(): Promise<void> {
    for (const write of this.#running) await write.settled
  }

  get isQuiet(): boolean {
    return this.#running.size === 0
  }

  /** Ends the upload. With a failure, all running writes are cancelled immediately. */
  async close(failure: StoreError | undefined): Promise<void> {
    if (failure !== undefined) this.#scope.abort(failure)
    this.#stripes?.end()
    // Detach from the caller's signal, so that a later abort does not cancel the stragglers.
    this.#scope.close()
    if (!this.isQuiet) await this.drain()
    if (this.#staged > 0) await this.#staging.catch(() => undefined) // reported where it was awaited
  }
}
