/**
 * Reads a range of one chunk, with replica selection, hedging and failover.
 *
 * If a replica returns wrong bytes, fails or goes silent, the next one continues at the same offset and meta is
 * notified. If a replica is slow to deliver the next unit (512 KiB), a second one is asked too, and the first to
 * complete the unit continues alone. When all replicas have failed, the read fetches fresh locations from meta and
 * retries while a replica may still come back. Reads beyond a node's concurrency limit are queued.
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
import type { ChunkStreams, GetReceiver } from '../transport/chunk-streams.ts'
import type { MetaCaller } from '../meta/calls.ts'
import {
  gaveUp,
  isItsOwn,
  type LocatedChunk,
  lostError,
  mayComeBack,
  report,
  type Whereabouts,
  whereNow,
} from './read-failures.ts'
import type { LateRead, ReadPace } from '../transport/read-policy.ts'
import { type Candidate, weightOf } from '../transport/replica-choice.ts'
import { abortReason, sleep } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import { noTrace, type Trace } from '../call/trace.ts'

/** A replica without progress for this long is abandoned. The timeout doubles each time, in case the link is slow. */
const patienceMinMs = 2_000
const patienceMaxMs = 16_000
/**
 * The timeout while the stream delivers at least `slowLineBytesPerMs`. The link is then the bottleneck, and failing
 * over would only fill it with unwanted bytes. If the stream has delivered `othersMax` times the awaited bytes to other
 * reads, the link is fast enough and the disk is slow.
 */
const slowLineMs = 32_000
const slowLineBytesPerMs = 16
const othersMax = 16
const lineLookMs = 1_000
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

interface Trouble {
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
class Lane implements GetReceiver {
  readonly #read: ChunkRead
  readonly #deps: ReadDeps
  readonly #pace: ReadPace
  readonly #wanted: Wanted
  readonly #check: BlockCheck
  readonly #get: { cancel(): void; readonly lineBytes: number }
  readonly #weight: number
  /** Releases its read slot at the node. */
  readonly #leavePlace: Release
  readonly target: Target
  readonly askedMs: number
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
    leavePlace: Release,
  ) {
    const { hasher, clock } = deps.env
    const sumInto: Sum = hasher.sumInto.bind(hasher)
    this.#read = read
    this.#deps = deps
    this.#pace = deps.streams.pace
    this.#wanted = wanted
    this.target = target
    this.#weight = weightOf(wanted.to - at)
    this.#leavePlace = leavePlace
    this.at = at
    this.askedMs = clock.monotonicMs()
    this.unitMs = this.askedMs
    this.#check = new BlockCheck(wanted.chunk, at, wanted.to, sumInto, (bytes) => read.take(this, bytes))
    this.#pace.choice.asked(target, this.#weight)
    const damaged = state === 'corrupt'
    this.#get = deps.streams.get(
      target,
      { id: wanted.chunk.id, offset: at, length: wanted.to - at, trace: deps.trace ?? noTrace, damaged },
      this,
    )
  }

  begin(begin: holdfast.v1.GetBegin): void {
    this.#pace.choice.heard(this.target, this.#pace.nowMs())
    this.#check.begin(begin)
  }

  piece(bytes: Uint8Array): boolean {
    const nowMs = this.#pace.nowMs()
    this.#pace.choice.heard(this.target, nowMs)
    if (!this.#check.frame(bytes)) return false
    this.#over = true
    this.#leavePlace()
    this.#pace.choice.over(this.target, this.#weight, nowMs - this.askedMs)
    this.#read.done()
    return true
  }

  failed(error: StoreError): void {
    if (this.#over) return
    this.#over = true
    this.#leavePlace()
    this.#pace.choice.over(this.target, this.#weight, undefined)
    if (isItsOwn(error)) this.#pace.choice.failed(this.target)
    this.#read.failed(this, error)
  }

  /** The current timeout for a unit. Call it repeatedly while the read is slow, because it samples the link. */
  patienceMs(nowMs: number, silentMs: number): number {
    const before = this.#line
    const passedMs = nowMs - before.atMs
    if (before.unitMs !== this.unitMs) {
      const { lineBytes: bytes } = this.#get
      this.#line = { unitMs: this.unitMs, unitBytes: bytes, atMs: nowMs, bytes, isSlow: false }
    } else if (passedMs >= lineLookMs) {
      const { lineBytes: bytes } = this.#get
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
    this.#leavePlace()
    this.#pace.choice.over(this.target, this.#weight, this.#pace.nowMs() - this.askedMs, true)
    this.#get.cancel()
    if (this.#pace.choice.mayProbe(this.target)) probe(this.#deps, this.target, this.#wanted.chunk.id)
  }
}

/** Reads one byte from an unavailable disk to detect its return. Call only after `mayProbe` returned true. */
function probe(deps: ReadDeps, target: Target, id: number): void {
  const { choice } = deps.streams.pace
  const heard = (): void => {
    choice.probed(target)
    choice.heard(target, deps.env.clock.monotonicMs())
  }
  const get = deps.streams.get(
    target,
    { id, offset: 0, length: 1, trace: deps.trace ?? noTrace },
    {
      begin: () => {
        heard()
        get.cancel()
      },
      piece: () => true,
      failed: (error) => {
        if (!isItsOwn(error)) return heard()
        choice.probed(target)
        choice.failed(target)
      },
    },
  )
}

class ChunkRead implements LateRead {
  readonly #deps: ReadDeps
  readonly #pace: ReadPace
  readonly #wanted: Wanted
  readonly #resolve: () => void
  readonly #reject: (error: StoreError) => void
  readonly #stopListening: () => void
  /** Created on the first failure, because most reads have none. */
  #trouble: Trouble | undefined
  #where: Whereabouts
  #tried: number[] = []
  #lanes: Lane[] = []
  /** The hedged read, started because another one was slow. */
  #hedge: Lane | undefined
  #round = 1
  #hope = false
  #last: StoreError | undefined
  #patienceMs = patienceMinMs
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
    this.#pace = deps.streams.pace
    this.#wanted = wanted
    this.#resolve = resolve
    this.#reject = reject
    this.#where = wanted.chunk
    this.#at = wanted.from
    this.#unitAt = wanted.from
    this.#movedMs = deps.env.clock.monotonicMs()
    this.#unitMs = this.#movedMs
    this.#stopListening = onAbort(wanted.signal, () => this.#end(this.#gaveUp()))
  }

  start(): void {
    const { chunk, from, to } = this.#wanted
    const away = this.#pace.choice.toProbe(this.#where.candidates)
    if (away !== undefined) probe(this.#deps, away, chunk.id)
    const first = this.#pickNext()
    if (first !== undefined) this.kind = this.#pace.kindOf(to - from, first.target)
    this.#pace.budget.earn()
    this.#next(first)
  }

  #pickNext(): Candidate | undefined {
    return this.#pace.choice.pick(this.#where.candidates, this.#tried)
  }

  #ask(candidate: Candidate, leavePlace: Release): Lane {
    this.#tried.push(candidate.target.disk)
    const lane = new Lane(this, this.#deps, candidate, this.#wanted, this.#at, leavePlace)
    this.#lanes.push(lane)
    return lane
  }

  /** Reads from `candidate` once its node has a free slot. Without a candidate, starts the next round. */
  #next(candidate: Candidate | undefined): void {
    const leavePlace = candidate && this.#pace.placesAt(candidate.target).tryAcquire()
    if (candidate !== undefined && leavePlace !== undefined) {
      this.#ask(candidate, leavePlace)
      this.#pace.watch(this)
      return
    }
    const going = candidate === undefined ? this.#again() : this.#queue(candidate)
    going.catch((error: unknown) => this.#end(asStoreError(error, 'read a chunk')))
  }

  /** Waits for a read slot at the node. The wait does not count as replica latency. */
  async #queue(candidate: Candidate): Promise<void> {
    const { choice } = this.#pace
    const { target } = candidate
    const sinceMs = this.#pace.nowMs()
    const weight = weightOf(this.#wanted.to - this.#at)
    choice.asked(target, weight)
    const waiting = this.#pace.placesAt(target).acquire(1, this.#wanted.signal)
    const leavePlace = await waiting.finally(() => choice.over(target, weight, undefined))
    if (this.#over) return leavePlace()
    const waitedMs = this.#pace.nowMs() - sinceMs
    this.#unitMs += waitedMs
    this.#movedMs += waitedMs
    // The disk may have fallen silent meanwhile.
    const other = choice.isAway(target) ? this.#pickNext() : undefined
    if (other !== undefined && choice.isGood(other)) {
      leavePlace()
      this.#next(other)
      return
    }
    this.#ask(candidate, leavePlace)
    this.#pace.watch(this)
  }

  /** Accepts verified bytes from one replica. Of two racing reads, the first to complete the unit continues alone. */
  take(lane: Lane, bytes: Uint8Array): void {
    lane.at += bytes.length
    const fresh = lane.at - this.#at
    if (fresh <= 0) return
    this.#at = lane.at
    this.#wanted.give(fresh < bytes.length ? bytes.subarray(bytes.length - fresh) : bytes)
    if (this.#at < this.#wanted.to && this.#at - this.#unitAt < unitBytes) return
    if (this.#lanes.length > 1) this.#settleRace(lane)
    const nowMs = this.#pace.nowMs()
    this.#pace.observe(this, nowMs - this.#unitMs)
    lane.unitMs = nowMs
    this.#unitMs = nowMs
    this.#movedMs = nowMs
    this.#unitAt = this.#at
    if (this.#at < this.#wanted.to) this.#pace.watch(this)
  }

  #settleRace(winner: Lane): void {
    this.#pace.budget.settled(winner === this.#hedge)
    this.#hedge = undefined
    const others = this.#lanes.filter((lane) => lane !== winner)
    this.#lanes = [winner]
    for (const lane of others) {
      lane.leave()
      // The slower replica may still be needed.
      this.#tried = this.#tried.filter((disk) => disk !== lane.target.disk)
    }
  }

  done(): void {
    this.#end(undefined)
  }

  failed(lane: Lane, error: StoreError): void {
    if (this.#over) return
    if (this.#at >= this.#wanted.to) return this.#end(undefined)
    const { target } = lane
    this.#last = error
    const { reasons, reported } = this.#troubles()
    reasons.set(target.node, error.message)
    if (mayComeBack(error)) this.#hope = true
    if (error.code === 'OVERLOADED') this.#pace.budget.overloaded(this.#pace.nowMs())
    report(this.#deps, this.#wanted.chunk.id, target, error, reported)
    this.#lanes = this.#lanes.filter((one) => one !== lane)
    if (this.#lanes.length === 0) this.#next(this.#pickNext())
  }

  /** Called when the next unit is overdue, and periodically until it arrives. */
  late(): void {
    if (this.#lanes.length === 0) return
    this.#pace.watchOn(this)
    const nowMs = this.#pace.nowMs()
    const waiting = this.#lanes
    for (const lane of waiting) {
      this.#pace.choice.late(lane.target, lane.askedMs)
      const patienceMs = lane.patienceMs(nowMs, this.#patienceMs)
      if (nowMs - lane.unitMs >= patienceMs) this.#leave(lane, patienceMs)
    }
    const [lane] = this.#lanes
    if (lane === undefined || !waiting.includes(lane) || this.#lanes.length > 1) return
    const other = this.#pickNext()
    if (other === undefined || !this.#pace.mayHedge(lane.target, nowMs - lane.unitMs, other)) return
    // Hedges are rare and have reserved capacity, so they take no slot.
    this.#hedge = this.#ask(other, () => undefined)
  }

  #leave(lane: Lane, waitedMs: number): void {
    this.#patienceMs = Math.min(patienceMaxMs, 2 * this.#patienceMs)
    lane.leave()
    const text = `storage node ${lane.target.node} made no progress for ${waitedMs} ms: another replica is used`
    this.failed(lane, new StoreError('TIMEOUT', text))
  }

  /** After all replicas failed: backs off, fetches fresh locations and starts the next round. */
  async #again(): Promise<void> {
    const { env, retryMs } = this.#deps
    const { chunk, signal } = this.#wanted
    const elapsedMs = env.clock.monotonicMs() - this.#movedMs
    if ((!this.#hope && this.#round >= 2) || elapsedMs >= retryMs) {
      throw lostError(chunk, this.#where, this.#hope, this.#last, this.#troubles().reasons)
    }
    await sleep(env.clock, this.#pace.retries.delayMs(this.#round + 2, this.#last?.details.retryAfterMs), signal)
    this.#where = await whereNow(this.#deps, chunk, signal)
    if (this.#over) return
    this.#round++
    this.#hope = false
    this.#tried = []
    this.#unitMs = env.clock.monotonicMs()
    this.#next(this.#pickNext())
  }

  #troubles(): Trouble {
    this.#trouble ??= { reasons: new Map(), reported: new Set() }
    return this.#trouble
  }

  #gaveUp(): StoreError {
    const { reasons } = this.#troubles()
    for (const { target } of this.#lanes) {
      if (!reasons.has(target.node)) reasons.set(target.node, 'no answer yet')
    }
    return gaveUp(this.#wanted.chunk, reasons, this.#wanted.signal)
  }

  #end(error: StoreError | undefined): void {
    if (this.#over) return
    this.#over = true
    this.#stopListening()
    this.#pace.forget(this)
    for (const lane of this.#lanes) lane.leave()
    this.#lanes = []
    if (error === undefined) this.#resolve()
    else this.#reject(error)
  }
}
