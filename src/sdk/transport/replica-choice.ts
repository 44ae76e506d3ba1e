/**
 * Chooses the replica to read, from this client's observations and the node health that meta reports.
 *
 * A disk's load is its recent latency per unit of work times this client's outstanding work there. The less loaded of
 * two random replicas wins (power of two choices), because always picking the best would send all clients to one disk.
 * Latencies decay, so a slow disk is eventually retried. The client's own zone is preferred until it is `farFactor`
 * times as loaded. Small reads that start together go to one disk if possible, which batches them and saves a sixth of
 * the cost.
 *
 * A volume reads a chunk in many small ranges. They go to one preferred replica, so that only one node reads the chunk
 * from its disk and caches it.
 *
 * A disk that fails or goes silent is marked unavailable and tried last. One background probe at a time
 * detects its return. Invariant: the state is a few numbers per disk ever read.
 */

import { hostOf } from '../../model/address.ts'
import type { Env } from '../../ports/env.ts'
import type { Target } from './target.ts'

export interface Candidate {
  readonly target: Target
  readonly state: string
}

/** Weight of the newest sample in a disk's moving average. */
const newest = 0.2
/** Half-life of a disk's deviation from the average latency. */
const fadeMs = 5_000
const farFactor = 2
/** A disk of this machine gets all reads until a unit of work takes this long. The other disks then add their bandwidth. */
const localCostMsMax = 5
/** Loads within this ratio count as equal. Otherwise a marginally faster disk would get every read. */
const loadMargin = 1.25
/** Reads within `togetherMs` of each other share a disk, unless it has `togetherMax` more units queued than another. */
const togetherMs = 0.2
const togetherMax = 12
/** A preferred replica is passed over if it is this many times as slow as another, or has this many more units queued. */
const preferredCostFactor = 4
const preferredBacklogMax = 48
/** A read counts as one unit of work, plus one per this many bytes. */
const weightBytes = 256 * 1024
/** A disk counts as away after this much silence. A shorter one is common under load. */
const awayMs = 250
const probeMinMs = 100
const probeMaxMs = 5_000

interface DiskStats {
  /** Milliseconds for a unit of work. */
  costMs: number
  costAtMs: number
  /** Outstanding units of work. */
  waiting: number
  heardMs: number
  unavailable: boolean
  /** When it last became unavailable. */
  unavailableMs: number
  /** A probe is in flight. */
  probing: boolean
  probeAtMs: number
  failures: number
}

/** Units of work of a read. */
export function weightOf(bytes: number): number {
  return 1 + bytes / weightBytes
}

/** Lower is better. */
function rankOf({ target, state }: Candidate, away: boolean): number {
  // A replica pending deletion is kept if it turns out to be the last one.
  if (state === 'deleting') return 6
  // The node serves its intact blocks and rechecks it on request, since the read error may have been transient.
  if (state === 'corrupt') return 5
  if (state !== 'current') return state === 'stale' || state === 'copying' ? 3 : 4
  if (away) return 2.5
  return target.health === 'up' ? 0 : target.health === 'suspected' ? 1 : 2
}

/** Rendezvous hashing: all clients prefer the same disk, and the loss of another replica does not change it. */
function scoreOf(chunk: number, { target }: Candidate): number {
  const mixed = Math.imul(chunk ^ Math.imul(target.disk, 0x9e3779b1), 0x85ebca6b)
  return Math.imul(mixed ^ (mixed >>> 15), 0xc2b2ae35)
}

export class ReplicaChoice {
  readonly #env: Pick<Env, 'clock' | 'entropy' | 'localDisks'>
  readonly #zone: string
  readonly #disks = new Map<number, DiskStats>()
  /** Average latency per unit of work across all disks. */
  #usualMs = 1
  #unavailableCount = 0
  #heardMs = Number.NEGATIVE_INFINITY
  /** Where the last read went, and when. */
  #last = { disk: -1, atMs: Number.NEGATIVE_INFINITY }

  /** `zone`: the client's zone; empty when unknown. */
  constructor(env: Pick<Env, 'clock' | 'entropy' | 'localDisks'>, zone = '') {
    this.#env = env
    this.#zone = zone
  }

  #seen(target: Target): DiskStats {
    const known = this.#disks.get(target.disk)
    if (known !== undefined) return known
    const seen: DiskStats = {
      costMs: this.#usualMs,
      costAtMs: this.#env.clock.monotonicMs(),
      waiting: 0,
      heardMs: Number.NEGATIVE_INFINITY,
      unavailable: false,
      unavailableMs: 0,
      probing: false,
      probeAtMs: 0,
      failures: 0,
    }
    this.#disks.set(target.disk, seen)
    return seen
  }

  /** True for a replica outside the client's zone, if that is known. */
  isFar(target: Target): boolean {
    return this.#zone !== '' && target.zone !== this.#zone
  }

  /** The disk's latency per unit of work, decayed towards the average. */
  #cost({ costMs, costAtMs }: DiskStats, nowMs: number): number {
    return this.#usualMs + (costMs - this.#usualMs) * 2 ** ((costAtMs - nowMs) / fadeMs)
  }

  #load(target: Target, nowMs: number): number {
    const seen = this.#seen(target)
    return this.#cost(seen, nowMs) * (seen.waiting + 1) * (this.isFar(target) ? farFactor : 1)
  }

  /**
   * The next replica to read, excluding the disks in `tried`; undefined when none is left. With the id of the `chunk`,
   * its preferred replica comes first.
   */
  pick(candidates: readonly Candidate[], tried: readonly number[], chunk?: number): Candidate | undefined {
    let lowest = Number.POSITIVE_INFINITY
    let best: Candidate[] = []
    for (const candidate of candidates) {
      const { disk } = candidate.target
      const rank = rankOf(candidate, this.#unavailableCount > 0 && this.isUnavailable(candidate.target))
      if (rank > lowest || tried.includes(disk)) continue
      if (rank < lowest) best = []
      lowest = rank
      best.push(candidate)
    }
    const nowMs = this.#env.clock.monotonicMs()
    best = this.#preferLocal(best, nowMs)
    if (best.length < 2) return best[0]
    const near = this.#zone === '' ? best : best.filter(({ target }) => !this.isFar(target))
    const firsts = near.length > 0 ? near : best
    const preferred = chunk === undefined ? undefined : this.#preferred(best, firsts, chunk, nowMs)
    const chosen = preferred ?? this.#withLast(firsts, nowMs) ?? this.#lessLoaded(best, firsts, nowMs)
    this.#last.disk = chosen.target.disk
    this.#last.atMs = nowMs
    return chosen
  }

  #preferred(best: Candidate[], firsts: Candidate[], chunk: number, nowMs: number): Candidate | undefined {
    const preferred = firsts.reduce((a, b) => (scoreOf(chunk, b) > scoreOf(chunk, a) ? b : a))
    const seen = this.#seen(preferred.target)
    const costMs = this.#cost(seen, nowMs)
    for (const { target } of best) {
      const other = this.#seen(target)
      if (seen.waiting > other.waiting + preferredBacklogMax) return undefined
      if (costMs > preferredCostFactor * this.#cost(other, nowMs)) return undefined
    }
    return preferred
  }

  #preferLocal(candidates: Candidate[], nowMs: number): Candidate[] {
    const { localDisks } = this.#env
    if (localDisks === undefined) return candidates
    const local = candidates.filter(
      ({ target }) => localDisks.has(target.node) && this.#cost(this.#seen(target), nowMs) <= localCostMsMax,
    )
    return local.length > 0 ? local : candidates
  }

  /** Like `pick`, but prefers another host than that of `slow`, or else another node: their disks often hang together. */
  pickHedge(candidates: readonly Candidate[], tried: readonly number[], slow: Target): Candidate | undefined {
    const otherNodes = candidates.filter((one) => one.target.node !== slow.node && this.isGood(one))
    const otherHosts = otherNodes.filter(
      ({ target }) => hostOf(target.addresses[0] ?? '') !== hostOf(slow.addresses[0] ?? ''),
    )
    return this.pick(otherHosts, tried) ?? this.pick(otherNodes, tried) ?? this.pick(candidates, tried)
  }

  /** Reuses the previous read's disk if that read just started and the disk is neither slow nor backlogged. */
  #withLast(candidates: readonly Candidate[], nowMs: number): Candidate | undefined {
    if (nowMs - this.#last.atMs > togetherMs) return undefined
    const last = candidates.find(({ target }) => target.disk === this.#last.disk)
    if (last === undefined) return undefined
    const seen = this.#seen(last.target)
    if (this.#cost(seen, nowMs) > loadMargin * this.#usualMs) return undefined
    const mayTake = ({ target }: Candidate): boolean => seen.waiting <= this.#seen(target).waiting + togetherMax
    return candidates.every(mayTake) ? last : undefined
  }

  #lessLoaded(best: readonly Candidate[], firsts: readonly Candidate[], nowMs: number): Candidate {
    // One random draw selects both candidates.
    const left = best.length - 1
    const draw = Math.floor(this.#env.entropy.unit() * firsts.length * left)
    const one = firsts[Math.floor(draw / left)] as Candidate
    const other = best.filter((candidate) => candidate !== one)[draw % left] as Candidate
    return loadMargin * this.#load(other.target, nowMs) < this.#load(one.target, nowMs) ? other : one
  }

  /** Records a sent read of `weight` units. `over` must follow. */
  asked(target: Target, weight: number): void {
    this.#seen(target).waiting += weight
  }

  /** Records the end of a read. With `late`, it was abandoned and `tookMs` is a lower bound. */
  over(target: Target, weight: number, tookMs: number | undefined, late = false): void {
    const seen = this.#seen(target)
    seen.waiting = Math.max(0, seen.waiting - weight)
    if (tookMs === undefined) return
    const nowMs = this.#env.clock.monotonicMs()
    const costMs = tookMs / weight
    const beforeMs = this.#cost(seen, nowMs)
    if (late && costMs <= beforeMs) return
    seen.costMs = beforeMs + (costMs - beforeMs) * newest
    seen.costAtMs = nowMs
    if (!late) this.#usualMs += (costMs - this.#usualMs) * (newest / 4)
  }

  /** Records a response from the disk. */
  heard(target: Target, nowMs: number): void {
    const seen = this.#seen(target)
    seen.heardMs = nowMs
    this.#heardMs = nowMs
    if (!seen.unavailable) return
    seen.unavailable = false
    seen.failures = 0
    this.#unavailableCount--
  }

  isUnavailable(target: Target): boolean {
    return this.#disks.get(target.disk)?.unavailable === true
  }

  #markUnavailable(seen: DiskStats): void {
    if (seen.unavailable) return
    seen.unavailable = true
    seen.unavailableMs = this.#env.clock.monotonicMs()
    this.#unavailableCount++
  }

  /** True for a replica that is expected to answer at once. */
  isGood(candidate: Candidate): boolean {
    return rankOf(candidate, this.isUnavailable(candidate.target)) < 2
  }

  /** True for a replica that is so unlikely to answer that decoding from k other chunks is the better start. */
  isAway(candidate: Candidate): boolean {
    if (rankOf(candidate, false) >= 2) return true
    const seen = this.#disks.get(candidate.target.disk)
    if (seen?.unavailable !== true) return false
    return seen.failures > 0 || this.#env.clock.monotonicMs() - seen.unavailableMs >= awayMs
  }

  /** Marks the disk of a slow read unavailable if it has sent nothing since `askedMs`. */
  late(target: Target, askedMs: number): void {
    const seen = this.#seen(target)
    if (seen.heardMs < askedMs) this.#markUnavailable(seen)
  }

  /** True when only this disk is silent, not the whole cluster or the client's network. */
  isAlone(target: Target, withinMs: number): boolean {
    return this.isUnavailable(target) && this.#env.clock.monotonicMs() - this.#heardMs < withinMs
  }

  /** Records a failure of the disk or its node. */
  failed(target: Target): void {
    const seen = this.#seen(target)
    this.#markUnavailable(seen)
    seen.probeAtMs = this.#env.clock.monotonicMs() + Math.min(probeMaxMs, probeMinMs * 2 ** seen.failures)
    seen.failures = Math.min(seen.failures + 1, 16)
  }

  /** Claims the probe of an unavailable disk. False while one is in flight or it is too early. */
  mayProbe(target: Target): boolean {
    const seen = this.#seen(target)
    if (!seen.unavailable || seen.probing || this.#env.clock.monotonicMs() < seen.probeAtMs) return false
    seen.probing = true
    return true
  }

  probed(target: Target): void {
    this.#seen(target).probing = false
  }

  /** Claims the probe of an unavailable replica, if one is due. */
  toProbe(candidates: readonly Candidate[]): Target | undefined {
    if (this.#unavailableCount === 0) return undefined
    return candidates.find(({ target, state }) => state === 'current' && this.mayProbe(target))?.target
  }
}
