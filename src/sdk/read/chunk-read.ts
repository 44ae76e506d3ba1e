/**
 * Reads a range of one chunk, with replica selection, hedging and failover.
 *
 * If a replica returns wrong bytes, fails or goes silent, the next one continues at the same offset and meta is
 * notified. If a replica is slow to deliver the next unit (512 KiB), a second one is asked too, and the first to
 * complete the unit continues alone. When all replicas have failed, the read fetches fresh locations from meta and
 * retries while a replica may still come back. Reads beyond a node's concurrency limit are queued.
 *
 * If a node asks for a new capability, the read renews it and continues. That is no failure of the replica.
 *
 * Invariants: each byte is delivered once, in order and verified. At most two replicas are read at once, and none after
 * the read ends.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import type { Release } from '../../base/async/semaphore.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { BlockCheck } from '../transport/block-check.ts'
import { isUntrusted, needsRenewal, renewalDelayMs } from '../transport/capabilities.ts'
import type { ChunkStreams, GetReceiver } from '../transport/chunk-streams.ts'
import type { MetaCaller } from '../meta/calls.ts'
import {
  abortError,
  isDiskFailure,
  type LocatedChunk,
  lostError,
  isTransient,
  report,
  type ChunkLocations,
  fetchLocations,
  renewLocations,
} from './read-failures.ts'
import type { WatchedRead, ReadPolicy } from '../transport/read-policy.ts'
import { type Candidate, weightOf } from '../transport/replica-choice.ts'
import { abortReason, sleep } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import { noTrace, type Trace } from '../call/trace.ts'

/** A replica without progress for this long is abandoned. The timeout doubles each time, in case the link is slow. */
const timeoutMinMs = 2_000
const timeoutMaxMs = 16_000
/**
 * The timeout while the stream delivers at least `slowLineBytesPerMs`. The link is then the bottleneck, and failing
 * over would only fill it with unwanted bytes. If the stream has delivered `othersMax` times the awaited bytes to other
 * reads, the link is fast enough and the disk is slow.
 */
const slowLineMs = 32_000
const slowLineBytesPerMs = 16
const othersMax = 16
const linkCheckMs = 1_000
/** The unit of progress. Fewer bytes do not reset the timeout, unless they end the read. */
const unitBytes = limits.frameBytes

export interface ReadDeps {
  readonly env: Env
  readonly meta: MetaCaller
  readonly streams: ChunkStreams
  readonly trace?: Trace
  /** How long a read waits for replicas that may come back. */
  readonly retryMs: number
}

interface Failures {
  /** The latest failure of each node. */
  readonly reasons: Map<string, string>
  /** Failures already reported to meta. */
  readonly reported: Set<string>
}

/** The range to read and its consumer. */
interface Wanted {
  readonly chunk: LocatedChunk
  readonly from: number
  readonly to: number
  readonly give: (bytes: Uint8Array) => void
  readonly signal: AbortSignal
}

/** Reads bytes [from, to) of `chunk` into `give`. Rejects with DATA_LOST, CHANGED, UNAVAILABLE or the signal's reason. */
export function readChunk(
  deps: ReadDeps,
  chunk: LocatedChunk,
  from: number,
  to: number,
  give: (bytes: Uint8Array) => void,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return Promise.reject(abortReason(signal))
  return new Promise((resolve, reject) => {
    new ChunkRead(deps, { chunk, from, to, give, signal }, resolve, reject).start()
  })
}

/** A read from one replica. */
class ReplicaRead implements GetReceiver {
  readonly #read: ChunkRead
  readonly #deps: ReadDeps
  readonly #policy: ReadPolicy
  readonly #wanted: Wanted
  readonly #check: BlockCheck
  readonly #get: { cancel(): void; readonly streamBytes: number }
  readonly #weight: number
  /** Releases its read slot at the node. */
  readonly #releaseSlot: Release
  readonly target: Target
  readonly askedMs: number
  /** Of the capabilities that it was sent with. */
  readonly serial: number
  /** Offset in the chunk of its next byte. */
  at: number
  /** When the last complete unit arrived. */
  unitMs: number
  #over = false
  /** Bytes received on the stream at the last check and at the unit's first check, and whether the link was slow. */
  #line = { unitMs: -1, unitBytes: 0, atMs: 0, bytes: 0, isSlow: false }

  constructor(
    read: ChunkRead,
    deps: ReadDeps,
    { target, state }: Candidate,
    wanted: Wanted,
    at: number,
    releaseSlot: Release,
  ) {
    const { hasher, clock } = deps.env
    const sumInto: Sum = hasher.sumInto.bind(hasher)
    this.#read = read
    this.#deps = deps
    this.#policy = deps.streams.readPolicy
    this.#wanted = wanted
    this.target = target
    this.#weight = weightOf(wanted.to - at)
    this.#releaseSlot = releaseSlot
    this.at = at
    this.askedMs = clock.monotonicMs()
    this.unitMs = this.askedMs
    this.#check = new BlockCheck(wanted.chunk, at, wanted.to, sumInto, (bytes) => read.take(this, bytes))
    this.#policy.choice.asked(target, this.#weight)
    const damaged = state === 'corrupt'
    const { id, capabilities } = wanted.chunk
    const capability = capabilities?.of(target.node)
    this.serial = capabilities?.serial ?? 0
    this.#get = deps.streams.get(
      target,
      { id, offset: at, length: wanted.to - at, trace: deps.trace ?? noTrace, damaged, capability },
      this,
    )
  }

  begin(begin: holdfast.v1.GetBegin): void {
    this.#policy.choice.heard(this.target, this.#policy.nowMs())
    this.#check.begin(begin)
  }

  piece(bytes: Uint8Array): boolean {
    const nowMs = this.#policy.nowMs()
    this.#policy.choice.heard(this.target, nowMs)
    if (!this.#check.frame(bytes)) return false
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, nowMs - this.askedMs)
    this.#read.done()
    return true
  }

  failed(error: StoreError): void {
    if (this.#over) return
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, undefined)
    if (isDiskFailure(error)) this.#policy.choice.failed(this.target)
    this.#read.failed(this, error)
  }

  /** The current timeout for a unit. Call it repeatedly while the read is slow, because it samples the link. */
  timeoutMs(nowMs: number, silentMs: number): number {
    const before = this.#line
    const passedMs = nowMs - before.atMs
    if (before.unitMs !== this.unitMs) {
      const { streamBytes: bytes } = this.#get
      this.#line = { unitMs: this.unitMs, unitBytes: bytes, atMs: nowMs, bytes, isSlow: false }
    } else if (passedMs >= linkCheckMs) {
      const { streamBytes: bytes } = this.#get
      const waitsFor = Math.min(unitBytes, this.#wanted.to - this.at)
      const isSlow =
        bytes - before.bytes >= slowLineBytesPerMs * passedMs && bytes - before.unitBytes < othersMax * waitsFor
      this.#line = { ...before, atMs: nowMs, bytes, isSlow }
    }
    return this.#line.isSlow ? slowLineMs : silentMs
  }

  /** Cancels the read. */
  leave(): void {
    if (this.#over) return
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, this.#policy.nowMs() - this.askedMs, true)
    this.#get.cancel()
    if (this.#policy.choice.mayProbe(this.target)) probe(this.#deps, this.target, this.#wanted.chunk)
  }
}

/** Reads one byte from an unavailable disk to detect its return. Call only after `mayProbe` returned true. */
function probe(deps: ReadDeps, target: Target, { id, capabilities }: LocatedChunk): void {
  const { choice } = deps.streams.readPolicy
  const heard = (): void => {
    choice.probed(target)
    choice.heard(target, deps.env.clock.monotonicMs())
  }
  const get = deps.streams.get(
    target,
    { id, offset: 0, length: 1, trace: deps.trace ?? noTrace, capability: capabilities?.of(target.node) },
    {
      begin: () => {
        heard()
        get.cancel()
      },
      piece: () => true,
      failed: (error) => {
        if (!isDiskFailure(error)) return heard()
        choice.probed(target)
        choice.failed(target)
      },
    },
  )
}

class ChunkRead implements WatchedRead {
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
  #hedge: ReplicaRead | undefined
  #round = 1
  #mayRecover = false
  #last: StoreError | undefined
  /** The latest refusal in this round, if a node and the client did not accept each other. */
  #distrust: StoreError | undefined
  /** Renewals of the capabilities since the last progress. */
  #renewals = 0
  #timeoutMs = timeoutMinMs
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
    this.#resolve = resolve
    this.#reject = reject
    this.#where = wanted.chunk.source?.locationsOf(wanted.chunk) ?? wanted.chunk
    this.#at = wanted.from
    this.#unitAt = wanted.from
    this.#movedMs = deps.env.clock.monotonicMs()
    this.#unitMs = this.#movedMs
    this.#stopListening = onAbort(wanted.signal, () => this.#end(this.#abortError()))
  }

  start(): void {
    const { chunk, from, to } = this.#wanted
    chunk.source?.renewAhead()
    const away = this.#policy.choice.toProbe(this.#where.candidates)
    if (away !== undefined) probe(this.#deps, away, chunk)
    const first = this.#pickNext()
    if (first !== undefined) this.kind = this.#policy.kindOf(to - from, first.target)
    this.#policy.budget.earn()
    this.#next(first)
  }

  #pickNext(): Candidate | undefined {
    return this.#policy.choice.pick(this.#where.candidates, this.#tried)
  }

  #ask(candidate: Candidate, releaseSlot: Release): ReplicaRead {
    this.#tried.push(candidate.target.disk)
    const replica = new ReplicaRead(this, this.#deps, candidate, this.#wanted, this.#at, releaseSlot)
    this.#replicas.push(replica)
    return replica
  }

  /** Reads from `candidate` once its node has a free slot. Without a candidate, starts the next round. */
  #next(candidate: Candidate | undefined): void {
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
    if (other !== undefined && choice.isGood(other)) {
      releaseSlot()
      this.#next(other)
      return
    }
    this.#ask(candidate, releaseSlot)
    this.#policy.watch(this)
  }

  /** Accepts verified bytes from one replica. Of two racing reads, the first to complete the unit continues alone. */
  take(replica: ReplicaRead, bytes: Uint8Array): void {
    replica.at += bytes.length
    const fresh = replica.at - this.#at
    if (fresh <= 0) return
    this.#at = replica.at
    this.#renewals = 0
    this.#wanted.give(fresh < bytes.length ? bytes.subarray(bytes.length - fresh) : bytes)
    if (this.#at < this.#wanted.to && this.#at - this.#unitAt < unitBytes) return
    if (this.#replicas.length > 1) this.#settleRace(replica)
    const nowMs = this.#policy.nowMs()
    this.#policy.observe(this, nowMs - this.#unitMs)
    replica.unitMs = nowMs
    this.#unitMs = nowMs
    this.#movedMs = nowMs
    this.#unitAt = this.#at
    if (this.#at < this.#wanted.to) this.#policy.watch(this)
  }

  #settleRace(winner: ReplicaRead): void {
    this.#policy.budget.settled(winner === this.#hedge)
    this.#hedge = undefined
    const others = this.#replicas.filter((replica) => replica !== winner)
    this.#replicas = [winner]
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
    this.#last = error
    if (isUntrusted(error)) this.#distrust = error
    const { reasons, reported } = this.#failureLog()
    reasons.set(target.node, error.message)
    if (isTransient(error)) this.#mayRecover = true
    if (error.code === 'OVERLOADED') this.#policy.budget.overloaded(this.#policy.nowMs())
    report(this.#deps, this.#wanted.chunk.id, target, error, reported)
    this.#replicas = this.#replicas.filter((one) => one !== replica)
    if (this.#replicas.length === 0) this.#next(this.#pickNext())
  }

  /** Stops reading, renews the capability that `refused` was sent with, and continues at the same offset. */
  async #renew(refused: ReplicaRead): Promise<void> {
    const { clock } = this.#deps.env
    const { chunk, signal } = this.#wanted
    const stopped = this.#replicas
    this.#replicas = []
    this.#hedge = undefined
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
    if (this.#replicas.length === 0) return
    this.#policy.watchOn(this)
    const nowMs = this.#policy.nowMs()
    const waiting = this.#replicas
    for (const replica of waiting) {
      this.#policy.choice.late(replica.target, replica.askedMs)
      const timeoutMs = replica.timeoutMs(nowMs, this.#timeoutMs)
      if (nowMs - replica.unitMs >= timeoutMs) this.#leave(replica, timeoutMs)
    }
    const [replica] = this.#replicas
    if (replica === undefined || !waiting.includes(replica) || this.#replicas.length > 1) return
    const other = this.#pickNext()
    if (other === undefined || !this.#policy.mayHedge(replica.target, nowMs - replica.unitMs, other)) return
    // Hedges are rare and have reserved capacity, so they take no slot.
    this.#hedge = this.#ask(other, () => undefined)
  }

  #leave(replica: ReplicaRead, waitedMs: number): void {
    this.#timeoutMs = Math.min(timeoutMaxMs, 2 * this.#timeoutMs)
    replica.leave()
    const text = `storage node ${replica.target.node} made no progress for ${waitedMs} ms: another replica is used`
    this.failed(replica, new StoreError('TIMEOUT', text))
  }

  /** After all replicas failed: backs off, fetches fresh locations and starts the next round. */
  async #again(): Promise<void> {
    const { env, retryMs } = this.#deps
    const { chunk, signal } = this.#wanted
    const elapsedMs = env.clock.monotonicMs() - this.#movedMs
    // The replica on such a node may be intact, so the data is not lost.
    if (this.#distrust !== undefined && (!this.#mayRecover || elapsedMs >= retryMs)) throw this.#distrust
    if ((!this.#mayRecover && this.#round >= 2) || elapsedMs >= retryMs) {
      throw lostError(chunk, this.#where, this.#mayRecover, this.#last, this.#failureLog().reasons)
    }
    await sleep(env.clock, this.#policy.retries.delayMs(this.#round + 2, this.#last?.details.retryAfterMs), signal)
    this.#where = await fetchLocations(this.#deps, chunk, signal)
    if (this.#over) return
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
      if (!reasons.has(target.node)) reasons.set(target.node, 'no answer yet')
    }
    return abortError(this.#wanted.chunk, reasons, this.#wanted.signal)
  }

  #end(error: StoreError | undefined): void {
    if (this.#over) return
    this.#over = true
    this.#stopListening()
    this.#policy.forget(this)
    for (const replica of this.#replicas) replica.leave()
    this.#replicas = []
    if (error === undefined) this.#resolve()
    else this.#reject(error)
  }
}
