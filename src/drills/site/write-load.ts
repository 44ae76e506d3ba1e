/**
 * The workload of lose-site and lose-everything. It puts, overwrites and deletes objects in a bucket with versioning, and records
 * every acknowledgement. Each write therefore has a version id under which both sites must keep it.
 */

import { Prng } from '../../base/prng.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { Scope, sleep } from '../../sdk/call/scope.ts'
import { contentOf } from '../content.ts'
import { Series } from '../series.ts'
import { type DrillReport, type LoadSlice, sliceMs } from '../types.ts'

const workers = 4
const everyMs = 100
/**
 * A worker slows down until its writes take a quarter of its time. Both sites share one machine, and on a slow one the
 * full load would leave the replicator too little CPU to catch up.
 */
const intervalPerLatency = 4
const intervalMaxMs = 1000
const keysPerWorker = 32
const deleteChance = 0.15
const leastBytes = 1024
const mostBytes = 64 * 1024
const errorsMax = 5
/** Bounds the memory. The load needs over an hour to reach it. */
const writesMax = 200_000

export type SiteName = 'A' | 'B'
export type Stores = Readonly<Record<SiteName, Store>>

export interface Write {
  readonly site: SiteName
  readonly key: string
  readonly versionId: string
  readonly kind: 'put' | 'delete'
  /** `contentOf(seed, bytes)` is the content of a put. */
  readonly seed: number
  readonly bytes: number
  /** Both are milliseconds since 1970 UTC. */
  readonly startedMs: number
  readonly acknowledgedMs: number
}

type Planned = Pick<Write, 'key' | 'kind' | 'seed' | 'bytes'>

export interface WriteLoadParts {
  readonly clock: Clock
  readonly stores: Stores
  readonly bucket: string
  readonly seed: number
  /** Times on the monotonic clock. */
  readonly onSlice: (slice: LoadSlice) => void
  readonly signal: AbortSignal
}

export class WriteLoad {
  /** In order of acknowledgement. */
  readonly writes: Write[] = []
  readonly series: Series
  readonly startMs: number
  /** The first errors, with times since 1970 UTC. */
  readonly errors: { readonly atMs: number; readonly text: string }[] = []
  failed = 0
  /** The writes that a read-only site refused, and the time of the first refusal. */
  readonly refused: { count: number; firstMs: number | undefined } = { count: 0, firstMs: undefined }
  /** If true, a worker tries the other site after a read-only site has refused its write. */
  followsPrimary = false
  readonly #parts: WriteLoadParts
  readonly #random: Prng
  /** The start time of each worker's pending write. */
  readonly #waiting = new Map<number, number>()
  #contents = 0
  #closedSlices = 0
  #timer: Timer | undefined
  #scope: Scope | undefined
  #stopped = false
  #work: Promise<unknown> = Promise.resolve()
  #onWrite: (() => void) | undefined

  constructor(parts: WriteLoadParts) {
    this.#parts = parts
    this.#random = new Prng(parts.seed)
    this.startMs = parts.clock.monotonicMs()
    this.series = new Series(this.startMs)
  }

  start(site: SiteName): void {
    const { clock, signal } = this.#parts
    const scope = new Scope(clock, { signal }, 'the load of the drill')
    this.#scope = scope
    this.#stopped = false
    if (this.#timer === undefined) this.#tick()
    const all = Array.from({ length: workers }, (_, worker) => this.#runWorker(worker, site, scope.signal))
    this.#work = Promise.all(all).finally(() => scope.close())
    this.#work.catch(() => undefined)
  }

  /** Resolves at the next acknowledgement. Rejects if the load has failed. */
  async nextWrite(): Promise<void> {
    const acknowledged = new Promise<void>((resolve) => {
      this.#onWrite = resolve
    })
    await Promise.race([acknowledged, this.#work])
  }

  /** Waits for the pending writes. Rejects if the load has failed. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#work
  }

  /** Cancels the pending writes, which would otherwise be retried until a lost site returns. */
  async cancel(): Promise<void> {
    this.#scope?.abort(new StoreError('CANCELLED', 'the drill gave up on this write'))
    await this.stop()
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    await this.cancel().catch(() => undefined)
  }

  totals(): Omit<DrillReport['load'], 'errors' | 'longestGapMs'> {
    const { writes, failed } = this
    const puts = writes.filter(({ kind }) => kind === 'put').length
    const acknowledgedBytes = writes.reduce((sum, { bytes }) => sum + bytes, 0)
    return { seed: this.#parts.seed, puts, gets: 0, deletes: writes.length - puts, failed, acknowledgedBytes }
  }

  #tick(): void {
    const { clock, onSlice } = this.#parts
    const over = Math.floor((clock.monotonicMs() - this.startMs) / sliceMs)
    while (this.#closedSlices < over) {
      const endMs = this.startMs + (this.#closedSlices + 1) * sliceMs
      const since = Math.min(...this.#waiting.values())
      onSlice(this.series.close(this.#closedSlices++, since < endMs ? since : undefined))
    }
    this.#timer = clock.after(sliceMs, () => this.#tick())
  }

  #plan(worker: number, random: Prng): Planned {
    const key = `lane-${worker}/${random.below(keysPerWorker)}`
    if (random.chance(deleteChance)) return { key, kind: 'delete', seed: 0, bytes: 0 }
    const bytes = Math.round(leastBytes * (mostBytes / leastBytes) ** random.unit())
    return { key, kind: 'put', seed: Math.imul(this.#parts.seed, 1_000_003) + ++this.#contents, bytes }
  }

  async #runWorker(worker: number, first: SiteName, signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    const random = this.#random.fork(`lane ${worker} at ${first}`)
    let site = first
    let nextMs = clock.monotonicMs() + (worker * everyMs) / workers
    for (;;) {
      await sleep(clock, Math.max(0, nextMs - clock.monotonicMs()), signal).catch(() => undefined)
      if (this.#stopped || signal.aborted) return
      if (this.writes.length >= writesMax) {
        throw new StoreError(
          'USAGE',
          `the drill records at most ${writesMax} writes: use a shorter --warm or --measure`,
        )
      }
      const startMs = clock.monotonicMs()
      this.#waiting.set(worker, startMs)
      const outcome = await this.#attempt(site, this.#plan(worker, random), signal)
      this.#waiting.delete(worker)
      const endMs = clock.monotonicMs()
      this.series.add(startMs, endMs, outcome === 'acknowledged')
      // A failed write is retried at the full rate, so that the pause does not lengthen a measured outage.
      const slowedMs = outcome === 'acknowledged' ? Math.min(intervalPerLatency * (endMs - startMs), intervalMaxMs) : 0
      nextMs = startMs + Math.max(everyMs, slowedMs)
      if (outcome === 'refused') site = site === 'A' ? 'B' : 'A'
    }
  }

  async #attempt(
    site: SiteName,
    planned: Planned,
    signal: AbortSignal,
  ): Promise<'acknowledged' | 'refused' | 'failed'> {
    const { clock, stores } = this.#parts
    const startedMs = clock.wallMs()
    try {
      const versionId = await this.#send(stores[site], planned, signal)
      if (versionId === undefined) throw new Error(`the ${planned.kind} of ${planned.key} has no version id`)
      this.writes.push({ ...planned, site, versionId, startedMs, acknowledgedMs: clock.wallMs() })
      this.#onWrite?.()
      return 'acknowledged'
    } catch (error) {
      if (!isStoreError(error)) throw asStoreError(error, 'the load of the drill')
      this.failed++
      if (this.followsPrimary && error.details.reason === 'read-only') {
        this.refused.count++
        this.refused.firstMs ??= clock.wallMs()
        return 'refused'
      }
      const text = `${planned.kind} ${planned.key} at site ${site}: ${error.code}: ${error.message}`
      if (this.errors.length < errorsMax) this.errors.push({ atMs: clock.wallMs(), text })
      return 'failed'
    }
  }

  async #send(store: Store, { key, kind, seed, bytes }: Planned, signal: AbortSignal): Promise<string | undefined> {
    const { bucket } = this.#parts
    if (kind === 'put') return (await store.put(bucket, key, contentOf(seed, bytes), { signal })).versionId
    const [removed] = await store.remove(bucket, [{ key }], { signal })
    if (isStoreError(removed)) throw removed
    return removed?.versionId
  }
}
