/**
 * Where new chunks go, fetched from the leader ahead of need and in batches.
 *
 * A placement is used once. It goes stale: after two seconds, or at once when it names a disk that just failed this client
 * or was silent to it (write-policy.ts), because the leader may need seconds to see what the client saw.
 *
 * Invariant: at most one batch is on its way per number of copies, and at most one batch waits.
 */

import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { Scope, sleep, withSignal } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import type { WritePace } from './write-policy.ts'

const batchChunks = 32
const aheadChunks = 8
const freshMs = 2_000
/** How long the client believes that only one zone is up. Puts use a zone that has returned after this time at the latest. */
const zonesFreshMs = 100
/**
 * How long places are waited for that nobody expects: a cluster that just started has no disks for a moment. For nodes that the leader
 * expects back a put waits as long as for a leader.
 */
const patienceMs = 3_000
const againMs = 200
/** Replicas in this many zones survive the loss of one zone. */
const survivingZones = 2

/** What to do when nodes are up and full. */
export const roomAdvice = 'add disks, remove objects or ask for fewer copies'

export type TargetSet = readonly Target[]

interface Offer {
  readonly sets: TargetSet[]
  /** Nodes that lack nothing but room. */
  readonly full: number
  /** Nodes that lack a place now and are expected to have one soon. */
  readonly away: number
  /** Why the leader places nothing now; then there is one set, and it is empty. */
  readonly refusal?: StoreError | undefined
}

interface Batch extends Offer {
  readonly fetchedMs: number
  readonly freshMs: number
  /** There were too few disks or zones without those that are avoided. */
  readonly isLastResort: boolean
}

/** Finds what is needed to reach a disk of an answer. */
export type Targets = Pick<ReadonlyMap<number, Target>, 'get'>

/** Among so many one is found sooner than a Map of them is made. */
const fewDisks = 8

/** The disks of an answer by their numbers. Their addresses are kept as they were read: there is nothing else in them. */
export function targetsOf(disks: readonly holdfast.v1.DiskAddress[]): Targets {
  if (disks.length <= fewDisks) return { get: (disk) => disks.find((one) => one.disk === disk) }
  return new Map(disks.map((one) => [one.disk, one]))
}

export function countZones(targets: readonly Pick<Target, 'zone'>[]): number {
  return new Set(targets.map(({ zone }) => zone)).size
}

/** Why a put finds no places. */
interface Shortage {
  readonly error: StoreError
  /** It passes when the nodes are back that the leader expects. */
  readonly passes: boolean
}

export class Placements {
  /** The floor of zones, as the leader said last. */
  minZones = 1
  /** Zones that accept chunks, as the leader said last. 0 from a leader of version 0.2. */
  #zonesUp = 0
  #zonesAway = 0
  readonly #env: Env
  readonly #meta: MetaCaller
  readonly #batches = new Map<number, Batch>()
  readonly #fetching = new Map<number, Promise<void>>()
  /** Why places that were asked for last are not there yet. */
  #obstacle: StoreError | undefined
  readonly #writes: WritePace
  readonly #retryMs: number
  readonly #lifetime: Scope

  /** `retryMs`: how long places are waited for that are expected. */
  constructor(env: Env, meta: MetaCaller, writes: WritePace, retryMs: number) {
    this.#env = env
    this.#meta = meta
    this.#writes = writes
    this.#retryMs = retryMs
    this.#lifetime = new Scope(env.clock, {}, 'find places for chunks')
  }

  /** Zones that a write waits for as long as they answer, whatever `minZones` is. */
  get zonesWanted(): number {
    return Math.min(survivingZones, this.#zonesUp)
  }

  /** Asks the leader in the background which zones are up, unless it has just said so. */
  refreshZones(copies: number): void {
    const ageMs = this.#env.clock.monotonicMs() - (this.#batches.get(copies)?.fetchedMs ?? Number.NEGATIVE_INFINITY)
    if (ageMs > zonesFreshMs) this.#fetch(copies).catch(() => undefined) // the write asks again while it waits
  }

  /** Places for one new chunk: `copies` disks, or fewer, at least `least`. NO_SPACE or NO_PLACEMENT when there are not so many. */
  async take(copies: number, least: number, signal: AbortSignal): Promise<TargetSet> {
    const { clock } = this.#env
    const startMs = clock.monotonicMs()
    let error: StoreError | undefined
    for (;;) {
      const set = this.#next(copies)
      if (set !== undefined && set.length >= least) return set
      if (set !== undefined) {
        const shortage = this.#shortage(copies, least, set.length)
        error = shortage.error
        const waitMs = shortage.passes ? this.#retryMs : Math.min(patienceMs, this.#retryMs)
        if (clock.monotonicMs() - startMs >= waitMs) throw error
        this.#batches.delete(copies)
        await withSignal(sleep(clock, error.details.retryAfterMs ?? againMs, signal), signal, () => error)
      }
      await withSignal(this.#fetch(copies), signal, () => this.#obstacle ?? error)
    }
  }

  /** Of the batch that just gave `found` disks. */
  #shortage(copies: number, least: number, found: number): Shortage {
    const { refusal, full = 0, away = 0 } = this.#batches.get(copies) ?? {}
    if (refusal !== undefined) return { error: refusal, passes: refusal.details.retryAfterMs !== undefined }
    const isForRoom = found + full >= least
    const error = new StoreError(
      isForRoom ? 'NO_SPACE' : 'NO_PLACEMENT',
      `${copies} copies wanted, at least ${least} at once, but only ${found} disk${found === 1 ? '' : 's'} can take a chunk now` +
        (isForRoom ? `, the others are full: ${roomAdvice}` : ': ask for fewer copies or bring nodes back'),
    )
    return { error, passes: found + away >= least }
  }

  #next(copies: number): TargetSet | undefined {
    const batch = this.#batches.get(copies)
    const nowMs = this.#env.clock.monotonicMs()
    if (batch === undefined || nowMs - batch.fetchedMs > batch.freshMs) return undefined
    let set = batch.sets.pop()
    while (set !== undefined && !batch.isLastResort && !this.#writes.admits(set)) set = batch.sets.pop()
    if (batch.sets.length < aheadChunks) this.#fetch(copies).catch(() => undefined) // asked again when it is needed
    return set
  }

  #fetch(copies: number): Promise<void> {
    const running = this.#fetching.get(copies)
    if (running !== undefined) return running
    const fetching = this.#place(copies).finally(() => {
      this.#fetching.delete(copies)
      this.#obstacle = undefined
    })
    this.#fetching.set(copies, fetching)
    return fetching
  }

  async #place(copies: number): Promise<void> {
    const avoided = this.#writes.avoided()
    let offer = await this.#ask(batchChunks, copies, avoided, [])
    // Better a disk that was slow a moment ago than none.
    const isLastResort =
      avoided.length > 0 &&
      offer.sets.some((set) => set.length < copies || countZones(set) < Math.min(this.zonesWanted, copies))
    if (isLastResort) offer = await this.#ask(batchChunks, copies, [], [])
    const lacksZone = this.#zonesUp < survivingZones && this.#zonesAway > 0
    const fetchedMs = this.#env.clock.monotonicMs()
    this.#batches.set(copies, { fetchedMs, freshMs: lacksZone ? zonesFreshMs : freshMs, ...offer, isLastResort })
  }

  async #ask(chunks: number, copies: number, exclude: readonly number[], have: readonly number[]): Promise<Offer> {
    const request = { chunks, copies, chunkBytes: limits.chunkBytesDefault, exclude: [...exclude], have: [...have] }
    const failing = (error: StoreError): void => void (this.#obstacle = error)
    try {
      const reply = await this.#meta.call('place', request, { signal: this.#lifetime.signal, failing })
      this.minZones = reply.minZones
      this.#zonesUp = reply.zonesUp
      this.#zonesAway = reply.zonesAway
      const targets = targetsOf(reply.disks)
      const sets = reply.placements.map((placement) =>
        placement.disks.map((disk) => targets.get(disk)).filter((target) => target !== undefined),
      )
      return { sets, full: reply.full, away: reply.away }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      // Without room for one copy more, those that are under way may do; and nodes that are expected back may have some.
      const isOpen = exclude.length + have.length > 0 || error.details.retryAfterMs !== undefined
      if (error.code !== 'NO_PLACEMENT' && !(error.code === 'NO_SPACE' && isOpen)) throw error
      return { sets: [[]], full: 0, away: 0, refusal: error }
    }
  }

  /** One more disk for a chunk that `have` disks hold or will hold, where one is left. `away`: nodes that are expected to have one soon. */
  async replacement(
    have: readonly number[],
    exclude: readonly number[],
    signal: AbortSignal,
  ): Promise<{ readonly target: Target | undefined; readonly away: number }> {
    const not = [...new Set([...have, ...exclude])].sort((a, b) => a - b)
    const { sets, away } = await withSignal(this.#ask(1, 1, not, have), signal)
    return { target: sets[0]?.find((target) => !not.includes(target.disk)), away }
  }

  close(): void {
    this.#lifetime.abort(new StoreError('CANCELLED', 'the connection was closed by the caller'))
    this.#lifetime.close()
  }
}
