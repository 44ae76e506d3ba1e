/**
 * Records the phases, steps and timeline of a drill, and emits each as an event. It takes times on the wall clock, and
 * derives its own from the monotonic clock, so that a step of the wall clock distorts nothing.
 */

import { type ErrorCode, isStoreError, StoreError } from '../model/errors.ts'
import type { Clock } from '../ports/clock.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../sdk/call/scope.ts'
import {
  type DrillEvent,
  type DrillPhase,
  type DrillReport,
  type DrillRequest,
  type LoadSlice,
  type TimelineName,
  timelineNames,
  type TimelinePoint,
} from './types.ts'

export const measureDefaultMs = 10_000
const warmDefaultMs = 5000
export const recoveryTimeoutDefaultMs = 60_000

interface Timed {
  readonly atMs: number
  readonly text: string
}

/** The part of a report that each drill supplies. */
type Found = Omit<DrillReport, 'passed' | 't0Ms' | 'timeline' | 'steps' | 'checks' | 'incidents'> &
  Partial<Pick<DrillReport, 'checks' | 'incidents'>>

export interface RecorderParts {
  readonly clock: Clock
  readonly request: DrillRequest
  readonly emit: (event: DrillEvent) => void
  readonly signal: AbortSignal
}

export class Recorder {
  /** The wall clock minus the monotonic clock. */
  readonly offsetMs: number
  readonly #parts: RecorderParts
  readonly #points = new Map<TimelineName, TimelinePoint>()
  readonly #steps: Timed[] = []
  #t0Ms = 0

  constructor(parts: RecorderParts) {
    this.#parts = parts
    this.offsetMs = parts.clock.wallMs() - parts.clock.monotonicMs()
  }

  /** The time of the failure, or 0 before it. */
  get t0Ms(): number {
    return this.#t0Ms
  }

  nowMs(): number {
    return this.#parts.clock.monotonicMs() + this.offsetMs
  }

  phase(phase: DrillPhase): void {
    this.#parts.emit({ kind: 'phase', atMs: Math.round(this.nowMs()), phase })
  }

  step(text: string): void {
    const step = { atMs: Math.round(this.nowMs()), text }
    this.#steps.push(step)
    this.#parts.emit({ kind: 'step', ...step })
  }

  /** The time of the slice is on the monotonic clock. */
  slice(slice: LoadSlice): void {
    const atMs = Math.round(slice.atMs + this.offsetMs)
    this.#parts.emit({ kind: 'load', atMs, slice: { ...slice, atMs } })
  }

  /** T0 must come first. */
  point(name: TimelineName, what: string, atMs = this.nowMs()): void {
    if (name === 'T0') this.#t0Ms = atMs
    this.#add({ name, atMs: Math.round(atMs - this.#t0Ms), what }, atMs)
  }

  /** For a point that is found by polling: the first call counts. `sinceT0Ms` is null if the point does not apply. */
  pointOnce(name: TimelineName, sinceT0Ms: number | null, what: string): void {
    if (this.#points.has(name)) return
    this.#add({ name, atMs: sinceT0Ms === null ? null : Math.max(0, Math.round(sinceT0Ms)), what }, this.nowMs())
  }

  #add(point: TimelinePoint, atMs: number): void {
    this.#points.set(point.name, point)
    this.#parts.emit({ kind: 'point', atMs: Math.round(atMs), point })
  }

  pointOf(name: TimelineName): TimelinePoint | undefined {
    return this.#points.get(name)
  }

  /** Lets the load run for the warm-up period. */
  warmUp(): Promise<void> {
    const { clock, request, signal } = this.#parts
    return sleep(clock, request.warmMs ?? warmDefaultMs, signal)
  }

  /** Lets the load run for the measurement period. */
  measure(): Promise<void> {
    const { clock, request, signal } = this.#parts
    return sleep(clock, request.measureMs ?? measureDefaultMs, signal)
  }

  /** Runs `work` within the recovery timeout. Throws TIMEOUT. */
  async within<T>(what: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, request, signal } = this.#parts
    const timeoutMs = request.patienceMs ?? recoveryTimeoutDefaultMs
    const scope = new Scope(clock, { signal, timeoutMs }, what)
    try {
      return await withSignal(work(scope.signal), scope.signal)
    } catch (error) {
      throwIfAborted(signal)
      if (!scope.signal.aborted) throw error
      throw new StoreError('TIMEOUT', `${what} took more than ${timeoutMs} ms: raise --recovery-timeout`, {
        cause: error,
      })
    } finally {
      scope.close()
    }
  }

  /**
   * Returns the message of the StoreError that ends `work`, so that the drill fails with a report. Throws after an abort,
   * and for any other error or a code other than `only`.
   */
  async failureOf(work: () => Promise<void>, only?: ErrorCode): Promise<string | undefined> {
    try {
      await work()
      return undefined
    } catch (error) {
      if (only !== undefined && isStoreError(error) && error.code !== only) throw error
      throwIfAborted(this.#parts.signal)
      if (!isStoreError(error)) throw error
      return error.message
    }
  }

  /** Completes the report with what was recorded, and emits it. `absent` describes points that were not recorded. */
  report({ scenario, failures, ...rest }: Found, absent: Partial<Record<TimelineName, string>> = {}): DrillReport {
    const report: DrillReport = {
      scenario,
      passed: failures.length === 0,
      failures,
      t0Ms: Math.round(this.#t0Ms),
      timeline: timelineNames.map(
        (name) => this.#points.get(name) ?? { name, atMs: null, what: absent[name] ?? 'not reached' },
      ),
      steps: since(this.#t0Ms, this.#steps),
      checks: [],
      incidents: [],
      ...rest,
    }
    this.#parts.emit({ kind: 'report', atMs: Math.round(this.nowMs()), report })
    return report
  }
}

/** The same events, with times since `startMs`. */
export function since(startMs: number, events: readonly Timed[]): Timed[] {
  return events.map(({ atMs, text }) => ({ atMs: Math.round(atMs - startMs), text }))
}
