/**
 * One drill from beginning to end: load, baseline, failure, recovery, every acknowledged byte read again, report.
 *
 * Nothing is touched before the check of the blast radius has passed, unless the cluster was made for the drill. Whatever was
 * done to nodes of a cluster that lives on is undone, also when the drill is interrupted or fails.
 */

import { compareService, type ServiceTolerances, tolerancesDefault, waitLimitUs } from '../core/health/service.ts'
import type { ServiceLevel } from '../core/meta/schema/records.ts'
import { asStoreError, isStoreError, StoreError } from '../model/errors.ts'
import type { Clock } from '../ports/clock.ts'
import type { Hands } from '../ports/fault-injector.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import type { Incident } from '../sdk/api/incident-types.ts'
import { sleep } from '../sdk/call/scope.ts'
import type { Store } from '../sdk/api/types.ts'
import { CpuWatch } from './cpu-watch.ts'
import { Load, type Verified } from './load.ts'
import type { Scenario } from './scenarios.ts'
import { Stage } from './stage.ts'
import { dangerOf, type Hit, otherFailure, troubleOf } from './state.ts'
import {
  type DrillCheck,
  type DrillEvent,
  type DrillPhase,
  type DrillReport,
  type DrillRequest,
  timelineNames,
} from './types.ts'

/** The cluster that a drill runs on. */
export interface DrillWorld {
  readonly clock: Clock
  readonly store: Store
  readonly hands: Hands
  /** For the report, for example "a local cluster made for the drill". */
  readonly about: string
  readonly settings: readonly string[]
  /** It was made for this drill: nobody else's data is there, and nothing has to be put back. */
  readonly disposable: boolean
}

const measureDefaultMs = 10_000
const warmDefaultMs = 5000
const patienceDefaultMs = 60_000
/** Clients have been served as before for so long: the failure is over for them. */
const steadyMs = 3000
const lookMs = 500
const readyMaxMs = 60_000
/** A failure of something else is believed when it is seen so often in a row. */
const realLooks = 2

/** A time on the monotonic clock. */
interface Span {
  readonly fromMs: number
  readonly toMs: number
}

interface Findings {
  readonly baseline: Span
  readonly recovery: Span
  readonly verified: Verified
  readonly incidents: readonly Incident[]
}

/** A new cluster takes a moment until all its nodes have reported. Rejects with TIMEOUT when it is not whole after a minute. */
export async function untilWhole(
  { clock, store }: Pick<DrillWorld, 'clock' | 'store'>,
  signal: AbortSignal,
): Promise<void> {
  const endMs = clock.monotonicMs() + readyMaxMs
  for (;;) {
    const status = await store.admin.status({ signal })
    const trouble = troubleOf(status)
    if (trouble === undefined) return
    if (clock.monotonicMs() > endMs) throw new StoreError('TIMEOUT', `the cluster is not ready: ${trouble}`)
    await sleep(clock, lookMs / 5, signal)
  }
}

class Drill {
  readonly #world: DrillWorld
  readonly #scenario: Scenario
  readonly #request: DrillRequest
  readonly #emit: (event: DrillEvent) => void
  /** Aborted by whoever started the drill, and by a failure that is not its own. */
  readonly #signal: AbortSignal
  readonly #real = new AbortController()
  readonly #tolerances: ServiceTolerances
  readonly #load: Load
  readonly #cpu: CpuWatch
  readonly #bucket: string
  readonly #failures: string[] = []
  readonly #seed: number
  #hit: Hit = { storage: [], meta: [] }
  /** What could not be undone. */
  leftBehind: string | undefined

  constructor(
    world: DrillWorld,
    scenario: Scenario,
    request: DrillRequest,
    emit: (event: DrillEvent) => void,
    signal: AbortSignal,
  ) {
    const { clock, store, hands } = world
    this.#world = world
    this.#scenario = scenario
    this.#request = request
    this.#seed = request.seed ?? 1
    this.#emit = emit
    this.#signal = AbortSignal.any([signal, this.#real.signal])
    this.#tolerances = { ...tolerancesDefault, ...request.tolerances }
    this.#bucket = `holdfast-drill-${clock.wallMs()}`
    this.#cpu = new CpuWatch(clock, hands)
    const offsetMs = clock.wallMs() - clock.monotonicMs()
    this.#load = new Load({
      clock,
      store,
      bucket: this.#bucket,
      seed: this.#seed,
      signal: this.#signal,
      onSlice: (slice) => {
        const atMs = Math.round(slice.atMs + offsetMs)
        emit({ kind: 'load', atMs, slice: { ...slice, atMs } })
      },
    })
  }

  #phase(phase: DrillPhase): void {
    this.#emit({ kind: 'phase', atMs: this.#world.clock.wallMs(), phase })
  }

  async run(): Promise<DrillReport> {
    this.#phase('start')
    if (this.#world.disposable) await untilWhole(this.#world, this.#signal)
    this.#hit = await checkDrill(this.#world, this.#scenario, this.#request, this.#signal)
    const before = await this.#world.store.admin.status({ signal: this.#signal })
    const stage = new Stage({
      ...this.#world,
      load: this.#load,
      emit: this.#emit,
      signal: this.#signal,
      recorded: this.#scenario.recorded,
      silenceTells: this.#hit.meta.length > 0,
    })
    let found: Findings
    const guard = new AbortController()
    if (!this.#world.disposable) this.#giveWay(guard.signal).catch(() => undefined)
    try {
      const baseline = await this.#measured()
      stage.incidentsBefore = await this.#untilQuiet()
      // Another meta node may lead by now.
      const hit = this.#scenario.aim(await this.#world.store.admin.status({ signal: this.#signal }), this.#seed)
      this.#hit = hit
      this.#phase('failure')
      await this.#play(() => this.#scenario.play(stage, hit))
      stage.end()
      const recovery = await this.#recovered(stage, baseline)
      this.#phase('verification')
      await this.#load.stop()
      const verified = await this.#load.verify()
      found = { baseline, recovery, verified, incidents: await this.#incidents(stage) }
    } finally {
      guard.abort()
      this.#cpu.stop()
      stage.end()
      await this.#load.stop().catch(() => undefined)
      if (!this.#world.disposable) await this.#cleanUp(stage)
    }
    return this.#report(before, stage, found)
  }

  /** Ends the drill, and so undoes what it did, when something else fails in a cluster that people use. */
  async #giveWay(done: AbortSignal): Promise<void> {
    const { clock, store } = this.#world
    for (let seen = 0; ; ) {
      await sleep(clock, 2 * lookMs, done)
      // Without a leader nobody can say, and the next one will.
      const status = await store.admin.status({ signal: done }).catch(() => undefined)
      const other = status === undefined ? undefined : otherFailure(status, this.#hit)
      seen = other === undefined ? 0 : seen + 1
      if (seen < realLooks) continue
      const why = `${other} while the drill went on: it was ended, and what it did is undone`
      this.#real.abort(new StoreError('CONDITION_FAILED', why))
      return
    }
  }

  /**
   * An incident that is open would take in the failure that is to come, and its times with it. Resolves with the newest one that is over:
   * what comes after it belongs to the drill.
   */
  async #untilQuiet(): Promise<number> {
    const { clock, store } = this.#world
    const endMs = clock.monotonicMs() + readyMaxMs
    for (;;) {
      const { incidents } = await store.admin.status({ signal: this.#signal })
      const open = incidents.filter((incident) => incident.open)
      if (open.length === 0) return incidents[0]?.id ?? 0
      if (clock.monotonicMs() > endMs) return Math.min(...open.map(({ id }) => id)) - 1
      await sleep(clock, lookMs, this.#signal)
    }
  }

  async #measured(): Promise<Span> {
    const { clock } = this.#world
    const { warmMs = warmDefaultMs, measureMs = measureDefaultMs } = this.#request
    this.#phase('warm-up')
    await this.#load.prepare()
    this.#load.start()
    this.#cpu.run().catch(() => undefined)
    await sleep(clock, warmMs, this.#signal)
    this.#phase('baseline')
    const fromMs = clock.monotonicMs()
    await sleep(clock, measureMs, this.#signal)
    return { fromMs, toMs: clock.monotonicMs() }
  }

  /** A cluster that does not recover is a finding, not the end of the drill: what is there is still verified. */
  async #play(play: () => Promise<void>): Promise<void> {
    try {
      await play()
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'TIMEOUT' || this.#signal.aborted) throw error
      this.#failures.push(error.message)
    }
  }

  #limitMs(baseline: Span): number {
    // Seconds differ without any failure: the slowest one before it is what a single second is compared with.
    const slowestMs = this.#load.series.slowestSecondMs(baseline.fromMs, baseline.toMs)
    return waitLimitUs({ waitUs: slowestMs * 1000 }, this.#tolerances) / 1000
  }

  /**
   * Resolves with the time to compare, when clients are served as before and the cluster has closed its records, or when
   * patience is over.
   */
  async #recovered(stage: Stage, baseline: Span): Promise<Span> {
    const { clock } = this.#world
    const { measureMs = measureDefaultMs, patienceMs = patienceDefaultMs } = this.#request
    this.#phase('recovery')
    const limitMs = this.#limitMs(baseline)
    const beganMs = clock.monotonicMs()
    for (;;) {
      await sleep(clock, lookMs, this.#signal)
      const toMs = clock.monotonicMs()
      const isSteady = this.#steady(stage, beganMs, toMs, limitMs)
      const span = { fromMs: toMs - measureMs, toMs }
      if (span.fromMs < beganMs) continue
      if (isSteady && this.#holds(baseline, span) && (await this.#closed(stage))) return span
      if (span.fromMs < beganMs + patienceMs) continue
      stage.point('T4', null, `clients still wait longer than ${Math.round(limitMs)} ms`)
      return span
    }
  }

  /** True once clients have been served as before for a while after the repair: what comes later is not the failure's doing. */
  #steady(stage: Stage, beganMs: number, toMs: number, limitMs: number): boolean {
    if (stage.pointOf('T4') !== undefined) return true
    const slowMs = this.#load.series.lastSlowMs(stage.t0MonotonicMs, toMs, limitMs)
    if (toMs - Math.max(beganMs, slowMs ?? 0) < steadyMs) return false
    if (slowMs === undefined) stage.point('T4', 0, 'clients never waited noticeably longer than before')
    else stage.point('T4', slowMs - stage.t0MonotonicMs, 'clients wait no longer than before')
    return true
  }

  #holds(baseline: Span, span: Span): boolean {
    return this.#checks(baseline, span).every(({ verdict }) => verdict !== 'failed')
  }

  async #closed(stage: Stage): Promise<boolean> {
    const status = await this.#world.store.admin.status({ signal: this.#signal })
    return stage.incidents(status).every(({ open }) => !open)
  }

  #level({ fromMs, toMs }: Span): ServiceLevel | undefined {
    const level = this.#load.series.level(fromMs, toMs)
    if (level === undefined) return undefined
    return { ...level, cpu: Math.round((this.#cpu.share(fromMs, toMs) ?? 0) * 1e6) }
  }

  #checks(baseline: Span, recovery: Span): DrillCheck[] {
    const tolerances = this.#tolerances
    const of = {
      'response-time': { unit: 1000, tolerance: tolerances.responseTime },
      throughput: { unit: 1, tolerance: tolerances.throughput },
      'error-rate': { unit: 1e6, tolerance: tolerances.errorRate },
      cpu: { unit: 1e6, tolerance: tolerances.cpu },
    }
    const cpuKnown = [baseline, recovery].every((span) => this.#cpu.share(span.fromMs, span.toMs) !== undefined)
    return compareService(this.#level(baseline), this.#level(recovery), tolerances).map((figure) => {
      const { name, before, after, verdict } = figure
      const { unit, tolerance } = of[name]
      const isKnown = name !== 'cpu' || cpuKnown
      return {
        name,
        before: before / unit,
        after: after / unit,
        tolerance,
        verdict: isKnown ? verdict : 'not-measured',
      }
    })
  }

  /** With their decisions. */
  async #incidents(stage: Stage): Promise<Incident[]> {
    const { admin } = this.#world.store
    const listed = stage.incidents(await admin.status({ signal: this.#signal }))
    return Promise.all(listed.reverse().map(({ id }) => admin.incidents.get(id, { signal: this.#signal })))
  }

  /** Not under the drill's signal: who interrupts a drill wants the nodes back all the same. */
  async #cleanUp(stage: Stage): Promise<void> {
    this.#phase('clean-up')
    // Twice: the Ctrl-C that ends a drill may end the command that was to undo something, too.
    await this.#undo(stage, () => stage.restore().catch(() => stage.restore()))
    await this.#undo(stage, () => this.#load.remove())
    if (this.#signal.aborted) return
    await this.#undo(stage, async () => {
      await stage.back().catch((error: unknown) => {
        // Nothing is left to be done, and who interrupts does not wait.
        if (!this.#signal.aborted) throw error
      })
    })
  }

  /** What cannot be undone keeps nothing else from it. */
  async #undo(stage: Stage, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      const left = stage.left.length === 0 ? '' : ` (${stage.left.join(', ')})`
      const failure = `not everything was put back${left}: ${asStoreError(error, 'clean up').message}`
      stage.step(failure)
      this.#failures.push(failure)
      this.leftBehind ??= failure
    }
  }

  #report(
    { meta, nodes }: ClusterStatus,
    stage: Stage,
    { baseline, recovery, verified, incidents }: Findings,
  ): DrillReport {
    const { name, title, about, needs } = this.#scenario
    const { series, counts } = this.#load
    const checks = this.#checks(baseline, recovery)
    const failures = [...this.#failures]
    if (verified.lost.length > 0) failures.push(`${verified.lost.length} objects are not as they were acknowledged`)
    for (const check of checks) if (check.verdict === 'failed') failures.push(`${check.name} is out of tolerance`)
    const zones = new Set(nodes.map(({ zone }) => zone)).size
    const size = `${meta.length} meta and ${nodes.length} storage nodes in ${zones} zone${zones === 1 ? '' : 's'}`
    const report: DrillReport = {
      scenario: { name, title, about, needs },
      passed: failures.length === 0,
      failures,
      t0Ms: stage.t0Ms,
      timeline: timelineNames.map(
        (point) =>
          stage.pointOf(point) ?? {
            name: point,
            atMs: null,
            what: point === 'T2' ? 'nothing to repair' : 'it did not come',
          },
      ),
      steps: stage.steps.map(({ atMs, text }) => ({ atMs: atMs - stage.t0Ms, text })),
      checks,
      load: {
        seed: this.#seed,
        ...counts,
        errors: this.#load.errors.map(({ atMs, text }) => ({ atMs: Math.round(atMs - stage.t0MonotonicMs), text })),
        longestGapMs: series.longestGapMs(stage.t0MonotonicMs, recovery.toMs),
      },
      verified,
      series: series.columns(baseline.fromMs, recovery.toMs, stage.t0MonotonicMs),
      incidents,
      cluster: { about: `${this.#world.about}: ${size}`, settings: this.#world.settings },
    }
    this.#emit({ kind: 'report', atMs: this.#world.clock.wallMs(), report })
    return report
  }
}

/**
 * Whom the scenario would hit. Rejects with CONDITION_FAILED when the hands cannot do it, or when it could cost anybody data or
 * service; touches nothing.
 */
export async function checkDrill(
  { store, hands, about, disposable }: DrillWorld,
  { name, needs, aim }: Scenario,
  { seed = 1 }: DrillRequest,
  signal: AbortSignal,
): Promise<Hit> {
  const missing = needs.filter((action) => !hands.abilities.has(action))
  if (missing.length > 0) {
    const message = `${name} is refused: nobody can ${missing.join(' or ')} a node of ${about}: leave out --live and --compose to run it on a cluster of its own`
    throw new StoreError('CONDITION_FAILED', message)
  }
  const status = await store.admin.status({ signal })
  const hit = aim(status, seed)
  const danger = disposable ? undefined : dangerOf(status, hit)
  if (danger === undefined) return hit
  throw new StoreError('CONDITION_FAILED', `${name} is refused, nothing was touched: ${danger}`)
}

/**
 * Runs a scenario. Resolves with the report also when the drill did not pass. Rejects as `checkDrill` does, and with CANCELLED after
 * an abort.
 */
export async function runDrill(
  world: DrillWorld,
  scenario: Scenario,
  request: DrillRequest,
  emit: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  const drill = new Drill(world, scenario, request, emit, signal)
  try {
    return await drill.run()
  } catch (error) {
    const failure = asStoreError(error, `the drill ${scenario.name}`)
    // Who interrupted it says that everything is cleaned up.
    if (drill.leftBehind !== undefined) throw new StoreError(failure.code, drill.leftBehind, { cause: failure })
    throw failure
  }
}
