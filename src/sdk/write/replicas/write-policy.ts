/**
 * A client's shared write policy: when a replica counts as slow, the budget for replacing slow replicas, which disks to
 * avoid, and when to retry an overloaded node.
 *
 * A disk that failed a put, or was silent while others answered, is avoided for a second. One write then probes it: a
 * timely answer clears it, and another failure doubles the time. This covers the delay until meta detects the failure,
 * and failures that only this client sees.
 *
 * Invariant: the state is a few numbers per disk ever written to.
 */

import { allowanceMs, observedDelayMs } from '../../../base/delay/observed-delay.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Env } from '../../../ports/env.ts'
import { HedgeBudget, SlowThreshold } from '../../transport/hedging.ts'
import { TimeoutQueue } from '../../call/timeout-queue.ts'
import { RetryPolicy } from '../../call/retry.ts'

/** Time that stragglers get after the concern is met. */
export const stragglerMs = 2_000

/** Range of the slow-replica threshold. The minimum allows for irregular fsync times. */
const slowMinMs = 100
const slowMaxMs = 1_000
/** Longer than the leader needs to suspect a silent node, so it only ends waits for disks that this client alone cannot reach. */
const unresponsiveMs = 5_000
/** A commit does not wait for a straggler whose disk has acknowledged nothing for this long. */
const silentMs = 500
const avoidMinMs = 1_000
const avoidMaxMs = 30_000
const smallBytes = 64 * 1024

/** A write that is notified when its replicas are slow. */
export interface WatchedWrite {
  readonly length: number
  late(): void
  abandonStragglers(): void
}

/** Writes of about the same size. */
interface Kind {
  readonly time: SlowThreshold
  readonly watched: TimeoutQueue<WatchedWrite>
}

interface DiskStats {
  heardMs: number
  /** No new chunks until then; 0 while the disk is trusted. */
  avoidUntilMs: number
  avoidMs: number
  /** A probe write was admitted. */
  probed: boolean
  /** It left a write unanswered for `unresponsiveMs` and has acknowledged nothing since. */
  isUnresponsive: boolean
}

export class WritePolicy {
  readonly #clock: Clock
  readonly #budget = new HedgeBudget()
  readonly #retries: RetryPolicy
  readonly #small: Kind
  readonly #large: Kind
  readonly #straggling: TimeoutQueue<WatchedWrite>
  readonly #disks = new Map<number, DiskStats>()
  /** The disk that answered last. `#otherMs` is when a different disk last answered. */
  #newestDisk = 0
  #newestMs = Number.NEGATIVE_INFINITY
  #otherMs = Number.NEGATIVE_INFINITY
  /** Writes of small chunks that have not ended. */
  smallWrites = 0

  constructor({ clock, entropy }: Pick<Env, 'clock' | 'entropy'>) {
    this.#clock = clock
    this.#retries = new RetryPolicy(entropy)
    const kind = (): Kind => {
      const time = new SlowThreshold()
      const watched = new TimeoutQueue<WatchedWrite>(
        clock,
        () => slowThresholdOf(time),
        (write) => write.late(),
      )
      return { time, watched }
    }
    this.#small = kind()
    this.#large = kind()
    this.#straggling = new TimeoutQueue<WatchedWrite>(
      clock,
      () => stragglerMs + 2 * observedDelayMs(clock),
      (write) => write.abandonStragglers(),
    )
  }

  /** Nearly all recent writes of small chunks took less than this. */
  get smallWriteMs(): number {
    return this.#small.time.lateMs
  }

  #kind({ length }: Pick<WatchedWrite, 'length'>): Kind {
    return length <= smallBytes ? this.#small : this.#large
  }

  #seen(disk: number): DiskStats {
    let seen = this.#disks.get(disk)
    if (seen === undefined) {
      seen = { heardMs: Number.NEGATIVE_INFINITY, avoidUntilMs: 0, avoidMs: 0, probed: false, isUnresponsive: false }
      this.#disks.set(disk, seen)
    }
    return seen
  }

  /** Starts watching the write for slow replicas. */
  began(write: WatchedWrite): void {
    this.#budget.earn()
    if (write.length <= smallBytes) this.smallWrites++
    this.#kind(write).watched.watch(write)
  }

  /** Notifies the write again after another threshold period. */
  watchOn(write: WatchedWrite): void {
    this.#kind(write).watched.watch(write)
  }

  /** The write concern is met. The remaining replicas get `stragglerMs`. */
  straggles(write: WatchedWrite): void {
    this.#straggling.watch(write)
  }

  /** Call once after `began`. */
  ended(write: WatchedWrite): void {
    if (write.length <= smallBytes) this.smallWrites--
    this.#kind(write).watched.forget(write)
    this.#straggling.forget(write)
  }

  /** Records an acknowledgement that took `tookMs`. `isPrompt`: it came soon after the bytes, however long those took. */
  stored(write: Pick<WatchedWrite, 'length'>, disk: number, tookMs: number, isPrompt: boolean): void {
    const { time } = this.#kind(write)
    time.observe(tookMs)
    this.#retries.succeeded()
    const nowMs = this.#clock.monotonicMs()
    if (this.#newestDisk !== disk) this.#otherMs = this.#newestMs
    this.#newestDisk = disk
    this.#newestMs = nowMs
    const seen = this.#seen(disk)
    seen.heardMs = nowMs
    seen.isUnresponsive = false
    if (seen.avoidUntilMs === 0 || (!isPrompt && tookMs > slowThresholdOf(time))) return
    seen.avoidUntilMs = 0
    seen.avoidMs = 0
  }

  /** Keeps new chunks off a failed or silent disk for a while. */
  avoid(disk: number): void {
    const seen = this.#seen(disk)
    // All writes in flight to a disk fail together. Count that as one failure.
    if (seen.avoidUntilMs !== 0 && !seen.probed) return
    seen.avoidMs = Math.min(avoidMaxMs, Math.max(avoidMinMs, 2 * seen.avoidMs))
    seen.avoidUntilMs = this.#clock.monotonicMs() + seen.avoidMs
    seen.probed = false
  }

  /** Disks currently avoided, sorted. */
  avoided(): number[] {
    const nowMs = this.#clock.monotonicMs()
    const disks: number[] = []
    for (const [disk, { avoidUntilMs }] of this.#disks) if (avoidUntilMs > nowMs) disks.push(disk)
    return disks.sort((a, b) => a - b)
  }

  /** True when a new chunk may go to these disks. A disk whose avoidance has expired gets one probe write. */
  admits(disks: readonly { readonly disk: number }[]): boolean {
    const nowMs = this.#clock.monotonicMs()
    let probes = false
    for (const { disk } of disks) {
      const untilMs = this.#disks.get(disk)?.avoidUntilMs ?? 0
      if (untilMs > nowMs) return false
      probes ||= untilMs !== 0
    }
    if (!probes) return true
    for (const { disk } of disks) {
      const seen = this.#disks.get(disk)
      if (seen === undefined || seen.avoidUntilMs === 0) continue
      seen.avoidUntilMs = nowMs + seen.avoidMs
      seen.probed = true
    }
    return true
  }

  /**
   * True when a slow write sent to `disk` at `askedMs` may be duplicated elsewhere. That costs hedge budget, unless the
   * disk is silent while others answer. Such a disk is avoided, and all its pending writes may be replaced.
   */
  mayReplace(write: WatchedWrite, disk: number, askedMs: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = Math.max(askedMs, this.#seen(disk).heardMs)
    const othersMs = this.#newestDisk === disk ? this.#otherMs : this.#newestMs
    if (nowMs - sinceMs >= slowThresholdOf(this.#kind(write).time) && othersMs >= sinceMs) {
      this.avoid(disk)
      return true
    }
    return this.#budget.take(nowMs)
  }

  /** True when a write that met its concern should stop waiting for the replica that it asked of this disk at `askedMs`. */
  isUnresponsive(disk: number, askedMs: number): boolean {
    const seen = this.#seen(disk)
    seen.isUnresponsive ||=
      this.#clock.monotonicMs() - Math.max(askedMs, seen.heardMs) >= unresponsiveMs + allowanceMs(this.#clock)
    return seen.isUnresponsive
  }

  /** For how long the disk has acknowledged nothing, since a write was asked of it at `askedMs`. */
  silenceMs(disk: number, askedMs: number): number {
    return this.#clock.monotonicMs() - Math.max(askedMs, this.#seen(disk).heardMs)
  }

  /** For a disk that is avoided already, the silence before `askedMs` counts too. */
  isSilent(disk: number, askedMs: number): boolean {
    const { heardMs, avoidUntilMs } = this.#seen(disk)
    return this.#clock.monotonicMs() - (avoidUntilMs === 0 ? Math.max(askedMs, heardMs) : heardMs) >= silentMs
  }

  /** Retry delay for a node that was overloaded `tries` times in a row and asked for `afterMs`. */
  againMs(tries: number, afterMs: number): number {
    this.#budget.overloaded(this.#clock.monotonicMs())
    return this.#retries.delayMs(tries, afterMs)
  }

  close(): void {
    for (const { watched } of [this.#small, this.#large]) watched.close()
    this.#straggling.close()
  }
}

function slowThresholdOf(time: SlowThreshold): number {
  return Math.min(slowMaxMs, Math.max(slowMinMs, 2 * time.lateMs))
}
