/** Keeps the outcomes of a process's background tasks. It has no timer: a task's state is derived when it is read. */

import { brokenAssertionIn } from '../base/assert.ts'
import { isStoreError } from '../model/errors.ts'
import { dependencyErrors, taskLimits, type TaskReport, type TaskState } from '../model/tasks/tasks.ts'
import type { Clock } from '../ports/clock.ts'
import type { Task, TaskOptions, Tasks } from '../ports/tasks.ts'

/** A series of errors must last this long and have this many errors before the task counts as failing. */
const failingMs = 20_000
const failuresInRowMin = 3
/** With successes between the errors, as when one item always fails and the passes without it succeed. */
const failuresMixedMin = 10
/** After two successes, a series ends when it has had no error for this long. */
const quietMs = 2 * 60_000
/** Otherwise it ends after this long, because work that is not tried again has become unnecessary. */
const abandonedMs = 2 * 3_600_000

type Monotonic = Pick<Clock, 'monotonicMs'>

interface ErrorSeries {
  readonly firstMs: number
  lastMs: number
  count: number
  /** Errors since the last success, and the time of the first of them. */
  inRow: number
  rowMs: number
  /** How often an error followed a success. */
  relapses: number
  /** The same since the last two successes in a row. A retry can succeed only because the failed pass dropped its work. */
  alternations: number
  /** Since the last error. */
  successes: number
}

class RecordedTask implements Task {
  readonly #clock: Monotonic
  readonly #name: string
  readonly #options: TaskOptions
  readonly close: () => void
  #running = 0
  #activeMs: number
  #successes = 0
  #failures = 0
  #successMs: number | undefined
  #error: { readonly atMs: number; readonly text: string } | undefined
  #series: ErrorSeries | undefined
  #waitingSinceMs: number | undefined
  #lastingSinceMs = 0
  #broken: Error | undefined

  constructor(clock: Monotonic, name: string, options: TaskOptions, close: () => void) {
    this.#clock = clock
    this.#name = name
    this.#options = options
    this.close = close
    this.#activeMs = clock.monotonicMs()
  }

  run<T>(pass: () => Promise<T>): Promise<T> {
    if (this.#broken !== undefined) return Promise.reject(this.#broken)
    if (this.#running++ === 0) this.progressed()
    const failures = this.#failures
    let result: Promise<T>
    try {
      result = pass()
    } catch (error) {
      result = Promise.reject(error)
    }
    result.then(
      () => {
        this.#running--
        if (this.#failures === failures) this.succeeded()
        else this.progressed()
      },
      (error: unknown) => {
        this.#running--
        this.failed(error)
      },
    )
    return result
  }

  progressed(): void {
    this.#activeMs = this.#clock.monotonicMs()
  }

  succeeded(): void {
    this.progressed()
    this.#successes++
    this.#successMs = this.#activeMs
    this.#waitingSinceMs = undefined
    if (this.#series === undefined) return
    this.#series.inRow = 0
    if (++this.#series.successes > 1) this.#series.alternations = 0
  }

  failed(error: unknown): void {
    if (this.#broken !== undefined) return
    this.progressed()
    const nowMs = this.#activeMs
    const text = error instanceof Error ? error.message : String(error)
    if (nowMs - (this.#error?.atMs ?? nowMs) > this.#abandonedMs) this.#waitingSinceMs = undefined
    if (!this.#isLasting(nowMs)) this.#lastingSinceMs = nowMs
    this.#failures++
    this.#error = { atMs: nowMs, text: text.slice(0, taskLimits.textLengthMax) }
    this.#broken = brokenAssertionIn(error)
    if (isStoreError(error) && dependencyErrors.has(error.code)) {
      this.#waitingSinceMs ??= nowMs
      return
    }
    this.#waitingSinceMs = undefined
    const fresh = {
      firstMs: nowMs,
      lastMs: nowMs,
      count: 0,
      inRow: 0,
      rowMs: nowMs,
      relapses: 0,
      alternations: 0,
      successes: 0,
    }
    const series = this.#openSeries(nowMs) ?? fresh
    if (series.inRow++ === 0) {
      series.rowMs = nowMs
      if (series.count > 0) series.relapses++
    }
    if (series.successes === 1) series.alternations++
    series.successes = 0
    series.count++
    series.lastMs = nowMs
    this.#series = series
  }

  #isLasting(nowMs: number): boolean {
    return this.#error !== undefined && nowMs - this.#error.atMs < (this.#options.failsForMs ?? 0)
  }

  get #abandonedMs(): number {
    return abandonedMs + (this.#options.everyMs ?? 0)
  }

  #openSeries(nowMs: number): ErrorSeries | undefined {
    const series = this.#series
    return series && nowMs - series.lastMs <= (series.successes < 2 ? this.#abandonedMs : quietMs) ? series : undefined
  }

  /** The state, and when it began. */
  #state(nowMs: number): [TaskState, number] {
    const errorMs = this.#error?.atMs ?? nowMs
    if (this.#broken !== undefined) return ['stopped', errorMs]
    const { stallMs = taskLimits.stallMs, everyMs = Number.POSITIVE_INFINITY } = this.#options
    if (this.#isLasting(nowMs)) return ['failing', this.#lastingSinceMs]
    if (nowMs - this.#activeMs > stallMs + (this.#running > 0 ? 0 : everyMs)) return ['stalled', this.#activeMs]
    const series = this.#openSeries(nowMs)
    if (series !== undefined) {
      const { inRow, relapses, alternations, rowMs, firstMs, lastMs } = series
      const isRecurring =
        alternations >= failuresInRowMin || (relapses >= failuresMixedMin && nowMs - lastMs <= quietMs)
      if (isRecurring && lastMs - firstMs >= failingMs) return ['failing', firstMs]
      if (inRow >= failuresInRowMin && lastMs - rowMs >= failingMs) return ['failing', rowMs]
    }
    if (this.#waitingSinceMs !== undefined && nowMs - errorMs <= this.#abandonedMs) {
      return ['waiting', this.#waitingSinceMs]
    }
    if (series !== undefined && series.inRow > 0) return ['retrying', series.rowMs]
    if (this.#running > 0) return ['running', nowMs]
    return [this.#successes > 0 ? 'ok' : 'idle', nowMs]
  }

  report(nowMs: number): TaskReport {
    const [state, sinceMs] = this.#state(nowMs)
    const age = (atMs: number): number => Math.round(nowMs - atMs)
    return {
      name: this.#name,
      instance: this.#options.instance ?? '',
      state,
      stateMs: age(sinceMs),
      successes: this.#successes,
      failures: this.#failures,
      ...(this.#successMs !== undefined && { successAgeMs: age(this.#successMs) }),
      ...(this.#error && { errorAgeMs: age(this.#error.atMs) }),
      error: this.#error?.text ?? '',
      coveredBy: [...(this.#options.coveredBy ?? [])],
    }
  }
}

export class TaskRegistry implements Tasks {
  readonly #clock: Monotonic
  readonly #tasks = new Map<string, RecordedTask>()

  constructor(clock: Monotonic) {
    this.#clock = clock
  }

  register(name: string, options: TaskOptions = {}): Task {
    const key = options.instance === undefined ? name : `${name}\n${options.instance}`
    const known = this.#tasks.get(key)
    if (known !== undefined) return known
    const task: RecordedTask = new RecordedTask(this.#clock, name, options, () => {
      if (this.#tasks.get(key) === task) this.#tasks.delete(key)
    })
    this.#tasks.set(key, task)
    return task
  }

  list(): TaskReport[] {
    const nowMs = this.#clock.monotonicMs()
    return [...this.#tasks.values()].map((task) => task.report(nowMs))
  }
}
