/**
 * Runs drills started from the page, one at a time, on a temporary or the live cluster. It keeps their events, so that a page
 * opened later sees the whole drill. Memory is bounded: a very long drill drops its oldest steps and slices.
 */

import { Ring } from '../base/ring.ts'
import type { DrillEvent, DrillPhase, DrillReport, DrillRunner, LoadSlice, TimelinePoint } from '../drills/types.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import type { DrillView } from './protocol.ts'

const stepsMax = 500
/** Twenty minutes. */
const slicesMax = 12_000

type Work = (watch: (event: DrillEvent) => void, signal: AbortSignal) => Promise<DrillReport>

interface Drill {
  readonly number: number
  readonly scenario: string
  readonly isLive: boolean
  readonly startedMs: number
  readonly stop: AbortController
  readonly steps: Ring<{ readonly atMs: number; readonly text: string }>
  readonly slices: Ring<LoadSlice>
  /** Total slices received, including dropped ones. */
  sliceCount: number
  readonly points: TimelinePoint[]
  t0Ms: number | null
  phase: DrillPhase
  report: DrillReport | undefined
  error: string | undefined
}

function push<T>(ring: Ring<T>, item: T): void {
  if (ring.full) ring.shift()
  ring.push(item)
}

export class DrillManager {
  readonly #runner: DrillRunner | undefined
  #drill: Drill | undefined
  #ended: Promise<void> = Promise.resolve()

  /** Without a runner, it starts no temporary cluster. */
  constructor(runner: DrillRunner | undefined) {
    this.#runner = runner
  }

  /** Throws ALREADY_EXISTS while another drill runs, NOT_FOUND for an unknown scenario. */
  start(scenario: string): void {
    const runner = this.#runner
    if (runner === undefined)
      throw new StoreError(
        'NOT_FOUND',
        'temporary clusters are available only when the console listens on a loopback address',
      )
    if (!runner.scenarios.some(({ name }) => name === scenario))
      throw new StoreError('NOT_FOUND', 'there is no such drill')
    this.#start(scenario, false, (watch, signal) => runner.run({ scenario }, watch, signal))
  }

  /** Throws ALREADY_EXISTS while another drill runs. */
  startLive(scenario: string, work: Work): void {
    this.#start(scenario, true, work)
  }

  #start(scenario: string, isLive: boolean, work: Work): void {
    if (this.#running !== undefined) {
      throw new StoreError(
        'ALREADY_EXISTS',
        `the drill ${this.#running.scenario} is still running: only one drill can run at a time`,
      )
    }
    const drill: Drill = {
      number: (this.#drill?.number ?? 0) + 1,
      scenario,
      isLive,
      startedMs: Date.now(),
      stop: new AbortController(),
      steps: new Ring(stepsMax),
      slices: new Ring(slicesMax),
      sliceCount: 0,
      points: [],
      t0Ms: null,
      phase: 'start',
      report: undefined,
      error: undefined,
    }
    this.#drill = drill
    this.#ended = this.#run(drill, work)
  }

  /** Cancels the running drill, which removes its cluster or undoes its fault. */
  stop(): void {
    this.#running?.stop.abort(new StoreError('CANCELLED', 'it was stopped from the console'))
  }

  stopLive(): void {
    if (this.#running?.isLive === true) this.stop()
  }

  /** Resolves when the drill has been cleaned up. */
  async close(): Promise<void> {
    this.stop()
    await this.#ended
  }

  /** `from` is the number of slices that the client already has. */
  view(from: number): DrillView {
    return {
      scenarios: this.#runner?.scenarios ?? [],
      drill: this.#drill === undefined ? null : viewOf(this.#drill, from),
    }
  }

  get report(): DrillReport | undefined {
    return this.#drill?.report
  }

  get #running(): Drill | undefined {
    const drill = this.#drill
    return drill?.report === undefined && drill?.error === undefined ? drill : undefined
  }

  async #run(drill: Drill, work: Work): Promise<void> {
    const { scenario, stop } = drill
    try {
      drill.report = await work((event) => note(drill, event), stop.signal)
    } catch (error) {
      drill.error = asStoreError(error, `the drill ${scenario}`).message
    }
  }
}

function note(drill: Drill, event: DrillEvent): void {
  if (event.kind === 'phase') drill.phase = event.phase
  else if (event.kind === 'step') push(drill.steps, { atMs: event.atMs, text: event.text })
  else if (event.kind === 'point') {
    if (event.point.name === 'T0') drill.t0Ms = event.atMs
    drill.points.push(event.point)
  } else if (event.kind === 'load') {
    push(drill.slices, event.slice)
    drill.sliceCount++
  }
}

function viewOf(drill: Drill, from: number): NonNullable<DrillView['drill']> {
  const { number, scenario, startedMs, steps, slices, sliceCount, points, t0Ms, phase, report, error } = drill
  const forgotten = sliceCount - slices.length
  return {
    number,
    scenario,
    isLive: drill.isLive,
    startedMs,
    phase,
    steps: steps.items(),
    points,
    t0Ms,
    slicesFrom: Math.min(sliceCount, Math.max(from, forgotten)),
    slices: slices.items().slice(Math.max(0, from - forgotten)),
    state: error !== undefined ? 'failed' : report === undefined ? 'running' : 'done',
    error: error ?? null,
  }
}
