/**
 * The lock dates of a run, by the store's clock. A date has slack, and later points share it while it suffices. So the
 * files in use are extended only four times in each lock period.
 */

import { isDataFile } from '../../core/archive/names.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import { readAhead } from '../store/read-ahead.ts'
import type { Archive, Point } from '../types.ts'

const slackShare = 0.25
const requestsAtOnce = 16

export class Locks {
  readonly #clock: Clock
  readonly #archive: Archive
  readonly #lockMs: number
  /** The store's time minus monotonic time. */
  #offsetMs = 0
  #dateMs: number
  #earliestMs: number

  /** Call `readClock` before any other method. */
  constructor(clock: Clock, archive: Archive, lockMs: number, previous: Point | undefined) {
    this.#clock = clock
    this.#archive = archive
    this.#lockMs = lockMs
    this.#dateMs = previous?.lockedUntilMs ?? 0
    this.#earliestMs = previous?.lockedUntilMs ?? Infinity
  }

  /** Every file that the run has inherited or written is locked until then. */
  get untilMs(): number {
    return this.#lockMs === 0 ? 0 : Math.min(this.#earliestMs, this.#dateMs)
  }

  async readClock(): Promise<void> {
    if (this.#lockMs > 0) this.#offsetMs = (await this.#archive.files.nowMs()) - this.#clock.monotonicMs()
  }

  /** The date for a file that is written now. */
  nextDate(): number {
    if (this.#lockMs === 0) return 0
    const neededMs = this.#clock.monotonicMs() + this.#offsetMs + this.#lockMs
    const latestMs = 1000 * Math.ceil((neededMs + slackShare * this.#lockMs) / 1000)
    if (this.#dateMs < neededMs || this.#dateMs > latestMs) this.#dateMs = latestMs
    this.#earliestMs = Math.min(this.#earliestMs, this.#dateMs)
    return this.#dateMs
  }

  async needsExtension(): Promise<boolean> {
    await this.readClock()
    return this.nextDate() > this.untilMs
  }

  /** Extends the locks of the point's packs and tables. Resolves to those that the store no longer has. */
  async extend(point: Point): Promise<string[]> {
    const dateMs = this.nextDate()
    const lock = (name: string): Promise<string | void> =>
      this.#archive.files.lock(name, dateMs).catch((error: unknown) => {
        if (isStoreError(error) && error.code === 'NOT_FOUND') return name
        throw error
      })
    const missing: string[] = []
    for await (const names of this.#archive.filesOf([point])) {
      for await (const name of readAhead(names.filter(isDataFile), requestsAtOnce, lock)) if (name) missing.push(name)
    }
    if (missing.length === 0) this.#earliestMs = dateMs
    return missing
  }
}
