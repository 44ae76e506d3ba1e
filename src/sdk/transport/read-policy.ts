/**
 * What all reads of one client share to be quick: the choice of replicas, the times after which a read is late, the budget
 * of hedges, the places of reads under way, and the watch over them.
 *
 * Invariant: a read that is watched is told once when it is late and then every `againMs`, until it is watched anew or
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

/** Time between two looks at a read that is late. */
const againMs = 250
/** Reads that a node is asked for because another one is late. */
const hedgedMax = 64
/** Other reads at once of one node, for which it has room beside as many puts as it gets. */
const nodeReadsMax = limits.streamOperationsMax - limits.streamPutsMax - hedgedMax
/** Reads up to this size are of the small kind. */
const smallBytes = 64 * 1024

/** A read that can be told that it is late. */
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
  /** One for all reads: when all replicas of many chunks are away, their reads do not come back all at once. */
  readonly retries: RetryPace
  /** By node, so that reads of one that hangs hold up nobody who reads elsewhere. */
  readonly #places = new Map<string, Semaphore>()
  readonly #clock: Env['clock']
  readonly #kinds: readonly Kind[]
  readonly #late: Lapses<LateRead>

  /** `zone`: where the client is; empty when that is unknown. */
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

  /** Places of the reads that ask this node. */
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

  /** Expects the next unit of the read from now on. */
  watch(read: LateRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.watch(read)
  }

  /** The read is late already: tells it again after a while. */
  watchOn(read: LateRead): void {
    this.#late.watch(read)
  }

  forget(read: LateRead): void {
    this.#late.forget(read)
    this.#kind(read).watched.forget(read)
  }

  /** A unit of the read came after `tookMs`. */
  observe(read: LateRead, tookMs: number): void {
    this.#kind(read).time.observe(tookMs)
    this.retries.succeeded()
  }

  /**
   * True when `other` may be asked beside `target`, which is late by `lateMs`. That costs budget, unless it is known by
   * then that this one disk is silent while others answer.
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
