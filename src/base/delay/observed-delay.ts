/**
 * Estimates how slow a process and its peers are, so that timeouts take a busy host for slow and not for down
 * (docs/design/failover.md#slow-hosts). The samples are timers that fired late and answers that came late.
 *
 * Invariants: only a wait that has ended is a sample, so a dead peer extends nothing. The allowance is at most
 * `allowanceMaxMs`, and is zero `memoryMaxMs` after the last stall.
 */

/** Every timeout already allows for this much delay. */
const toleratedMs = 100
/** A longer wait was an outage. */
const stallMaxMs = 15_000
/** A new connection and one replicated call pass between processes about this often. */
const hops = 8
const allowanceMaxMs = 20_000
/** A stall is remembered for this many times its length, so the short ones of a start are soon forgotten. */
const memoryFactor = 20
const memoryMaxMs = 30_000
/** This many stalls show a slow host. Fewer may be accidents. */
const stallsMin = 3
/** A stall counts alone for twice its length, up to this time, because it may be the first of many. */
const onsetMaxMs = 2000

interface Stall {
  readonly endedMs: number
  lengthMs: number
}

function forgottenMs({ endedMs, lengthMs }: Stall): number {
  return endedMs + Math.min(memoryMaxMs, memoryFactor * lengthMs)
}

export class ObservedDelay {
  readonly #nowMs: () => number
  /** Oldest first. They do not overlap, which bounds their number. */
  #stalls: Stall[] = []
  #delayMs = 0
  #validUntilMs = 0

  /** `nowMs` reads the monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Records a wait that has just ended, and that would take no time on a quiet host. */
  observe(tookMs: number): void {
    if (!(tookMs > toleratedMs && tookMs <= stallMaxMs)) return
    const nowMs = this.#nowMs()
    const last = this.#stalls.at(-1)
    // One stall delays many timers and answers.
    if (last !== undefined && nowMs - tookMs < last.endedMs) {
      if (tookMs <= last.lengthMs) return
      last.lengthMs = tookMs
    } else this.#stalls.push({ endedMs: nowMs, lengthMs: tookMs })
    this.#estimate(nowMs)
  }

  /** By how much one message may currently be later than on a quiet host. */
  get delayMs(): number {
    if (this.#delayMs > 0 && this.#nowMs() >= this.#validUntilMs) this.#estimate(this.#nowMs())
    return this.#delayMs
  }

  #estimate(nowMs: number): void {
    const stalls = this.#stalls.filter((stall) => forgottenMs(stall) > nowMs)
    this.#stalls = stalls
    this.#validUntilMs = Math.min(...stalls.map(forgottenMs))
    let lengthMs = stalls.map((stall) => stall.lengthMs).sort((a, b) => b - a)[stallsMin - 1] ?? 0
    for (const stall of stalls) {
      const onsetEndMs = stall.endedMs + Math.min(onsetMaxMs, 2 * stall.lengthMs)
      if (onsetEndMs <= nowMs) continue
      lengthMs = Math.max(lengthMs, stall.lengthMs)
      this.#validUntilMs = Math.min(this.#validUntilMs, onsetEndMs)
    }
    this.#delayMs = Math.min(allowanceMaxMs / hops, Math.max(0, lengthMs - toleratedMs))
  }
}

/** The part of the clock port that carries the estimate. Without one, timeouts are fixed. */
export interface DelayClock {
  monotonicMs(): number
  readonly observed?: ObservedDelay | undefined
}

/** What a pause between two attempts grows by. */
export function observedDelayMs(clock: DelayClock): number {
  return clock.observed?.delayMs ?? 0
}

/** What a timeout for a peer's answer grows by. No lease and no other safety rule may use it. */
export function allowanceMs(clock: DelayClock): number {
  return hops * observedDelayMs(clock)
}
