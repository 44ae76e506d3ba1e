/**
 * Runs the operator's health command every `intervalMs`, or sooner while its verdict may change. Heartbeats carry the
 * verdict to meta, at once after a change.
 */

import { CheckWatch, outcomeOf } from '../../core/health/check.ts'
import { taskLimits } from '../../model/tasks/tasks.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Command } from '../../ports/command.ts'
import type { Log } from '../../ports/log.ts'
import { type Task, taskOf, type Tasks } from '../../ports/tasks.ts'
import type { holdfast } from '../../wire/messages.ts'

/** Delay before rechecking a result that contradicts the current verdict. */
const againMs = 5000

export interface HealthCheckOptions {
  readonly command: Command
  /** Interval between runs, and the timeout of one. */
  readonly intervalMs: number
}

export class HealthCheck {
  readonly #clock: Clock
  readonly #task: Task
  readonly #log: Log
  readonly #options: HealthCheckOptions
  readonly #changed: () => void
  readonly #watch = new CheckWatch()
  #timer: Timer | undefined
  #stopped = false

  constructor(clock: Clock, log: Log, options: HealthCheckOptions, changed: () => void, tasks?: Tasks) {
    const { intervalMs } = options
    this.#task = taskOf({ tasks }, 'run the health command', {
      everyMs: intervalMs,
      stallMs: intervalMs + taskLimits.stallMs,
    })
    this.#clock = clock
    this.#log = log
    this.#options = options
    this.#changed = changed
  }

  start(): void {
    this.#task
      .run(() => this.#round())
      .catch((error: unknown) => this.#log.error('health command stopped by a bug', { reason: String(error) }))
  }

  async #round(): Promise<void> {
    const { command, intervalMs } = this.#options
    const { exitCode, line } = await command.run(intervalMs)
    if (this.#stopped) return
    this.#take(exitCode, line)
    const waitMs = this.#watch.undecided ? Math.min(againMs, intervalMs) : intervalMs
    this.#timer = this.#clock.after(waitMs, () => this.start())
  }

  #take(exitCode: number | undefined, line: string): void {
    const { suspect, reason } = this.#watch
    this.#watch.feed({ outcome: outcomeOf(exitCode), line: line === '' ? `exit code ${exitCode}` : line })
    if (suspect === this.#watch.suspect && reason === this.#watch.reason) return
    if (suspect !== this.#watch.suspect) {
      const told = { suspect: this.#watch.suspect, reason: this.#watch.reason }
      this.#log.warn('the word of the health command changed', told)
    }
    this.#changed()
  }

  /** For a heartbeat. */
  get message(): holdfast.v1.NodeCheck.$Properties {
    return { suspect: this.#watch.suspect, reason: this.#watch.reason }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#options.command.stop()
  }
}
