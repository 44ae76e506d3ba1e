/**
 * Prefetches placements for new chunks from the leader, in batches.
 *
 * A placement is used once. It expires after two seconds, or immediately if it includes a disk that this client is
 * avoiding (write-policy.ts), because the leader may take seconds to notice the failure.
 *
 * Invariant: per replication factor, at most one batch is in flight and at most one is cached.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { type CountedReplicas, showCounted } from '../../model/disks/counted-replicas.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { Scope, sleep, withSignal } from '../call/scope.ts'
import { SpaceWaits } from '../call/space-waits.ts'
import { UploadOrder } from '../body/upload-order.ts'
import type { Target } from '../transport/target.ts'
import { StripePlacements } from './stripes/stripe-placements.ts'
import { WriteDomains } from './replicas/write-domains.ts'
import type { WritePolicy } from './replicas/write-policy.ts'
import type { WriteConcern } from '../../model/states.ts'

const batchChunksMin = 32
/** The most that a leader places in one call. */
const batchChunksMax = 256
/** The next batch is requested when this part of the current one is left. */
const aheadPart = 1 / 4
const freshMs = 2_000
/** How long the client believes that only one zone is up. Puts use a zone that has returned after this time at the latest. */
const zonesFreshMs = 100
/**
 * How long a put waits for placements when no node is expected back: a cluster that just started briefly has no disks.
 * If the leader expects nodes back, the put waits for `retryMs`.
 */
export const shortageWaitMs = 3_000
const againMs = 200
/** Replicas in this many zones survive the loss of one zone. */
const survivingZones = 2

const roomAdviceDefault = 'add disks, remove objects or ask for fewer copies'

export type TargetSet = readonly Target[]

interface Offer {
  readonly sets: TargetSet[]
  /** Further replicas that could be placed if no disk were full. */
  readonly full: number
  /** Further replicas that can be placed once the expected nodes are back. */
  readonly away: number
  /** Further replicas that can be placed once the space of deleted data is reclaimed. */
  readonly reclaiming: number
  /** The leader's error, if it placed nothing. `sets` then has one empty set. */
  readonly refusal?: StoreError | undefined
}

interface Batch extends Offer {
  /** Placements that were requested. */
  readonly chunks: number
  readonly fetchedMs: number
  readonly freshMs: number
  /** The batch may include avoided disks, because there were too few disks or zones without them. */
  readonly isLastResort: boolean
}

/** Looks up the disks of a reply by number. */
export type Targets = Pick<ReadonlyMap<number, Target>, 'get'>

/** Up to this many disks, a linear search is faster than building a Map. */
const fewDisks = 8

/** Indexes the disks of a reply. The decoded messages serve as targets without being copied. */
export function targetsOf(disks: readonly holdfast.v1.DiskAddress[]): Targets {
  if (disks.length <= fewDisks) return { get: (disk) => disks.find((one) => one.disk === disk) }
  return new Map(disks.map((one) => [one.disk, one]))
}

export function countZones(targets: readonly Pick<Target, 'zone'>[]): number {
  return new Set(targets.map(({ zone }) => zone)).size
}

/** Why a put gets no placement. */
interface Shortage {
  readonly error: StoreError
  /** The shortage ends when the expected nodes are back. */
  readonly isTransient: boolean
}

export class Placements {
  /** The cluster's `--min-zones`, as last reported by the leader. */
  minZones = 1
  /** What to do about full disks, as last reported by the leader. */
  roomAdvice: string = roomAdviceDefault
  readonly domains: WriteDomains = new WriteDomains(() => this.forget())
  readonly space: SpaceWaits
  readonly order: UploadOrder
  readonly stripes: StripePlacements
  /** Zones that accept chunks, as last reported by the leader. 0 from a leader of version 0.2. */
  #zonesUp = 0
  #zonesAway = 0
  #roomBytes = Number.POSITIVE_INFINITY
  readonly #env: Env
  readonly #meta: MetaCaller
  readonly #batches = new Map<number, Batch>()
  readonly #fetching = new Map<number, Promise<void>>()
  /** Latest failure of the placement request in progress. */
  #lastFailure: StoreError | undefined
  readonly #writes: WritePolicy
  readonly #retryMs: number
  readonly #lifetime: Scope

  /** `retryMs`: how long to wait for nodes that are expected back. */
  constructor(env: Env, meta: MetaCaller, writes: WritePolicy, retryMs: number) {
    this.#env = env
    this.#meta = meta
    this.#writes = writes
    this.#retryMs = retryMs
    this.space = new SpaceWaits(env.clock)
    this.order = new UploadOrder(env.clock)
    this.#lifetime = new Scope(env.clock, {}, 'find places for chunks')
    this.stripes = new StripePlacements(env, meta, writes, this.#lifetime, this)
  }

  /** Zones that a write waits for as long as they answer, whatever `minZones` is. */
  get zonesWanted(): number {
    return Math.min(survivingZones, this.#zonesUp)
  }

  /** Asks the leader in the background which zones and machines are up, unless it has just said so. Then calls `known`. */
  refreshDomains(copies: number, known: () => void): void {
    const ageMs = this.#env.clock.monotonicMs() - (this.#batches.get(copies)?.fetchedMs ?? Number.NEGATIVE_INFINITY)
    const fetched = ageMs > zonesFreshMs ? this.#fetch(copies) : Promise.resolve()
    fetched.then(known).catch(() => undefined) // the write asks again while it waits
  }

  /** Drops the cached placements, which may date from before a machine joined. */
  forget(): void {
    this.#batches.clear()
  }

  /**
   * Returns `copies` disks for one new chunk, or as many as the replica limit allows. Throws NO_SPACE or NO_PLACEMENT if
   * there are too few for the concern.
   */
  async take(copies: number, concern: WriteConcern, signal: AbortSignal): Promise<TargetSet> {
    const { clock } = this.#env
    const startMs = clock.monotonicMs()
    let shortSinceMs = startMs
    let error: StoreError | undefined
    let wasAlwaysEnough = true
    for (;;) {
      const set = this.#next(copies)
      if (set !== undefined) {
        const counted = this.domains.counted(set)
        const granted = this.domains.limited(copies)
        const least = this.domains.needed(concern, copies)
        const isEnough = counted.count >= least
        const { reclaiming = 0, full = 0 } = (counted.count < granted && this.#batches.get(copies)) || {}
        const waits = reclaiming > 0 && counted.count + reclaiming >= least && this.space.mayWait(startMs, !isEnough)
        if (isEnough && !waits) {
          // Reclamation can be stuck, as on a filesystem that another program has filled.
          const waitedInVain = error !== undefined && wasAlwaysEnough
          if (full > 0 && (reclaiming === 0 || waitedInVain)) this.space.wentWithout()
          return set
        }
        wasAlwaysEnough &&= isEnough
        shortSinceMs = waits ? Number.POSITIVE_INFINITY : Math.min(shortSinceMs, clock.monotonicMs())
        const shortage = this.#shortage(copies, least, counted)
        error = shortage.error
        if (!waits && error.code === 'NO_SPACE') this.space.blocked()
        const waitMs = shortage.isTransient ? this.#retryMs : Math.min(shortageWaitMs, this.#retryMs)
        if (clock.monotonicMs() - shortSinceMs >= waitMs) throw error
        if (set.length > 0) this.#batches.delete(copies)
        await withSignal(sleep(clock, error.details.retryAfterMs ?? againMs, signal), signal, () => error)
      }
      await withSignal(this.#fetch(copies), signal, () => this.#lastFailure ?? error)
    }
  }

  /** Explains why the current batch offered so little. */
  #shortage(copies: number, least: number, counted: CountedReplicas): Shortage {
    const found = counted.count
    const { refusal, full = 0, away = 0 } = this.#batches.get(copies) ?? {}
    if (refusal !== undefined) return { error: refusal, isTransient: refusal.details.retryAfterMs !== undefined }
    const isForRoom = found + full >= least
    const error = new StoreError(
      isForRoom ? 'NO_SPACE' : 'NO_PLACEMENT',
      `${this.domains.limited(copies)} copies wanted, at least ${least} at once, but only ${showCounted(counted)} can take a chunk now` +
        (isForRoom ? `, the others are full: ${this.roomAdvice}` : ': ask for fewer copies or bring nodes back'),
    )
    return { error, isTransient: found + away >= least }
  }

  #next(copies: number): TargetSet | undefined {
    const batch = this.#batches.get(copies)
    const nowMs = this.#env.clock.monotonicMs()
    if (batch === undefined || nowMs - batch.fetchedMs > batch.freshMs) return undefined
    // One refusal answers all waiting writes.
    if (batch.sets[0]?.length === 0) return []
    let set = batch.sets.pop()
    while (set !== undefined && !batch.isLastResort && !this.#writes.admits(set)) set = batch.sets.pop()
    if (batch.sets.length < aheadPart * batch.chunks) this.#fetch(copies).catch(() => undefined) // asked again when it is needed
    return set
  }

  #fetch(copies: number): Promise<void> {
    const running = this.#fetching.get(copies)
    if (running !== undefined) return running
    const fetching = this.#place(copies).finally(() => {
      this.#fetching.delete(copies)
      this.#lastFailure = undefined
    })
    this.#fetching.set(copies, fetching)
    return fetching
  }

  /** Doubles while batches are used up long before they expire, so that a busy client does not wait for the leader. */
  #nextChunks(copies: number): number {
    const batch = this.#batches.get(copies)
    if (batch === undefined || batch.sets.length >= aheadPart * batch.chunks) return batchChunksMin
    const isBusy = this.#env.clock.monotonicMs() - batch.fetchedMs < batch.freshMs / 4
    return isBusy ? Math.min(2 * batch.chunks, batchChunksMax) : batchChunksMin
  }

  async #place(copies: number): Promise<void> {
    const chunks = this.#nextChunks(copies)
    const avoided = this.#writes.avoided()
    let offer = await this.#ask(chunks, copies, avoided, [])
    const granted = this.domains.limited(copies)
    // A recently slow disk is better than none.
    const isLastResort =
      avoided.length > 0 &&
      offer.sets.some(
        (set) => this.domains.counted(set).count < granted || countZones(set) < Math.min(this.zonesWanted, granted),
      )
    if (isLastResort) offer = await this.#ask(chunks, copies, [], [])
    const lacksZone = this.#zonesUp < survivingZones && this.#zonesAway > 0
    const lacksRoom = offer.sets[0]?.length === 0 || this.#roomBytes < chunks * limits.chunkBytesDefault
    const fetchedMs = this.#env.clock.monotonicMs()
    this.#batches.set(copies, {
      chunks,
      fetchedMs,
      freshMs: lacksZone || lacksRoom ? zonesFreshMs : freshMs + allowanceMs(this.#env.clock),
      ...offer,
      isLastResort,
    })
  }

  async #ask(
    chunks: number,
    copies: number,
    exclude: readonly number[],
    have: readonly number[],
    slow: readonly number[] = [],
  ): Promise<Offer> {
    const disks = { exclude: [...exclude], have: [...have], slow: [...slow] }
    const request = {
      chunks,
      copies,
      chunkBytes: limits.chunkBytesDefault,
      ...disks,
      knowsMachines: true,
      waitsForSpace: true,
      isBlocked: this.space.isBlocked,
    }
    const failing = (error: StoreError): void => void (this.#lastFailure = error)
    try {
      const reply = await this.#meta.call('place', request, { signal: this.#lifetime.signal, failing })
      const { full, away, reclaiming } = reply
      this.roomAdvice = reply.spaceAdvice || roomAdviceDefault
      this.space.isShort = reply.isShortOfSpace
      this.#roomBytes = reply.roomBytes || Number.POSITIVE_INFINITY
      this.order.report(this.#roomBytes)
      if (reply.domains || reply.placements.length > 0) this.domains.update(reply.domains)
      if (reply.placements.length === 0) return { sets: [[]], full, away, reclaiming }
      this.minZones = reply.minZones
      this.#zonesUp = reply.zonesUp
      this.#zonesAway = reply.zonesAway
      const targets = targetsOf(reply.disks)
      const sets = reply.placements.map((placement) =>
        placement.disks.map((disk) => targets.get(disk)).filter((target) => target !== undefined),
      )
      return { sets, full, away, reclaiming }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      // NO_SPACE is not final if the writes in flight may suffice, or if nodes are expected back.
      // Under pressure it is not final either: another writer's commit may be about to free space.
      const isOpen = exclude.length + have.length > 0 || this.space.isShort || error.details.retryAfterMs !== undefined
      if (error.code !== 'NO_PLACEMENT' && !(error.code === 'NO_SPACE' && isOpen)) throw error
      return { sets: [[]], full: 0, away: 0, reclaiming: 0, refusal: error }
    }
  }

  /** Finds one more disk for a chunk that is on the disks in `have`, of which `slow` may be given up. For `away`, see `Offer`. */
  async replacement(
    have: readonly number[],
    exclude: readonly number[],
    signal: AbortSignal,
    slow: readonly number[] = [],
  ): Promise<{ readonly target: Target | undefined } & Pick<Offer, 'away' | 'reclaiming'>> {
    const not = [...new Set([...have, ...exclude])].sort((a, b) => a - b)
    const { sets, away, reclaiming } = await withSignal(this.#ask(1, 1, not, have, slow), signal)
    return { target: sets[0]?.find((target) => !not.includes(target.disk)), away, reclaiming }
  }

  close(): void {
    this.#lifetime.abort(new StoreError('CANCELLED', 'the connection was closed by the caller'))
    this.#lifetime.close()
  }
}
