/**
 * A client's shared read policy: replica choice, slow-read thresholds, the hedge budget and per-node read slots.
 *
 * Invariant: a watched read is notified when it becomes slow and then every `againMs`, until it is rewatched or
 * forgotten.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import { HedgeBudget, LateTime } from './hedging.ts'
import { Lapses } from '../call/timeout-queue.ts'
import { type Candidate, ReplicaChoice } from './replica-choice.ts'
import { RetryPace } from '../call/retry.ts'
import type { Target } from './target.ts'

/** Interval between checks of a slow read. */
const againMs = 250
/** Operations per node that are reserved for hedges. */
const hedgedMax = 64
/** Concurrent reads per node: its operation limit, less puts and hedges. */
const nodeReadsMax = limits.streamOperationsMax - limits.streamPutsMax - hedgedMax
const smallBytes = 64 * 1024

/** A read that is notified when it is slow. */
export interface LateRead {
  readonly kind: number
  late(): void
}

/** Reads of about the same size and distance. */
interface Kind {
  readonly time: LateTime
  readonly watched: Lapses<LateRead>
}

export class ReadPace {
  readonly choice: ReplicaChoice
  readonly budget = new HedgeBudget()
  /** Shared, so that many reads of unavailable chunks do not all retry at once. */
  readonly retries: RetryPace
  /** Read slots by node, so that a hung node does not block reads from others. */
  readonly #places = new Map<string, Semaphore>()
  readonly #clock: Env['clock']
  readonly #kinds: readonly Kind[]
  readonly #late: Lapses<LateRead>

  /** `zone`: the client's zone; empty when unknown. */
  constructor(env: Pick<Env, 'clock' | 'entropy'>, zone: string) {
    this.#clock = env.clock
    this.choice = new ReplicaChoice(env, zone)
    this.retries = new RetryPace(env.entropy)
    const tell = (read: LateRead): void => read.late()
    this.#kinds = Array.from({ length: 4 }, () => {
      const time = new LateTime()
      return { time, watched: new Lapses<LateRead>(env.clock, () => time.lateMs, tell) }
    })
    this.#late = new Lapses<LateRead>(env.clock, () => againMs, tell)
  }

  nowMs(): number {
    return this.#clock.monotonicMs()
  }

  placesAt({ node }: Target): Semaphore {
    const known = this.#places.get(node)
    if (known !== undefined) return known
    const places = new Semaphore(nodeReadsMax)
    this.#places.set(node, places)
    return places
  }

  /** The kind of a read of `bytes` that asks `target` first. */
  kindOf(bytes: number, target: Target): number {
    return (bytes <= smallBytes ? 0 : 1) + (this.choice.isFar(target) ? 2 : 0)
  }

  #kind(read: LateRead): Kind {
    return this.#kinds[read.kind] as Kind
  }

  /** Starts the timer for the read's next unit. */
  watch(read: LateRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.watch(read)
  }

  /** Notifies an already slow read again after `againMs`. */
  watchOn(read: LateRead): void {
    this.#late.watch(read)
  }

  forget(read: LateRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.forget(read)
  }

  /** Records the latency of one unit. */
  observe(read: LateRead, tookMs: number): void {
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

  close(): void {
    this.#late.close()
    for (const { watched } of this.#kinds) watched.close()
  }
}
