/**
 * A client's shared read policy: replica choice, slow-read thresholds, the hedge budget and per-node read slots.
 *
 * Invariant: a watched read is notified when it becomes slow and then every `againMs`, until it is rewatched or
 * forgotten.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import { HedgeBudget, SlowThreshold } from './hedging.ts'
import { TimeoutQueue } from '../call/timeout-queue.ts'
import { type Candidate, ReplicaChoice } from './replica-choice.ts'
import { RetryPolicy } from '../call/retry.ts'
import type { Target } from './target.ts'

/** Interval between checks of a slow read. */
const againMs = 250
/** Operations per node that are reserved for hedges. */
const hedgedMax = 64
/** Concurrent reads per node: its operation limit, less puts and hedges. */
const nodeReadsMax = limits.streamOperationsMax - limits.streamPutsMax - hedgedMax
const smallBytes = 64 * 1024

/** A read that is notified when it is slow. */
export interface WatchedRead {
  readonly kind: number
  late(): void
}

/** Reads of about the same size and distance. */
interface Kind {
  readonly time: SlowThreshold
  readonly watched: TimeoutQueue<WatchedRead>
}

export class ReadPolicy {
  readonly choice: ReplicaChoice
  readonly budget = new HedgeBudget()
  /** Shared, so that many reads of unavailable chunks do not all retry at once. */
  readonly retries: RetryPolicy
  /** Read slots by node, so that a hung node does not block reads from others. */
  readonly #slots = new Map<string, Semaphore>()
  readonly #clock: Env['clock']
  readonly #kinds: readonly Kind[]
  readonly #late: TimeoutQueue<WatchedRead>

  /** `zone`: the client's zone; empty when unknown. */
  constructor(env: Pick<Env, 'clock' | 'entropy' | 'localDisks'>, zone: string) {
    this.#clock = env.clock
    this.choice = new ReplicaChoice(env, zone)
    this.retries = new RetryPolicy(env.entropy)
    const tell = (read: WatchedRead): void => read.late()
    this.#kinds = Array.from({ length: 4 }, () => {
      const time = new SlowThreshold()
      return { time, watched: new TimeoutQueue<WatchedRead>(env.clock, () => time.lateMs, tell) }
    })
    this.#late = new TimeoutQueue<WatchedRead>(env.clock, () => againMs, tell)
  }

  nowMs(): number {
    return this.#clock.monotonicMs()
  }

  slotsAt({ node }: Target): Semaphore {
    const known = this.#slots.get(node)
    if (known !== undefined) return known
    const slots = new Semaphore(nodeReadsMax)
    this.#slots.set(node, slots)
    return slots
  }

  /** The kind of a read of `bytes` that asks `target` first. */
  kindOf(bytes: number, target: Target): number {
    return (bytes <= smallBytes ? 0 : 1) + (this.choice.isFar(target) ? 2 : 0)
  }

  #kind(read: WatchedRead): Kind {
    return this.#kinds[read.kind] as Kind
  }

  /** Starts the timer for the read's next unit. */
  watch(read: WatchedRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.watch(read)
  }

  /** Notifies an already slow read again after `againMs`. */
  watchOn(read: WatchedRead): void {
    this.#late.watch(read)
  }

  forget(read: WatchedRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.forget(read)
  }

  /** Records the latency of one unit. */
  observe(read: WatchedRead, tookMs: number): void {
    this.#kind(read).time.observe(tookMs)
    this.retries.succeeded()
  }

  /**
   * True when a read that has waited `lateMs` for `target` may be hedged to `other`. That costs budget, unless `target`
   * is known to be silent while other disks answer.
   */
  mayHedge(target: Target, lateMs: number, other: Candidate): boolean {
    if (!this.choice.isGood(other)) return false
    if (lateMs >= againMs && this.choice.isAlone(target, againMs)) return true
    return this.budget.take(this.nowMs())
  }

  /** Like `mayHedge`, for a read that would be hedged with other members of its stripe at the cost of `hedges`. */
  mayDecode(target: Target, lateMs: number, hedges: number): boolean {
    // A download that waits for its only replica asks no other disk, so the silence of the others means nothing.
    if (lateMs >= againMs && this.choice.isUnavailable(target)) return true
    return this.budget.take(this.nowMs(), hedges)
  }

  close(): void {
    this.#late.close()
    for (const { watched } of this.#kinds) watched.close()
  }
}
