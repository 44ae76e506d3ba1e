/**
 * Reads a range of one chunk, with replica selection, hedging and failover.
 *
 * If a replica returns wrong bytes, fails or goes silent, the next one continues at the same offset and meta is
 * notified. If a replica is slow to deliver the next unit (512 KiB), a second one is asked too, and the first to
 * complete the unit continues alone. When all replicas have failed, the read fetches fresh locations from meta and
 * retries while a replica may still come back. Reads beyond a node's concurrency limit are queued.
 *
 * For a member of a stripe, decoding (stripes/) takes the place of a further replica, both after a failure and as a
 * hedge.
 *
 * If a node asks for a new capability, the read renews it and continues. That is no failure of the replica.
 *
 * Invariants: each byte is delivered once, in order and verified. At most two replicas, or one and the stripe, are
 * read at once, and none after the read ends.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { LightSignal } from '../../base/async/light-signal.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import type { Release } from '../../base/async/semaphore.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { isUntrusted, needsRenewal, renewalDelayMs } from '../transport/capabilities.ts'
import type { PageCheck } from '../../core/volume/page-check.ts'
import type { MetaCaller } from '../meta/calls.ts'
import {
  abortError,
  type LocatedChunk,
  lostError,
  isTransient,
  replicaName,
  report,
  type ChunkLocations,
  fetchLocations,
  locationsOf,
  renewLocations,
  StripeShortage,
} from './read-failures.ts'
import { probeAway, type ReplicaOwner, ReplicaRead, type StreamDeps, unitBytes } from './replica-read.ts'
import type { WatchedRead, ReadPolicy } from '../transport/read-policy.ts'
import { type Candidate, weightOf } from '../transport/replica-choice.ts'
import { abortReason, sleep } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import type { PacedRange } from '../wan/paced-reads.ts'

/** A replica without progress for this long is abandoned. The timeout doubles each time, in case the link is slow. */
const timeoutMinMs = 2_000
const timeoutMaxMs = 16_000
/** The hedges that a decode counts as, because it reads several members. */
const decodeHedges = 4
/** If meta has not named the stripe by then, a replica that seemed to be away is asked after all. */
const lookupMs = 1_000

export interface ReadDeps extends StreamDeps {
  readonly meta: MetaCaller
  /** Absent where chunks cannot be members of stripes, as in an upload. */
  readonly stripes?: StripeDecoder
  /** How long a read waits for replicas that may come back. */
  readonly retryMs: number
  /** Other ranges of the chunk will be read too, so they should all come from one replica. */
  readonly prefersOneReplica?: boolean
}

interface Failures {
  /** The latest failure of each node. */
  readonly reasons: Map<string, string>
  /** Failures already reported to meta. */
  readonly reported: Set<string>
}

/** The range to read and its consumer. */
interface Wanted extends PacedRange {
  readonly chunk: LocatedChunk
  readonly member?: MemberOptions
  /** Lets a node send just this range instead of whole blocks. */
  readonly pageCheck?: PageCheck | undefined
}

interface MemberOptions {
  /** Called while the read is slow and has no other replica to ask. */
  readonly late: (target: Target, lateMs: number) => void
  /** Also asks for the intact blocks of a replica that its node has quarantined. */
  readonly damaged: boolean
}

export interface DecodedRange extends Omit<Wanted, 'member'> {
  /** Disks that have just failed the read or kept it waiting. */
  readonly avoided: readonly number[]
  /** Called when meta has named the stripe. */
  readonly located: () => void
}

export interface StripeDecoder {
  /** Resolves to false if the chunk is in no stripe. Rejects with a StripeShortage if too few members are left. */
  read(deps: ReadDeps, range: DecodedRange): Promise<boolean>
  /** Makes the next read of the chunk ask meta for its stripe again. */
  forget(chunk: LocatedChunk): void
}

/** A read from the stripe. */
interface StripeRead {
  /** Offset in the chunk of its next byte. */
  at: number
  isLocated: boolean
  readonly stop: LightSignal
}

/** Reads bytes [from, to) of `chunk` into `give`. Rejects with DATA_LOST, CHANGED, UNAVAILABLE or the signal's reason. */
export function readChunk(
  deps: ReadDeps,
  chunk: LocatedChunk,
  from: number,
  to: number,
  give: (bytes: Uint8Array) => void,
  signal: AbortSignal,
  pageCheck?: PageCheck,
): Promise<void> {
  return startRead(deps, { chunk, from, to, give, signal, pageCheck })
}

/** Reads a source for decoding. It tries each replica once, never decodes, and rejects with a replica's failure. */
export function readMember(deps: ReadDeps, range: Omit<Wanted, 'member'>, member: MemberOptions): Promise<void> {
  return startRead(deps, { ...range, member })
}

function startRead(deps: ReadDeps, wanted: Wanted): Promise<void> {
  return (
    deps.streams.pacedReads?.read(wanted, (range) => readRange(deps, { ...wanted, ...range })) ??
    readRange(deps, wanted)
  )
}

function readRange(deps: ReadDeps, wanted: Wanted): Promise<void> {
  if (wanted.signal.aborted) return Promise.reject(abortReason(wanted.signal))
  return new Promise((resolve, reject) => {
    new ChunkRead(deps, wanted, resolve, reject).start()
  })
}

class ChunkRead implements WatchedRead, ReplicaOwner {
  readonly #deps: ReadDeps
  readonly #policy: ReadPolicy
  readonly #wanted: Wanted
  readonly #resolve: () => void
  readonly #reject: (error: StoreError) => void
  readonly #stopListening: () => void
  /** Created on the first failure, because most reads have none. */
  #failures: Failures | undefined
  #where: ChunkLocations
  #tried: number[] = []
  #replicas: ReplicaRead[] = []
  /** The hedged read, started because another one was slow. */
  #hedge: ReplicaRead | StripeRead | undefined
  #decoding: StripeRead | undefined
  /** The stripe has failed in this round, or does not exist any more. */
  #hasTriedStripe = false
  /** Why the stripe could not supply the bytes in this round. */
  #shortage: StripeShortage | undefined
  #round = 1
  #mayRecover = false
  #last: StoreError | undefined
  /** The latest refusal in this round: a node and the client did not accept each other, or meta named no stripe. */
  #distrust: StoreError | undefined
  /** Renewals of the capabilities since the last progress. */
  #renewals = 0
  #timeoutMs: number
  /** Offsets of the next byte to deliver and of the start of the current unit. */
  #at: number
  #unitAt: number
  /** When the current unit began, and when the read last made progress. */
  #unitMs: number
  #movedMs: number
  #over = false
  kind = 0

  constructor(deps: ReadDeps, wanted: Wanted, resolve: () => void, reject: (error: StoreError) => void) {
    this.#deps = deps
    this.#policy = deps.streams.readPolicy
    this.#wanted = wanted
    this.#timeoutMs = deps.streams.pacedReads === undefined ? timeoutMinMs : timeoutMaxMs
    this.#resolve = resolve
    this.#reject = reject
    this.#where = locationsOf(wanted.chunk)
    this.#at = wanted.from
    this.#unitAt = wanted.from
    this.#movedMs = deps.env.clock.monotonicMs()
    this.#unitMs = this.#movedMs
    this.#stopListening = onAbort(wanted.signal, () => this.#end(this.#abortError()))
  }

  start(): void {
    const { chunk, from, to } = this.#wanted
    chunk.source?.renewAhead()
    probeAway(this.#deps, chunk)
    const first = this.#pickNext()
    if (first !== undefined) this.kind = this.#policy.kindOf(to - from, first.target)
    this.#policy.budget.earn()
    this.#next(first)
  }

  #pickNext(): Candidate | undefined {
    const chunk = this.#deps.prefersOneReplica === true ? this.#wanted.chunk.id : undefined
    return this.#policy.choice.pick(this.#where.candidates, this.#tried, chunk)
  }

  #ask(candidate: Candidate, releaseSlot: Release): ReplicaRead {
    this.#tried.push(candidate.target.disk)
    const replica = new ReplicaRead(this, this.#deps, candidate, this.#wanted, this.#at, releaseSlot)
    this.#replicas.push(replica)
    return replica
  }

  /** The decoder, if the chunk is in a stripe that is still to be tried in this round. */
  #decoder(): StripeDecoder | undefined {
    const { chunk, member } = this.#wanted
    if (member !== undefined || this.#hasTriedStripe) return undefined
    // The source may have learned of a seal since this round began.
    return (this.#where.stripe ?? locationsOf(chunk).stripe) === undefined ? undefined : this.#deps.stripes
  }

  #decode(decoder: StripeDecoder): StripeRead {
    const decoding: StripeRead = { at: this.#at, isLocated: false, stop: new LightSignal() }
    this.#decoding = decoding
    this.#wanted.onSuspended?.()
    const { chunk, to } = this.#wanted
    const give = (bytes: Uint8Array): void => this.take(decoding, bytes)
    const located = (): void => {
      decoding.isLocated = true
    }
    const { signal } = decoding.stop
    decoder.read(this.#deps, { chunk, from: this.#at, to, give, signal, avoided: [...this.#tried], located }).then(
      () => this.#decoded(decoding, undefined),
      (error: unknown) => this.#decoded(decoding, asStoreError(error, 'decode a chunk')),
    )
    return decoding
  }

  #decoded(decoding: StripeRead, error: StoreError | undefined): void {
    if (this.#decoding !== decoding) return
    this.#decoding = undefined
    if (this.#at >= this.#wanted.to) return this.#end(undefined)
    this.#hasTriedStripe = true
    if (error instanceof StripeShortage) {
      this.#shortage = error
      this.#mayRecover ||= error.mayRecover
    } else if (error !== undefined) this.#distrust = error
    // Before it reports a shortage, the decoder has also tried the chunk's own replicas.
    if (this.#replicas.length === 0) this.#next(this.#shortage === undefined ? this.#pickNext() : undefined)
  }

  #stopDecoding(): void {
    this.#decoding?.stop.abort(new StoreError('CANCELLED', 'the stripe is no longer needed'))
    this.#decoding = undefined
  }

  /**
   * Reads from `candidate` once its node has a free slot, or from the stripe if the candidate is away. Without either,
   * starts the next round.
   */
  #next(candidate: Candidate | undefined): void {
    const decoder = this.#decoder()
    if (decoder !== undefined && (candidate === undefined || this.#policy.choice.isAway(candidate))) {
      this.#decode(decoder)
      this.#policy.watch(this)
      return
    }
    const releaseSlot = candidate && this.#policy.slotsAt(candidate.target).tryAcquire()
    if (candidate !== undefined && releaseSlot !== undefined) {
      this.#ask(candidate, releaseSlot)
      this.#policy.watch(this)
      return
    }
    const going = candidate === undefined ? this.#again() : this.#queue(candidate)
    going.catch((error: unknown) => this.#end(asStoreError(error, 'read a chunk')))
  }

  /** Waits for a read slot at the node. The wait does not count as replica latency. */
  async #queue(candidate: Candidate): Promise<void> {
    const { choice } = this.#policy
    const { target } = candidate
    const sinceMs = this.#policy.nowMs()
    const weight = weightOf(this.#wanted.to - this.#at)
    choice.asked(target, weight)
    const waiting = this.#policy.slotsAt(target).acquire(1, this.#wanted.signal)
    const releaseSlot = await waiting.finally(() => choice.over(target, weight, undefined))
    if (this.#over) return releaseSlot()
    const waitedMs = this.#policy.nowMs() - sinceMs
    this.#unitMs += waitedMs
    this.#movedMs += waitedMs
    // The disk may have fallen silent meanwhile.
    const other = choice.isUnavailable(target) ? this.#pickNext() : undefined
    const isReplaced = other !== undefined && choice.isGood(other)
    if (isReplaced || (this.#decoder() !== undefined && choice.isAway(candidate))) {
      releaseSlot()
      this.#next(other)
      return
    }
    this.#ask(candidate, releaseSlot)
    this.#policy.watch(this)
  }

  /** Accepts verified bytes from one read. Of two racing reads, the first to complete the unit continues alone. */
  take(read: ReplicaRead | StripeRead, bytes: Uint8Array): void {
    read.at += bytes.length
    const fresh = read.at - this.#at
    if (fresh <= 0) return
    this.#at = read.at
    this.#renewals = 0
    this.#wanted.give(fresh < bytes.length ? bytes.subarray(bytes.length - fresh) : bytes)
    if (this.#at < this.#wanted.to && this.#at - this.#unitAt < unitBytes) return
    if (this.#replicas.length > (this.#decoding === undefined ? 1 : 0)) this.#settleRace(read)
    const nowMs = this.#policy.nowMs()
    if (read instanceof ReplicaRead) {
      this.#policy.observe(this, nowMs - this.#unitMs)
      read.unitMs = nowMs
    }
    this.#unitMs = nowMs
    this.#movedMs = nowMs
    this.#unitAt = this.#at
    if (this.#at < this.#wanted.to) this.#policy.watch(this)
  }

  #settleRace(winner: ReplicaRead | StripeRead): void {
    this.#policy.budget.settled(winner === this.#hedge)
    this.#hedge = undefined
    const others = this.#replicas.filter((replica) => replica !== winner)
    this.#replicas = winner instanceof ReplicaRead ? [winner] : []
    if (winner !== this.#decoding) this.#stopDecoding()
    for (const replica of others) {
      replica.leave()
      // The slower replica may still be needed.
      this.#tried = this.#tried.filter((disk) => disk !== replica.target.disk)
    }
  }

  done(): void {
    this.#end(undefined)
  }

  failed(replica: ReplicaRead, error: StoreError): void {
    if (this.#over) return
    if (this.#at >= this.#wanted.to) return this.#end(undefined)
    const { target } = replica
    if (this.#wanted.chunk.capabilities !== undefined && needsRenewal(error, this.#renewals)) {
      this.#renew(replica).catch((cause: unknown) => this.#end(asStoreError(cause, 'read a chunk')))
      return
    }
    // The caller of `readMember` must learn that the member may come back.
    if (this.#wanted.member === undefined || !this.#mayRecover || isTransient(error)) this.#last = error
    if (isUntrusted(error)) this.#distrust = error
    const { reasons, reported } = this.#failureLog()
    reasons.set(replicaName(target, this.#where.candidates), error.message)
    if (isTransient(error)) this.#mayRecover = true
    if (error.code === 'OVERLOADED') this.#policy.budget.overloaded(this.#policy.nowMs())
    report(this.#deps, this.#wanted.chunk, replica, error, reported)
    this.#replicas = this.#replicas.filter((one) => one !== replica)
    if (this.#replicas.length === 0 && this.#decoding === undefined) this.#next(this.#pickNext())
  }

  /** Stops reading, renews the capability that `refused` was sent with, and continues at the same offset. */
  async #renew(refused: ReplicaRead): Promise<void> {
    const { clock } = this.#deps.env
    const { chunk, signal } = this.#wanted
    const stopped = this.#replicas
    this.#replicas = []
    this.#hedge = undefined
    this.#stopDecoding()
    this.#policy.forget(this)
    for (const replica of stopped) replica.leave()
    this.#tried = this.#tried.filter((disk) => !stopped.some(({ target }) => target.disk === disk))
    await sleep(clock, renewalDelayMs(this.#renewals++), signal)
    this.#where = await renewLocations(chunk, refused.serial, signal)
    if (this.#over) return
    this.#unitMs = clock.monotonicMs()
    this.#next(this.#pickNext())
  }

  /** Called when the next unit is overdue, and periodically until it arrives. */
  late(): void {
    if (this.#replicas.length === 0) return this.#lookupLate()
    this.#policy.watchOn(this)
    const nowMs = this.#policy.nowMs()
    const waiting = this.#replicas
    const hedges = this.#deps.streams.pacedReads === undefined
    for (const replica of waiting) {
      if (hedges) this.#policy.choice.late(replica.target, replica.askedMs)
      const timeoutMs = replica.timeoutMs(nowMs, this.#timeoutMs + allowanceMs(this.#deps.env.clock))
      if (nowMs - replica.unitMs >= timeoutMs) this.#leave(replica, timeoutMs)
    }
    const [replica] = this.#replicas
    if (replica === undefined || !waiting.includes(replica) || this.#replicas.length > 1) return
    if (hedges && this.#decoding === undefined) this.#startHedge(replica.target, nowMs - replica.unitMs)
  }

  #startHedge(slow: Target, lateMs: number): void {
    const other = this.#policy.choice.pickHedge(this.#where.candidates, this.#tried, slow)
    if (other !== undefined && this.#policy.choice.isGood(other)) {
      // Hedges are rare and have reserved capacity, so they take no slot.
      if (this.#policy.mayHedge(slow, lateMs, other)) this.#hedge = this.#ask(other, () => undefined)
      return
    }
    const decoder = this.#decoder()
    if (decoder === undefined) this.#wanted.member?.late(slow, lateMs)
    else if (this.#policy.mayDecode(slow, lateMs, decodeHedges)) this.#hedge = this.#decode(decoder)
  }

  /** A replica that seemed to be away may be back while meta is not. */
  #lookupLate(): void {
    if (this.#decoding?.isLocated !== false) return
    this.#policy.watchOn(this)
    const other = this.#policy.nowMs() - this.#unitMs >= lookupMs ? this.#pickNext() : undefined
    if (other !== undefined) this.#hedge = this.#ask(other, () => undefined)
  }

  #leave(replica: ReplicaRead, waitedMs: number): void {
    this.#timeoutMs = Math.min(timeoutMaxMs, 2 * this.#timeoutMs)
    if (this.#deps.streams.pacedReads !== undefined) this.#policy.choice.failed(replica.target)
    replica.leave()
    const text = `storage node ${replica.target.node} made no progress for ${waitedMs} ms: another replica is used`
    this.failed(replica, new StoreError('TIMEOUT', text))
  }

  /** After all replicas failed: backs off, fetches fresh locations and starts the next round. */
  async #again(): Promise<void> {
    const { env, retryMs } = this.#deps
    const { chunk, signal, member } = this.#wanted
    if (member !== undefined) throw this.#distrust ?? this.#last ?? new StoreError('NOT_FOUND', 'no replica is known')
    const elapsedMs = env.clock.monotonicMs() - this.#movedMs
    // The replica on such a node may be intact, so the data is not lost.
    if (this.#distrust !== undefined && (!this.#mayRecover || elapsedMs >= retryMs)) throw this.#distrust
    if ((!this.#mayRecover && this.#round >= 2) || elapsedMs >= retryMs) {
      throw this.#shortage ?? lostError(chunk, this.#where, this.#mayRecover, this.#last, this.#failureLog().reasons)
    }
    this.#wanted.onSuspended?.()
    await sleep(env.clock, this.#policy.retries.delayMs(this.#round + 2, this.#last?.details.retryAfterMs), signal)
    this.#where = await fetchLocations(this.#deps, chunk, signal)
    if (this.#over) return
    if (this.#hasTriedStripe) this.#deps.stripes?.forget(chunk)
    this.#hasTriedStripe = false
    this.#shortage = undefined
    this.#round++
    this.#mayRecover = false
    this.#distrust = undefined
    this.#tried = []
    this.#unitMs = env.clock.monotonicMs()
    this.#next(this.#pickNext())
  }

  #failureLog(): Failures {
    this.#failures ??= { reasons: new Map(), reported: new Set() }
    return this.#failures
  }

  #abortError(): StoreError {
    const { reasons } = this.#failureLog()
    for (const { target } of this.#replicas) {
      const name = replicaName(target, this.#where.candidates)
      if (!reasons.has(name)) reasons.set(name, 'no answer yet')
    }
    if (this.#decoding !== undefined) reasons.set('its stripe', 'not decoded yet')
    if (this.#shortage !== undefined) reasons.set('its stripe', this.#shortage.message)
    return abortError(this.#wanted.chunk, reasons, this.#wanted.signal)
  }

  #end(error: StoreError | undefined): void {
    if (this.#over) return
    this.#over = true
    this.#stopListening()
    this.#policy.forget(this)
    this.#stopDecoding()
    for (const replica of this.#replicas) replica.leave()
    this.#replicas = []
    if (error === undefined) this.#resolve()
    else this.#reject(error)
  }
}
