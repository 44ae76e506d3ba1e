/**
 * Finds out whether this member can append to its log (docs/RULES.md, rule 30). An idle log shows nothing, so the probe
 * syncs the last-alive marker beside it. Probing with log frames would grow a log that only entries get compacted.
 *
 * Time is counted in Raft's ticks. They do not pass while the process is paused, so a pause is no hang.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { asStoreError } from '../../model/errors.ts'
import { type LogFault, logFaults } from '../../model/members/log-faults.ts'
import type { Env } from '../../ports/env.ts'
import type { Files } from '../../ports/files.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import { writeLastAlive } from '../common/last-alive.ts'

/** Also the precision of an outage's start time when no client was writing. */
const everyMs = 5000
/** A write that takes longer counts as hung. */
export const hungMs = 5000

export class LogProbe {
  readonly #env: Env
  readonly #files: Files
  readonly #task: Task
  #writing: Promise<void> | undefined
  #sinceProbeMs = everyMs
  #error: string | undefined
  /** The append in flight at the last tick, and for how long. */
  #append: number | undefined
  #appendMs = 0
  #fault: LogFault | undefined

  constructor(env: Env, files: Files) {
    this.#env = env
    this.#files = files
    this.#task = taskOf(env, 'record that the node runs', { coveredBy: ['META_CANNOT_WRITE', 'META_LOW_SPACE'] })
  }

  get fault(): LogFault | undefined {
    return this.#fault
  }

  /** `append`: identifies the append in flight, if any. */
  tick(elapsedMs: number, append: number | undefined, isFull: boolean): void {
    this.#sinceProbeMs += elapsedMs
    // A new append may have begun right after the last tick.
    this.#appendMs = append === undefined ? 0 : (append === this.#append ? this.#appendMs : 0) + elapsedMs
    this.#append = append
    // One at a time, because each hung write holds an I/O thread.
    if (this.#writing === undefined && this.#sinceProbeMs >= everyMs) this.#writing = this.#probe()
    const waitedMs = Math.max(this.#appendMs, this.#writing === undefined ? 0 : this.#sinceProbeMs)
    if (waitedMs >= hungMs + allowanceMs(this.#env.clock)) this.#set('hung')
    else if (isFull) this.#set('full')
    else this.#set(this.#error === undefined ? undefined : 'failing')
  }

  /** Time has passed for which no tick comes. */
  slept(elapsedMs: number): void {
    this.#sinceProbeMs += elapsedMs
  }

  /** Resolves when no probe is in flight. */
  async drain(): Promise<void> {
    await this.#writing
  }

  async #probe(): Promise<void> {
    this.#sinceProbeMs = 0
    this.#error = await this.#task
      .run(() => writeLastAlive(this.#files, this.#env.clock.wallMs()))
      .then(
        () => undefined,
        (error: unknown) => asStoreError(error, 'test the drive').message,
      )
    this.#writing = undefined
  }

  #set(fault: LogFault | undefined): void {
    if (fault === this.#fault) return
    this.#fault = fault
    if (fault === undefined) this.#env.log.info('the raft log can be written again')
    else this.#env.log.warn('the raft log cannot be written', { fault, reason: this.#error ?? logFaults[fault] })
  }
}
