/**
 * Which replica a read asks, from what this client has seen of each disk and what meta says of its node.
 *
 * The load of a disk is its recent time for a unit of work times the work that this client has waiting there. Of two
 * replicas at random the less loaded one is asked (power of two choices): always taking the best would send every client
 * to the same disk at once. A time that was not renewed fades, so that a disk that was slow is tried again. Replicas in the
 * client's own zone are preferred until they are `farFactor` times as loaded. Small reads that begin together go to one disk where
 * they can: they leave in one write and are answered in one, which costs all sides a sixth less.
 *
 * A disk that fails reads, or goes silent while one waits, is away: it is asked after the others, and one read at a time
 * whose answer nobody waits for finds out when it is back.
 *
 * Invariant: what is kept is a few numbers for each disk that was ever read.
 */

import type { Env } from '../../ports/env.ts'
import type { Target } from './target.ts'

/** One place a chunk may be read from. */
export interface Candidate {
  readonly target: Target
  readonly state: string
}

/** Weight of the newest time in a disk's average. */
const newest = 0.2
/** A time loses half of its distance to what is usual in this time. */
const fadeMs = 5_000
const farFactor = 2
/** Loads closer than this are alike: without it the disk that is quicker by a hair would get every read. */
const clearly = 1.25
/** Reads begin together when no more time lies between one and the next; so many units more may wait at their disk than at others. */
const togetherMs = 0.2
const togetherMax = 12
/** Work is counted in reads, and a read of so many bytes counts twice. */
const weightBytes = 256 * 1024
const probeMinMs = 100
const probeMaxMs = 5_000

interface Seen {
  /** Milliseconds for a unit of work. */
  costMs: number
  costAtMs: number
  /** Units of work that wait for an answer. */
  waiting: number
  heardMs: number
  away: boolean
  /** A read is on its way that tells whether the disk is back. */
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
  // It is kept when it turns out to be the last one.
  if (state === 'deleting') return 6
  // Its node gives what is good of it, and looks at it again when somebody asks: what could not be read may be intact.
  if (state === 'corrupt') return 5
  if (state !== 'current') return state === 'stale' || state === 'copying' ? 3 : 4
  if (away) return 2.5
  return target.health === 'up' ? 0 : target.health === 'suspected' ? 1 : 2
}

export class ReplicaChoice {
  readonly #env: Pick<Env, 'clock' | 'entropy'>
  readonly #zone: string
  readonly #disks = new Map<number, Seen>()
  /** What a unit of work takes on any disk. */
  #usualMs = 1
  #awayCount = 0
  #heardMs = Number.NEGATIVE_INFINITY
  /** Where the last read went, and when. */
  #last = { disk: -1, atMs: Number.NEGATIVE_INFINITY }

  /** `zone`: where the client is; empty when that is unknown. */
  constructor(env: Pick<Env, 'clock' | 'entropy'>, zone = '') {
    this.#env = env
    this.#zone = zone
  }

  #seen(target: Target): Seen {
    const known = this.#disks.get(target.disk)
    if (known !== undefined) return known
    const seen: Seen = {
      costMs: this.#usualMs,
      costAtMs: this.#env.clock.monotonicMs(),
      waiting: 0,
      heardMs: Number.NEGATIVE_INFINITY,
      away: false,
      probing: false,
      probeAtMs: 0,
      failures: 0,
    }
    this.#disks.set(target.disk, seen)
    return seen
  }

  /** True for a replica outside the client's zone, where that is known. */
  isFar(target: Target): boolean {
    return this.#zone !== '' && target.zone !== this.#zone
  }

  /** The disk's time for a unit of work, as far as that is still worth something. */
  #cost({ costMs, costAtMs }: Seen, nowMs: number): number {
    return this.#usualMs + (costMs - this.#usualMs) * 2 ** ((costAtMs - nowMs) / fadeMs)
  }

  #load(target: Target, nowMs: number): number {
    const seen = this.#seen(target)
    return this.#cost(seen, nowMs) * (seen.waiting + 1) * (this.isFar(target) ? farFactor : 1)
  }

  /** The replica to ask next, none of those on disks in `tried`; undefined when there is none left. */
  pick(candidates: readonly Candidate[], tried: readonly number[]): Candidate | undefined {
    let lowest = Number.POSITIVE_INFINITY
    let best: Candidate[] = []
    for (const candidate of candidates) {
      const { disk } = candidate.target
      const rank = rankOf(candidate, this.#awayCount > 0 && this.isAway(candidate.target))
      if (rank > lowest || tried.includes(disk)) continue
      if (rank < lowest) best = []
      lowest = rank
      best.push(candidate)
    }
    if (best.length < 2) return best[0]
    const near = this.#zone === '' ? best : best.filter(({ target }) => !this.isFar(target))
    const firsts = near.length > 0 ? near : best
    const nowMs = this.#env.clock.monotonicMs()
    const chosen = this.#withLast(firsts, nowMs) ?? this.#lessLoaded(best, firsts, nowMs)
    this.#last.disk = chosen.target.disk
    this.#last.atMs = nowMs
    return chosen
  }

  /** The disk of the read before, if that began a moment ago and the disk is as quick as others and has no long queue. */
  #withLast(candidates: readonly Candidate[], nowMs: number): Candidate | undefined {
    if (nowMs - this.#last.atMs > togetherMs) return undefined
    const last = candidates.find(({ target }) => target.disk === this.#last.disk)
    if (last === undefined) return undefined
    const seen = this.#seen(last.target)
    if (this.#cost(seen, nowMs) > clearly * this.#usualMs) return undefined
    const mayTake = ({ target }: Candidate): boolean => seen.waiting <= this.#seen(target).waiting + togetherMax
    return candidates.every(mayTake) ? last : undefined
  }

  #lessLoaded(best: readonly Candidate[], firsts: readonly Candidate[], nowMs: number): Candidate {
    // One draw gives both: the first, and one of those that are left.
    const left = best.length - 1
    const draw = Math.floor(this.#env.entropy.unit() * firsts.length * left)
    const one = firsts[Math.floor(draw / left)] as Candidate
    const other = best.filter((candidate) => candidate !== one)[draw % left] as Candidate
    return clearly * this.#load(other.target, nowMs) < this.#load(one.target, nowMs) ? other : one
  }

  /** A read of so many units was sent; `over` follows. */
  asked(target: Target, weight: number): void {
    this.#seen(target).waiting += weight
  }

  /** The read is over. `tookMs`: how long it took, or has taken when it was given up for being late. */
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

  /** The disk said something. */
  heard(target: Target, nowMs: number): void {
    const seen = this.#seen(target)
    seen.heardMs = nowMs
    this.#heardMs = nowMs
    if (!seen.away) return
    seen.away = false
    seen.failures = 0
    this.#awayCount--
  }

  isAway(target: Target): boolean {
    return this.#disks.get(target.disk)?.away === true
  }

  #leave(seen: Seen): void {
    if (seen.away) return
    seen.away = true
    this.#awayCount++
  }

  /** True for a replica that is expected to answer at once. */
  isGood(candidate: Candidate): boolean {
    return rankOf(candidate, this.isAway(candidate.target)) < 2
  }

  /** A read that was asked at `askedMs` is late: the disk is away when it has said nothing to anyone since. */
  late(target: Target, askedMs: number): void {
    const seen = this.#seen(target)
    if (seen.heardMs < askedMs) this.#leave(seen)
  }

  /** True when it is this disk that is silent and not the whole cluster, or this client's line to it. */
  isAlone(target: Target, withinMs: number): boolean {
    return this.isAway(target) && this.#env.clock.monotonicMs() - this.#heardMs < withinMs
  }

  /** The disk failed a read for a reason that is its own. */
  failed(target: Target): void {
    const seen = this.#seen(target)
    this.#leave(seen)
    seen.probeAtMs = this.#env.clock.monotonicMs() + Math.min(probeMaxMs, probeMinMs * 2 ** seen.failures)
    seen.failures = Math.min(seen.failures + 1, 16)
  }

  /** Takes the right to find out whether the disk is back; false while somebody has it, or it is too early. */
  mayProbe(target: Target): boolean {
    const seen = this.#seen(target)
    if (!seen.away || seen.probing || this.#env.clock.monotonicMs() < seen.probeAtMs) return false
    seen.probing = true
    return true
  }

  probed(target: Target): void {
    this.#seen(target).probing = false
  }

  /** A replica that is away and that nobody is asking; undefined when all are there. */
  toProbe(candidates: readonly Candidate[]): Target | undefined {
    if (this.#awayCount === 0) return undefined
    return candidates.find(({ target, state }) => state === 'current' && this.mayProbe(target))?.target
  }
}
