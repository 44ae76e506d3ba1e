/** The progress of work that grows with the data, and the time that it still needs (docs/operating/long-work.md). */

export interface WorkProgress {
  /** `check`, `drain`, `fsck`, `scrub`, `restore`, `key rotation`, `chunk count`, `first copy`, `migration` or `archive TASK`. */
  readonly work: string
  /** What it works on, or its current step. May be empty. */
  readonly subject: string
  /** `bytes`, `objects`, `records` or `entries`. */
  readonly unit: string
  readonly done: number
  /** An estimate, at least `done`. Null if it is unknown. */
  readonly total: number | null
  /** At the recent rate. Null without a total, before a rate is measured, and while nothing moves. */
  readonly secondsLeft: number | null
}

/** What the work itself knows. */
export type WorkCount = Omit<WorkProgress, 'secondsLeft'>

const samplesMax = 64
const meterWindowMs = 5 * 60_000
/** Work that has not moved for this long may be blocked, so its earlier rate says nothing. */
const stalledMs = 30_000

/** The recent rate of a count. What was done before the first sample, as under an earlier leader, does not count. */
export class RecentRate {
  readonly #windowMs: number
  readonly #samples: { readonly atMs: number; readonly done: number }[] = []

  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  /** `atMs` is monotonic. Returns the amount for each second. */
  sample(atMs: number, done: number): number {
    const samples = this.#samples
    const last = samples.at(-1)
    if (last === undefined || atMs - last.atMs >= this.#windowMs / samplesMax) samples.push({ atMs, done })
    while ((samples[1]?.atMs ?? atMs) <= atMs - this.#windowMs) samples.shift()
    const [first = { atMs, done }] = samples
    return atMs > first.atMs ? Math.max(0, ((done - first.done) * 1000) / (atMs - first.atMs)) : 0
  }
}

export function progressAt(count: WorkCount, perSecond: number): WorkProgress {
  const total = count.total === null ? null : Math.max(count.total, count.done)
  const secondsLeft = total !== null && perSecond > 0 ? Math.ceil((total - count.done) / perSecond) : null
  return { ...count, total, secondsLeft }
}

/** Adds the time left to the counts of one piece of work. */
export class ProgressMeter {
  #rate = new RecentRate(meterWindowMs)
  #last: WorkCount | undefined
  #movedMs = 0

  /** A new step, or one that starts again, has a rate of its own. */
  measure(atMs: number, count: WorkCount): WorkProgress {
    const { subject, unit, done } = this.#last ?? count
    if (subject !== count.subject || unit !== count.unit || done > count.done)
      this.#rate = new RecentRate(meterWindowMs)
    if (count.done !== this.#last?.done) this.#movedMs = atMs
    this.#last = count
    const perSecond = this.#rate.sample(atMs, count.done)
    return progressAt(count, atMs - this.#movedMs < stalledMs ? perSecond : 0)
  }
}
