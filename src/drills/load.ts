/**
 * The client workload of a drill. It puts, gets, overwrites and deletes objects in its own bucket, and knows the
 * expected content of every acknowledged write.
 *
 * Each worker has its own keys, so the result of every read is known exactly. All workers also read a set of immutable
 * objects stored before the drill. A worker starts at most one operation every `everyMs`, so the offered load is the
 * same before and after the failure and does not saturate the machine.
 *
 * Invariants: memory is bounded by the number of keys, because content derives from seeds. A key whose write has an
 * unknown outcome is never written again, and may hold either the old or the new content.
 */

import { equalBytes } from '../base/bytes.ts'
import { Prng } from '../base/prng.ts'
import { asStoreError, isStoreError, StoreError } from '../model/errors.ts'
import type { WriteConcern } from '../model/states.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import { sleep } from '../sdk/call/scope.ts'
import type { Store } from '../sdk/api/types.ts'
import { contentOf, type Expected } from './content.ts'
import { type LoadClient, nativeClient } from './clients/load-client.ts'
import { type Change, Journal, type Snapshot } from './metadata/journal.ts'
import { Series } from './series.ts'
import { type LoadSlice, sliceMs } from './types.ts'

const workers = 8
const noWorker = -1
const everyMs = 80
const keysPerWorker = 32
/** The immutable objects. They are large enough to be stored only in a disk's extent log. */
const keptDefault = { count: 48, bytes: 192 * 1024 }
/** The byte range that identifies a replica on disk. It is unique and far from any header. */
const pieceAt = 100_000
const pieceBytes = 32
const leastBytes = 1024
const mostBytes = 128 * 1024
const operationTimeoutMs = 90_000
/** Delay after a failure, so that a store that fails fast is not called in a tight loop. */
const backoffMs = 100
const readersAtEnd = 8
/** Maximum findings and keys of unknown state to keep. A drill with more has failed anyway. */
const listedMax = 1000
const errorsMax = 5
/** Maximum attempts to empty and delete the bucket. */
const removeAttemptsMax = 5

interface Key {
  readonly name: string
  /** The acceptable contents. More than one after a write with an unknown outcome. */
  acceptable: readonly Expected[]
}

/** What a scenario changes about the load. */
export interface LoadShape {
  /** The immutable objects. */
  readonly kept?: { readonly count: number; readonly bytes: number }
  /** The write concern of the native client's puts. */
  readonly write?: WriteConcern
}

export interface LoadParts extends LoadShape {
  readonly clock: Clock
  readonly store: Store
  /** Makes the measured operations and the verification. Default: `store`. */
  readonly client?: LoadClient | undefined
  readonly bucket: string
  readonly seed: number
  /** Times on the monotonic clock. */
  readonly onSlice: (slice: LoadSlice) => void
  readonly signal: AbortSignal
}

export interface Verified {
  readonly objects: number
  readonly bytes: number
  readonly deleted: number
  readonly lost: readonly string[]
}

export interface RolledBack extends Pick<Verified, 'objects' | 'bytes'> {
  /** The acknowledged writes that the backup lacks, oldest first. */
  readonly lostWrites: readonly Change[]
}

export class Load {
  readonly #parts: LoadParts
  readonly #client: LoadClient
  readonly #random: Prng
  readonly series: Series
  readonly #startMs: number
  readonly #kept: Key[] = []
  readonly #unread: Key[] = []
  readonly #keys = new Map<string, Key>()
  readonly #unsure: Key[] = []
  readonly #lost: string[] = []
  /** The start time of each worker's pending operation. */
  readonly #waiting = new Map<number, number>()
  /** The first errors, with times on the monotonic clock. */
  readonly errors: { readonly atMs: number; readonly text: string }[] = []
  readonly counts = { puts: 0, gets: 0, deletes: 0, failed: 0, acknowledgedBytes: 0 }
  /** How many operations each worker has begun. */
  readonly #uses: number[] = Array.from({ length: workers }, () => 0)
  #journal: Journal | undefined
  #suspension = new AbortController()
  /** Aborts with the drill, or when the load is suspended. */
  #signal: AbortSignal
  #contents = 0
  #closedSlices = 0
  #timer: Timer | undefined
  #stopped = false
  #work: Promise<void> = Promise.resolve()

  constructor(parts: LoadParts) {
    this.#parts = parts
    this.#client = parts.client ?? nativeClient(parts.store, parts.write)
    this.#random = new Prng(parts.seed)
    this.#signal = parts.signal
    this.#startMs = parts.clock.monotonicMs()
    this.series = new Series(this.#startMs)
  }

  get bucket(): string {
    return this.#parts.bucket
  }

  /** The keys of the immutable objects. */
  get keptNames(): string[] {
    return this.#kept.map(({ name }) => name)
  }

  /** Creates the bucket and stores the immutable objects. */
  async prepare(): Promise<void> {
    const { store, bucket, signal, kept = keptDefault } = this.#parts
    await store.buckets.create(bucket, { signal })
    const names = Array.from({ length: kept.count }, (_, at) => `kept/${String(at).padStart(3, '0')}`)
    await this.#putAll(names, kept.bytes, this.#kept)
    this.#kept.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Stores objects that only `verify` reads, so that a scenario may damage them for a while. */
  addUnread(names: readonly string[], bytes: number): Promise<void> {
    return this.#putAll(names, bytes, this.#unread)
  }

  async #putAll(names: readonly string[], bytes: number, stored: Key[]): Promise<void> {
    const { store, bucket, signal } = this.#parts
    await inParallel(names, async (name) => {
      const held = { seed: this.#newSeed(), length: bytes }
      await store.put(bucket, name, contentOf(held.seed, held.length), {
        write: 'all',
        signal,
        timeoutMs: operationTimeoutMs,
      })
      this.#acknowledged(bytes)
      stored.push({ name, acceptable: [held] })
    })
  }

  start(): void {
    this.#closedSlices = Math.floor((this.#parts.clock.monotonicMs() - this.#startMs) / sliceMs)
    this.#tick()
    this.resume()
  }

  /** Cancels the pending operations and starts no more until `resume`. That time counts as one slow operation. */
  async suspend(): Promise<void> {
    this.#stopped = true
    this.#suspension.abort(new StoreError('CANCELLED', 'the drill gave up on this operation'))
    const sinceMs = Math.min(this.#parts.clock.monotonicMs(), ...this.#waiting.values())
    this.#waiting.set(noWorker, sinceMs)
    await this.#work
    this.#signal = this.#parts.signal
  }

  resume(): void {
    const sinceMs = this.#waiting.get(noWorker)
    if (sinceMs !== undefined) this.series.add(sinceMs, this.#parts.clock.monotonicMs(), true)
    this.#waiting.delete(noWorker)
    this.#stopped = false
    this.#suspension = new AbortController()
    this.#signal = AbortSignal.any([this.#parts.signal, this.#suspension.signal])
    const all = Array.from({ length: workers }, (_, worker) =>
      this.#runWorker(worker, this.#random.fork(`lane ${worker}`)),
    )
    this.#work = Promise.all(all).then(() => undefined)
    this.#work.catch(() => undefined)
  }

  /** Resolves when all pending operations have ended. Rejects after a bug or an abort. */
  async stop(): Promise<void> {
    this.#stopped = true
    try {
      await this.#work
    } finally {
      this.#timer?.cancel()
    }
  }

  /** Finds immutable objects with a replica on `node`. Returns each chunk id and bytes that locate it on disk. */
  async heldBy(node: string, count: number): Promise<{ readonly chunk: string; readonly piece: Uint8Array }[]> {
    const { store, bucket, signal } = this.#parts
    const pieces: { chunk: string; piece: Uint8Array }[] = []
    for (const { name, acceptable: may } of this.#kept) {
      if (pieces.length === count) break
      const [held] = may
      const [chunk] = (await store.stat(bucket, name, { signal })).chunks
      const isHere = chunk?.replicas.some((one) => one.node === node && one.state === 'current') === true
      if (held === undefined || chunk === undefined || !isHere) continue
      pieces.push({ chunk: chunk.id, piece: contentOf(held.seed, held.length).slice(pieceAt, pieceAt + pieceBytes) })
    }
    return pieces
  }

  #newSeed(): number {
    return Math.imul(this.#parts.seed, 1_000_003) + ++this.#contents
  }

  #acknowledged(bytes: number): void {
    this.counts.puts++
    this.counts.acknowledgedBytes += bytes
  }

  #tick(): void {
    const { clock, onSlice } = this.#parts
    const over = Math.floor((clock.monotonicMs() - this.#startMs) / sliceMs)
    while (this.#closedSlices < over) {
      const endMs = this.#startMs + (this.#closedSlices + 1) * sliceMs
      const since = Math.min(...this.#waiting.values())
      onSlice(this.series.close(this.#closedSlices++, since < endMs ? since : undefined))
    }
    this.#timer = clock.after(sliceMs, () => this.#tick())
  }

  async #runWorker(worker: number, random: Prng): Promise<void> {
    const { clock, signal } = this.#parts
    let nextMs = clock.monotonicMs() + random.unit() * everyMs
    while (!this.#stopped) {
      const use = this.#uses[worker] ?? 0
      this.#uses[worker] = use + 1
      await sleep(clock, Math.max(0, nextMs - clock.monotonicMs()), signal)
      if (this.#suspension.signal.aborted) return
      const startMs = clock.monotonicMs()
      nextMs = startMs + everyMs
      this.#waiting.set(worker, startMs)
      const ok = await this.#operation(worker, use, random)
      this.#waiting.delete(worker)
      this.series.add(startMs, clock.monotonicMs(), ok)
      if (!ok) {
        this.counts.failed++
        await sleep(clock, backoffMs, signal)
      }
    }
  }

  /** Runs a random operation on a random key. Returns false if it failed. */
  async #operation(worker: number, use: number, random: Prng): Promise<boolean> {
    if (random.chance(0.25)) return this.#get(this.#kept[random.below(this.#kept.length)] as Key)
    const slot = `lane-${worker}/${random.below(keysPerWorker)}`
    const key = this.#keys.get(slot) ?? { name: `${slot}-${use}`, acceptable: [undefined] }
    const dice = random.unit()
    if (key.acceptable[0] === undefined || dice < 0.5) {
      const length = Math.round(leastBytes * (mostBytes / leastBytes) ** random.unit())
      return this.#change(slot, key, { seed: this.#newSeed(), length })
    }
    return dice < 0.6 ? this.#change(slot, key, undefined) : this.#get(key)
  }

  async #change(slot: string, key: Key, to: Expected): Promise<boolean> {
    const { bucket, clock } = this.#parts
    const limits = { signal: this.#signal, timeoutMs: operationTimeoutMs }
    const startedMs = clock.monotonicMs()
    const record = (acknowledgedMs: number | undefined): void =>
      this.#journal?.add(key.acceptable[0], { name: key.name, to, startedMs, acknowledgedMs })
    try {
      if (to === undefined) await this.#client.delete(bucket, key.name, limits)
      else await this.#client.put(bucket, key.name, contentOf(to.seed, to.length), limits)
    } catch (error) {
      const failure = this.#failed(error, `${to === undefined ? 'delete' : 'put'} ${key.name}`)
      if (failure.outcome === 'unknown') {
        record(undefined)
        this.#keys.delete(slot)
        if (this.#unsure.length < listedMax) this.#unsure.push({ name: key.name, acceptable: [...key.acceptable, to] })
      }
      return false
    }
    record(clock.monotonicMs())
    this.#keys.set(slot, { name: key.name, acceptable: [to] })
    if (to === undefined) this.counts.deletes++
    else this.#acknowledged(to.length)
    return true
  }

  async #get(key: Key): Promise<boolean> {
    try {
      const finding = await this.#check(key)
      if (finding !== undefined) this.#note(finding)
      this.counts.gets++
      return finding === undefined
    } catch (error) {
      this.#failed(error, `get ${key.name}`)
      return false
    }
  }

  #note(finding: string): void {
    if (this.#lost.length < listedMax) this.#lost.push(finding)
  }

  /** Records a store error. Rethrows after an abort, or if the error is a bug. */
  #failed(error: unknown, doing: string): StoreError {
    if (!isStoreError(error) || this.#parts.signal.aborted) throw asStoreError(error, 'the load of the drill')
    const text = `${doing}: ${error.code}: ${error.message}`
    if (this.errors.length < errorsMax) this.errors.push({ atMs: this.#parts.clock.monotonicMs(), text })
    return error
  }

  /** Undefined if the object does not exist. */
  async #read(name: string): Promise<Uint8Array | undefined> {
    try {
      return await this.#client.get(this.#parts.bucket, name, { signal: this.#signal, timeoutMs: operationTimeoutMs })
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
      return undefined
    }
  }

  /** Reads a key and describes any mismatch. */
  async #check(key: Key): Promise<string | undefined> {
    return mismatchOf(key, await this.#read(key.name))
  }

  /** Records the writes from now on, for `rollBack`. Memory grows with their number until then. */
  beginJournal(): void {
    this.#journal = new Journal()
  }

  /**
   * Reads every key of the suspended load after a restore, and expects from now on what the backup holds. A key that lacks
   * a write from before the backup counts as lost.
   */
  async rollBack(snapshot: Snapshot): Promise<RolledBack> {
    const found = { objects: 0, bytes: 0 }
    const lostWrites: Change[] = []
    await inParallel([...this.#kept, ...this.#keys.values(), ...this.#unsure], async (key) => {
      const outcomes =
        this.#journal?.outcomes(key.name, snapshot) ?? key.acceptable.map((content) => ({ content, lost: [] }))
      key.acceptable = outcomes.map(({ content }) => content)
      try {
        const bytes = await this.#read(key.name)
        const outcome = outcomes.find(({ content }) => isContent(content, bytes))
        if (outcome === undefined) return this.#note(`${mismatchOf(key, bytes)} after the restore`)
        key.acceptable = [outcome.content]
        lostWrites.push(...outcome.lost)
        found.objects += bytes === undefined ? 0 : 1
        found.bytes += bytes?.length ?? 0
      } catch (error) {
        this.#note(`${key.name} cannot be read after the restore: ${this.#failed(error, 'verify').message}`)
      }
    })
    this.#journal = undefined
    return { ...found, lostWrites: lostWrites.sort((a, b) => (a.acknowledgedMs ?? 0) - (b.acknowledgedMs ?? 0)) }
  }

  /**
   * Deletes the bucket and its objects. Ignores the drill's signal, so that an interrupted drill also cleans up.
   * Operations in flight at the interrupt may still apply: a late delete is harmless, and a late put causes a retry.
   */
  remove(): Promise<void> {
    return removeBucket(this.#parts.store, this.#parts.bucket)
  }

  /** Reads back and checks every key. */
  async verify(): Promise<Verified> {
    const found = { objects: 0, bytes: 0, deleted: 0 }
    await inParallel([...this.#kept, ...this.#unread, ...this.#keys.values(), ...this.#unsure], async (key) => {
      const finding = await this.#check(key).catch((error: unknown) => {
        return `${key.name} cannot be read: ${this.#failed(error, 'verify').message}`
      })
      const [held] = key.acceptable
      if (finding !== undefined) this.#note(finding)
      else if (held === undefined) found.deleted++
      else {
        found.objects++
        found.bytes += held.length
      }
    })
    return { ...found, lost: [...new Set(this.#lost)] }
  }
}

function isContent(expected: Expected, bytes: Uint8Array | undefined): boolean {
  if (expected === undefined || bytes === undefined) return expected === bytes
  return bytes.length === expected.length && equalBytes(bytes, contentOf(expected.seed, expected.length))
}

function mismatchOf({ name, acceptable }: Key, bytes: Uint8Array | undefined): string | undefined {
  if (acceptable.some((expected) => isContent(expected, bytes))) return undefined
  if (bytes === undefined) return `${name} was acknowledged but is missing`
  return acceptable.includes(undefined)
    ? `${name} was deleted but still exists`
    : `${name} differs from the acknowledged content`
}

export async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  let next = 0
  const reader = async (): Promise<void> => {
    while (next < items.length) await work(items[next++] as T)
  }
  await Promise.all(Array.from({ length: readersAtEnd }, reader))
}

/** Empties and deletes the bucket of a drill, if it exists. */
export async function removeBucket(store: Store, bucket: string): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    try {
      await removeListed(store, bucket)
      return
    } catch (error) {
      if (!isStoreError(error)) throw error
      // The drill was interrupted before it created the bucket.
      if (error.code === 'NOT_FOUND') return
      if (error.code !== 'CONDITION_FAILED' || attempts === removeAttemptsMax) throw error
    }
  }
}

async function removeListed(store: Store, bucket: string): Promise<void> {
  const limits = { timeoutMs: operationTimeoutMs }
  const names: string[] = []
  for await (const { key } of store.list(bucket, limits)) names.push(key)
  await inParallel(names, async (name) => {
    await store.delete(bucket, name, limits).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    })
  })
  await store.buckets.delete(bucket, limits)
}
