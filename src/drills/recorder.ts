/**
 * Records the phases, steps and timeline of a drill that has its own runner, and emits each as an event. It takes times
 * on the wall clock, and derives its own from the monotonic clock, so that a step of the wall clock distorts nothing.
 */

import { StoreError } from '../model/errors.ts'
import type { Clock } from '../ports/clock.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../sdk/call/scope.ts'
import { measureDefaultMs, recoveryTimeoutDefaultMs } from './run.ts'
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

interface Timed {
  readonly atMs: number
  readonly text: string
}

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

  #nowMs(): number {
    return this.#parts.clock.monotonicMs() + this.offsetMs
  }

  phase(phase: DrillPhase): void {
    this.#parts.emit({ kind: 'phase', atMs: Math.round(this.#nowMs()), phase })
  }

  step(text: string): void {
    const step = { atMs: Math.round(this.#nowMs()), text }
    this.#steps.push(step)
    this.#parts.emit({ kind: 'step', ...step })
  }

  /** The time of the slice is on the monotonic clock. */
  slice(slice: LoadSlice): void {
    const atMs = Math.round(slice.atMs + this.offsetMs)
    this.#parts.emit({ kind: 'load', atMs, slice: { ...slice, atMs } })
  }

  /** T0 must come first. */
  point(name: TimelineName, what: string, atMs = this.#nowMs()): void {
    if (name === 'T0') this.#t0Ms = atMs
    const point = { name, atMs: Math.round(atMs - this.#t0Ms), what }
    this.#points.set(name, point)
    this.#parts.emit({ kind: 'point', atMs: Math.round(atMs), point })
  }

  pointOf(name: TimelineName): TimelinePoint | undefined {
    return this.#points.get(name)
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

  /** Completes the report with what was recorded, and emits it. */
  report(found: Omit<DrillReport, 'passed' | 't0Ms' | 'timeline' | 'steps' | 'checks' | 'incidents'>): DrillReport {
    const { scenario, ...rest } = found
    const report: DrillReport = {
      scenario,
      passed: found.failures.length === 0,
      t0Ms: Math.round(this.#t0Ms),
      timeline: timelineNames.map((name) => this.#points.get(name) ?? { name, atMs: null, what: 'not reached' }),
      steps: since(this.#t0Ms, this.#steps),
      checks: [],
      incidents: [],
      ...rest,
    }
    this.#parts.emit({ kind: 'report', atMs: Math.round(this.#nowMs()), report })
    return report
  }
}

/** The same events, with times since `startMs`. */
export function since(startMs: number, events: readonly Timed[]): Timed[] {
  return events.map(({ atMs, text }) => ({ atMs: Math.round(atMs - startMs), text }))
}
