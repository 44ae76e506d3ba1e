/** A meta node's source of cluster time: the leader decides it (term-time.ts), and any other member estimates it. */

import { untilNextPeriod } from '../../base/delay/period.ts'
import { noHold, type TimeRecord } from '../../core/meta/time/schema.ts'
import { agrees, likeliestMs, type Reading } from '../../core/time/agreement.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import { clusterClock } from '../common/cluster-clock.ts'
import { TermTime, type TimeParts } from './term-time.ts'

const checkMs = 1000
const retryMs = 50
/** Every read asks a follower for the time, so it keeps its estimate this long. */
const estimateMs = 100

export class ClusterTime {
  /** Its wall clock is cluster time. */
  readonly clock: Clock
  readonly #env: Pick<Env, 'clock' | 'log' | 'tasks'>
  readonly #parts: TimeParts
  /** Set from the start of a term. `#decided` follows after the first check. */
  #leading: TermTime | undefined
  #decided: TermTime | undefined
  #task: Task | undefined
  #timer: Timer | undefined
  #estimate = { timeMs: 0, atMs: Number.NEGATIVE_INFINITY }
  #waiting: { readonly done: Promise<void>; readonly wake: () => void } | undefined

  constructor(env: Pick<Env, 'clock' | 'log' | 'tasks'>, parts: TimeParts) {
    this.#env = env
    this.#parts = parts
    this.clock = clusterClock(env.clock, {
      wallMs: () => this.#decided?.nowMs() ?? this.#estimateMs(),
      committedMs: () => (this.#leading?.isSettingBack === true ? 0 : parts.machine.applied().timeMs),
    })
  }

  /** True if this node leads and may stamp commands. */
  get isDecided(): boolean {
    return this.#decided !== undefined
  }

  get record(): TimeRecord {
    return this.#decided?.record ?? noHold
  }

  readings(): readonly Reading[] {
    return this.#parts.readings()
  }

  /** The best guess from the clocks as they are now. */
  guessMs(): number {
    const committedMs = this.#parts.machine.applied().timeMs
    return Math.floor(likeliestMs(this.readings(), committedMs) ?? committedMs)
  }

  /** Starts the checks of a term. Calls `decided` after the first one, unless `stepDown` comes before. */
  lead(term: number, decided: () => void): void {
    this.stepDown()
    const time = new TermTime(term, this.#env, this.#parts)
    this.#leading = time
    const task = taskOf(this.#env, 'check the clocks')
    this.#task = task
    const checked = (): void => {
      if (this.#leading !== time) return
      this.#timer = this.#env.clock.after(untilNextPeriod(this.#env.clock.monotonicMs(), checkMs), check)
      if (this.#decided === time) return
      this.#decided = time
      decided()
      this.#waiting?.wake()
    }
    const failed = (error: unknown): void => {
      this.#env.log.debug('proposal failed', { kind: 'setTime', reason: asStoreError(error, 'propose').message })
      if (this.#leading === time) this.#timer = this.#env.clock.after(retryMs, check)
    }
    const check = (): void => void task.run(() => time.check()).then(checked, failed)
    check()
  }

  stepDown(): void {
    this.#task?.close()
    this.#timer?.cancel()
    this.#leading = undefined
    this.#decided = undefined
  }

  /** Waits briefly for the first check of a new leader, and keeps the order of its callers. Throws UNAVAILABLE. */
  async decided(): Promise<TermTime> {
    if (this.#decided === undefined) await this.#wait()
    if (this.#decided !== undefined) return this.#decided
    throw new StoreError('UNAVAILABLE', 'the new leader is not ready yet: try again', { outcome: 'definite' })
  }

  #wait(): Promise<void> {
    if (this.#waiting !== undefined) return this.#waiting.done
    let resolve = (): void => {}
    const wake = (): void => {
      timer.cancel()
      this.#waiting = undefined
      resolve()
    }
    const timer = this.#env.clock.after(checkMs, wake)
    this.#waiting = { wake, done: new Promise((done) => (resolve = done)) }
    return this.#waiting.done
  }

  #estimateMs(): number {
    const atMs = this.#env.clock.monotonicMs()
    if (atMs - this.#estimate.atMs > estimateMs) this.#estimate = { timeMs: this.guessMs(), atMs }
    const wallMs = this.#env.clock.wallMs()
    return agrees(wallMs, this.#estimate.timeMs) ? wallMs : this.#estimate.timeMs
  }
}
