/**
 * Decides when the check of the state counts as unable to run (docs/RULES.md, state check rule 6). It counts the backups
 * that get no verdict, so it also notices a cause that raises no error.
 */

import { showAge } from '../../model/tasks/tasks.ts'
import type { Clock } from '../../ports/clock.ts'

/** An election fails one attempt, and a damaged file costs two backups their check. */
const repeatsMin = 3
/** A check rests for most of its time, so a stall takes longer to be certain. */
const stallFactor = 3
const dayMs = 86_400_000

/** Something that has happened `count` times in a row. */
interface Series {
  readonly sinceMs: number
  readonly lastMs: number
  readonly count: number
  readonly cause: string
}

export class CheckObstacles {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #quietMs: number
  #errors: Series | undefined
  #uncompared: Series | undefined
  /** The backups since the last verdict. */
  #unchecked: Series | undefined
  #newestBackup: string | undefined
  /** Why no check begins, and why the last one gave no verdict. */
  #idleCause: string | undefined
  #skipCause: string | undefined
  /** Set while a check runs. */
  #progressMs: number | undefined

  /** An obstacle that ends within `quietMs` is not reported. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, quietMs: number) {
    this.#clock = clock
    this.#quietMs = quietMs
  }

  #extended(series: Series | undefined, cause: string): Series {
    const nowMs = this.#clock.monotonicMs()
    return { sinceMs: series?.sinceMs ?? nowMs, lastMs: nowMs, count: (series?.count ?? 0) + 1, cause }
  }

  #lasts(series: Series): boolean {
    return series.count >= repeatsMin && series.lastMs - series.sinceMs >= this.#quietMs
  }

  /**
   * The first backup has none before it, and does not count. In a large cluster, each change brings a backup from the leader,
   * and only the daily one is the member's own. So those of other members count once a day.
   */
  sawBackup(name: string, isForeign = false): void {
    const isRoutine = isForeign && this.#clock.monotonicMs() - (this.#unchecked?.lastMs ?? -Infinity) < dayMs
    if ((this.#newestBackup ?? name) !== name && !isRoutine) this.#unchecked = this.#extended(this.#unchecked, '')
    this.#newestBackup = name
  }

  /** After each step, with the message of its error, if it had one. */
  stepped(error: string | undefined): void {
    this.#errors = error === undefined ? undefined : this.#extended(this.#errors, error)
    this.#progressMs = undefined
  }

  idle(cause: string): void {
    this.#idleCause = cause
  }

  progressed(): void {
    this.#idleCause = undefined
    this.#progressMs = this.#clock.monotonicMs()
  }

  /** A check has ended. `skipped`: why it gave no verdict, if so. */
  ended(skipped: string | undefined): void {
    this.#skipCause = skipped
    if (skipped === undefined) this.#unchecked = undefined
  }

  /** After each comparison with the other members, with the message of its error, if it had one. */
  compared(error: string | undefined): void {
    this.#uncompared = error === undefined ? undefined : this.#extended(this.#uncompared, error)
  }

  /** What to report, or undefined. */
  lasting(): string | undefined {
    const nowMs = this.#clock.monotonicMs()
    const stalledMs = nowMs - (this.#progressMs ?? nowMs)
    if (stalledMs >= stallFactor * this.#quietMs) return `the check has made no progress for ${showAge(stalledMs)}`
    const [errors, unchecked, uncompared] = [this.#errors, this.#unchecked, this.#uncompared]
    if (errors && this.#lasts(errors)) return errors.cause
    const cause = this.#skipCause ?? this.#idleCause ?? errors?.cause
    if (cause !== undefined && unchecked && this.#lasts(unchecked))
      return `the last ${unchecked.count} backups were not checked: ${cause}`
    return uncompared && this.#lasts(uncompared)
      ? `the state was not compared with the other members: ${uncompared.cause}`
      : undefined
  }
}
