/**
 * What all writes of one client share to go on beside slow and broken disks: when a copy is late, how many further copies
 * may be made for late ones, which disks new chunks keep away from, and how soon a busy node is asked again.
 *
 * A disk that failed a put, or was silent while others answered, gets no new chunks of this client for a second. Then one
 * write finds out whether it is back: an answer in time ends it, another failure doubles the time. Meta's own verdict comes
 * with the placements; this is for the time until it has one, and for what only this client meets.
 *
 * Invariant: what is kept is a few numbers for each disk that was ever written to.
 */

import type { Clock } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { HedgeBudget, LateTime } from '../transport/hedging.ts'
import { Lapses } from '../call/timeout-queue.ts'
import { RetryPace } from '../call/retry.ts'

/** Time that stragglers get after the concern is met. */
export const stragglerMs = 2_000

/** Disks sync when they can: a copy is never late before this, and always after the other. */
const patienceMinMs = 100
const patienceMaxMs = 1_000
/** Longer than the leader needs to suspect a silent node, so it only ends waits for disks that this client alone cannot reach. */
const unresponsiveMs = 5_000
const avoidMinMs = 1_000
const avoidMaxMs = 30_000
/** Writes up to this size are of the small kind. */
const smallBytes = 64 * 1024

/** A write that can be told that copies of it are late. */
export interface LateWrite {
  readonly length: number
  late(): void
  giveUpStragglers(): void
}

/** Writes of about the same size. */
interface Kind {
  readonly time: LateTime
  readonly watched: Lapses<LateWrite>
}

interface Seen {
  heardMs: number
  /** No new chunks until then; 0 while the disk is trusted. */
  avoidUntilMs: number
  avoidMs: number
  /** A write was let through to find out whether the disk is back. */
  probed: boolean
  /** It left a write unanswered for `unresponsiveMs` and has acknowledged nothing since. */
  isUnresponsive: boolean
}

export class WritePace {
  readonly #clock: Clock
  readonly #budget = new HedgeBudget()
  readonly #retries: RetryPace
  readonly #small: Kind
  readonly #large: Kind
  readonly #straggling: Lapses<LateWrite>
  readonly #disks = new Map<number, Seen>()
  /** The disk that answered last, and when another one than it did. */
  #newestDisk = 0
  #newestMs = Number.NEGATIVE_INFINITY
  #otherMs = Number.NEGATIVE_INFINITY

  constructor({ clock, entropy }: Pick<Env, 'clock' | 'entropy'>) {
    this.#clock = clock
    this.#retries = new RetryPace(entropy)
    const kind = (): Kind => {
      const time = new LateTime()
      const watched = new Lapses<LateWrite>(
        clock,
        () => patienceOf(time),
        (write) => write.late(),
      )
      return { time, watched }
    }
    this.#small = kind()
    this.#large = kind()
    this.#straggling = new Lapses<LateWrite>(
      clock,
      () => stragglerMs,
      (write) => write.giveUpStragglers(),
    )
  }

  #kind({ length }: LateWrite): Kind {
    return length <= smallBytes ? this.#small : this.#large
  }

  #seen(disk: number): Seen {
    let seen = this.#disks.get(disk)
    if (seen === undefined) {
      seen = { heardMs: Number.NEGATIVE_INFINITY, avoidUntilMs: 0, avoidMs: 0, probed: false, isUnresponsive: false }
      this.#disks.set(disk, seen)
    }
    return seen
  }

  /** The write began: it is told when copies of it are late. */
  began(write: LateWrite): void {
    this.#budget.earn()
    this.#kind(write).watched.watch(write)
  }

  /** The write is told again when it is late for as long once more. */
  watchOn(write: LateWrite): void {
    this.#kind(write).watched.watch(write)
  }

  /** The write counts, and copies of it are on their way: they get `stragglerMs`. */
  straggles(write: LateWrite): void {
    this.#straggling.watch(write)
  }

  /** The write is over. */
  ended(write: LateWrite): void {
    this.#kind(write).watched.forget(write)
    this.#straggling.forget(write)
  }

  /** The disk acknowledged a copy of the write after `tookMs`. */
  stored(write: LateWrite, disk: number, tookMs: number): void {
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
    if (seen.avoidUntilMs === 0 || tookMs > patienceOf(time)) return
    seen.avoidUntilMs = 0
    seen.avoidMs = 0
  }

  /** The disk failed a put or is silent: new chunks go elsewhere for a while. */
  avoid(disk: number): void {
    const seen = this.#seen(disk)
    // Everything that was on its way there fails together, and that is one failure.
    if (seen.avoidUntilMs !== 0 && !seen.probed) return
    seen.avoidMs = Math.min(avoidMaxMs, Math.max(avoidMinMs, 2 * seen.avoidMs))
    seen.avoidUntilMs = this.#clock.monotonicMs() + seen.avoidMs
    seen.probed = false
  }

  /** Disks that new chunks keep away from now, in order. */
  avoided(): number[] {
    const nowMs = this.#clock.monotonicMs()
    const disks: number[] = []
    for (const [disk, { avoidUntilMs }] of this.#disks) if (avoidUntilMs > nowMs) disks.push(disk)
    return disks.sort((a, b) => a - b)
  }

  /** True when a new chunk may go to these disks. One that was avoided is given one write to show that it is back. */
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
   * True when a further copy may be made for one that was asked of this disk at `askedMs` and is late. That costs budget,
   * unless the disk is silent while others answer: then it is avoided, and every write that waits for it may go elsewhere.
   */
  mayReplace(write: LateWrite, disk: number, askedMs: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = Math.max(askedMs, this.#seen(disk).heardMs)
    const othersMs = this.#newestDisk === disk ? this.#otherMs : this.#newestMs
    if (nowMs - sinceMs >= patienceOf(this.#kind(write).time) && othersMs >= sinceMs) {
      this.avoid(disk)
      return true
    }
    return this.#budget.take(nowMs)
  }

  /** True when a write that met its concern should stop waiting for the replica that it asked of this disk at `askedMs`. */
  isUnresponsive(disk: number, askedMs: number): boolean {
    const seen = this.#seen(disk)
    seen.isUnresponsive ||= this.#clock.monotonicMs() - Math.max(askedMs, seen.heardMs) >= unresponsiveMs
    return seen.isUnresponsive
  }

  /** When to ask a node again that had too much to do `tries` times in a row and wants to be left alone for `afterMs`. */
  againMs(tries: number, afterMs: number): number {
    this.#budget.overloaded(this.#clock.monotonicMs())
    return this.#retries.delayMs(tries, afterMs)
  }

  close(): void {
    for (const { watched } of [this.#small, this.#large]) watched.close()
    this.#straggling.close()
  }
}

function patienceOf(time: LateTime): number {
  return Math.min(patienceMaxMs, Math.max(patienceMinMs, 2 * time.lateMs))
}
