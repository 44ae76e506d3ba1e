/**
 * Runs one drill: workload, baseline, failure, recovery, verification of every acknowledged byte, report.
 *
 * Unless the cluster is disposable, no fault is injected before the blast-radius check passes, and every fault is
 * undone afterwards, even if the drill is interrupted or fails.
 */

import { compareService, type ServiceTolerances, tolerancesDefault, waitLimitUs } from '../core/health/service.ts'
import type { ServiceLevel } from '../core/meta/schema/records.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import type { Clock } from '../ports/clock.ts'
import type { FaultInjector } from '../ports/fault-injector.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import type { Incident } from '../sdk/api/incident-types.ts'
import { sleep } from '../sdk/call/scope.ts'
import type { Store } from '../sdk/api/types.ts'
import { CpuWatch } from './cpu-watch.ts'
import { Load, type Verified } from './load.ts'
import type { LoadClient } from './clients/load-client.ts'
import type { DiskBackups } from './metadata/disk-backups.ts'
import { measureDefaultMs, Recorder, recoveryTimeoutDefaultMs, since } from './recorder.ts'
import type { Scenario } from './scenario.ts'
import { Stage } from './stage.ts'
import { unsafeReason, otherFailure, firstProblem } from '../core/drills/state.ts'
import type { Targets } from '../model/drills/live.ts'
import type { DrillCheck, DrillEvent, DrillReport, DrillRequest } from './types.ts'

/** The cluster that a drill runs on. */
export interface DrillWorld {
  readonly clock: Clock
  readonly store: Store
  /** What the workload uses instead of `store`, such as S3 through gateways. */
  readonly client?: LoadClient | undefined
  readonly hands: FaultInjector
  /** The bucket that the drill creates. Default: one that is named after the time. */
  readonly bucket?: string
  /** Only a temporary cluster has them. */
  readonly backups?: DiskBackups | undefined
  /** For the report, for example "a local cluster made for the drill". */
  readonly about: string
  readonly settings: readonly string[]
  /** True if the cluster was created for this drill. It holds no other data and needs no clean-up. */
  readonly disposable: boolean
}

/** Latency must stay normal for this long before clients count as recovered. */
const steadyMs = 3000
const pollMs = 500
const readyMaxMs = 60_000
/** Consecutive polls that must show an unrelated failure before the drill aborts. */
const confirmPolls = 2

/** An interval on the monotonic clock. */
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

/** Waits until all nodes of a new cluster have reported and it is healthy. Rejects with TIMEOUT after a minute. */
export async function untilHealthy(
  { clock, store }: Pick<DrillWorld, 'clock' | 'store'>,
  signal: AbortSignal,
): Promise<void> {
  const endMs = clock.monotonicMs() + readyMaxMs
  for (;;) {
    const status = await store.admin.status({ signal })
    const trouble = firstProblem(status)
    if (trouble === undefined) return
    if (clock.monotonicMs() > endMs) throw new StoreError('TIMEOUT', `the cluster is not ready: ${trouble}`)
    await sleep(clock, pollMs / 5, signal)
  }
}

class Drill {
  readonly #world: DrillWorld
  readonly #scenario: Scenario
  readonly #request: DrillRequest
  readonly #record: Recorder
  /** Aborted by the caller, or by a failure that the drill did not cause. */
  readonly #signal: AbortSignal
  readonly #otherFailure = new AbortController()
  readonly #tolerances: ServiceTolerances
  readonly #load: Load
  readonly #cpu: CpuWatch
  readonly #bucket: string
  readonly #seed: number
  #hit: Targets = { storage: [], meta: [] }
  /** Describes what the clean-up could not undo. */
  leftBehind: string | undefined

  constructor(
    world: DrillWorld,
    scenario: Scenario,
    request: DrillRequest,
    emit: (event: DrillEvent) => void,
    signal: AbortSignal,
  ) {
    const { clock, store, client, hands } = world
    this.#world = world
    this.#scenario = scenario
    this.#request = request
    this.#seed = request.seed ?? 1
    this.#signal = AbortSignal.any([signal, this.#otherFailure.signal])
    this.#record = new Recorder({ clock, request, emit, signal: this.#signal })
    this.#tolerances = { ...tolerancesDefault, ...request.tolerances }
    this.#bucket = world.bucket ?? `holdfast-drill-${clock.wallMs()}`
    this.#cpu = new CpuWatch(clock, hands)
    this.#load = new Load({
      ...scenario.load,
      clock,
      store,
      client,
      bucket: this.#bucket,
      seed: this.#seed,
      signal: this.#signal,
      onSlice: (slice) => this.#record.slice(slice),
    })
  }

  async run(): Promise<DrillReport> {
    this.#record.phase('start')
    if (this.#world.disposable) await untilHealthy(this.#world, this.#signal)
    this.#hit = await checkDrill(this.#world, this.#scenario, this.#request, this.#signal)
    const before = await this.#world.store.admin.status({ signal: this.#signal })
    const stage = new Stage({
      ...this.#world,
      load: this.#load,
      record: this.#record,
      signal: this.#signal,
      recorded: this.#scenario.recorded,
      timeoutIsSymptom: this.#hit.meta.length > 0,
    })
    let found: Findings
    const guard = new AbortController()
    if (!this.#world.disposable) this.#abortOnOtherFailure(guard.signal).catch(() => undefined)
    try {
      const baseline = await this.#measured()
      stage.incidentsBefore = await this.#untilQuiet()
      // The leader may have changed since the check.
      const hit = this.#scenario.selectTargets(
        await this.#world.store.admin.status({ signal: this.#signal }),
        this.#seed,
      )
      this.#hit = hit
      this.#record.phase('failure')
      // A recovery timeout fails the drill but does not end it: the data is still verified.
      const late = await this.#record.failureOf(() => this.#scenario.play(stage, hit, this.#seed), 'TIMEOUT')
      if (late !== undefined) stage.failures.push(late)
      stage.end()
      const recovery = await this.#recovered(stage, baseline)
      this.#record.phase('verification')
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

  /** Aborts the drill, which undoes its faults, if an unrelated node of a live cluster fails. */
  async #abortOnOtherFailure(done: AbortSignal): Promise<void> {
    const { clock, store } = this.#world
    for (let seen = 0; ;) {
      await sleep(clock, 2 * pollMs, done)
      // Without a leader there is no status. A later poll reaches the new leader.
      const status = await store.admin.status({ signal: done }).catch(() => undefined)
      const other = status === undefined ? undefined : otherFailure(status, this.#hit)
      seen = other === undefined ? 0 : seen + 1
      if (seen < confirmPolls) continue
      const why = `${other} during the drill: the drill was aborted and its faults are undone`
      this.#otherFailure.abort(new StoreError('CONDITION_FAILED', why))
      return
    }
  }

  /**
   * Waits for open incidents to close, because an open one would absorb the injected failure and its times. Returns the
   * id of the newest closed incident. Later ones belong to the drill.
   */
  async #untilQuiet(): Promise<number> {
    const { clock, store } = this.#world
    const endMs = clock.monotonicMs() + readyMaxMs
    for (;;) {
      const { incidents } = await store.admin.status({ signal: this.#signal })
      const open = incidents.filter((incident) => incident.open)
      if (open.length === 0)
        return Math.max(0, ...incidents.flatMap((one) => [one, ...(one.parts ?? [])]).map(({ id }) => id))
      if (clock.monotonicMs() > endMs) return Math.min(...open.map(({ id }) => id)) - 1
      await sleep(clock, pollMs, this.#signal)
    }
  }

  async #measured(): Promise<Span> {
    const { clock } = this.#world
    this.#record.phase('warm-up')
    await this.#load.prepare()
    this.#load.start()
    this.#cpu.run().catch(() => undefined)
    await this.#record.warmUp()
    this.#record.phase('baseline')
    const fromMs = clock.monotonicMs()
    await this.#record.measure()
    return { fromMs, toMs: clock.monotonicMs() }
  }

  #limitMs(baseline: Span): number {
    // Latency varies even without a failure, so each second is compared with the slowest second of the baseline.
    const slowestMs = this.#load.series.slowestSecondMs(baseline.fromMs, baseline.toMs)
    return waitLimitUs({ waitUs: slowestMs * 1000 }, this.#tolerances) / 1000
  }

  /**
   * Waits until service is back to normal and the incidents are closed, or until `patienceMs` has passed. Returns the
   * interval to compare with the baseline.
   */
  async #recovered(stage: Stage, baseline: Span): Promise<Span> {
    const { clock } = this.#world
    const { measureMs = measureDefaultMs, patienceMs = recoveryTimeoutDefaultMs } = this.#request
    this.#record.phase('recovery')
    const limitMs = this.#limitMs(baseline)
    const beganMs = clock.monotonicMs()
    for (;;) {
      await sleep(clock, pollMs, this.#signal)
      const toMs = clock.monotonicMs()
      const isSteady = this.#steady(stage, beganMs, toMs, limitMs)
      const span = { fromMs: toMs - measureMs, toMs }
      if (span.fromMs < beganMs) continue
      if (isSteady && this.#withinTolerance(baseline, span) && (await this.#closed(stage))) return span
      if (span.fromMs < beganMs + patienceMs) continue
      stage.point('T4', null, `client latency is still above ${Math.round(limitMs)} ms`)
      return span
    }
  }

  /** True once latency has been normal for `steadyMs` after the repair. Later spikes are not caused by the failure. */
  #steady(stage: Stage, beganMs: number, toMs: number, limitMs: number): boolean {
    if (this.#record.pointOf('T4') !== undefined) return true
    const slowMs = this.#load.series.lastSlowMs(stage.t0MonotonicMs, toMs, limitMs)
    if (toMs - Math.max(beganMs, slowMs ?? 0) < steadyMs) return false
    if (slowMs === undefined) stage.point('T4', 0, 'client latency never rose noticeably')
    else stage.point('T4', slowMs - stage.t0MonotonicMs, 'client latency back to normal')
    return true
  }

  #withinTolerance(baseline: Span, span: Span): boolean {
    return this.#checks(baseline, span).every(({ verdict }) => verdict !== 'failed')
  }

  async #closed(stage: Stage): Promise<boolean> {
    const status = await this.#world.store.admin.status({ signal: this.#signal })
    // The incident of a gateway stays open while the gateway is down, and a drill does not restart it.
    return stage.incidents(status).every(({ open, kind }) => !open || kind === 'gateway')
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

  /** Fetches the drill's incidents with their decisions. */
  async #incidents(stage: Stage): Promise<Incident[]> {
    const { admin } = this.#world.store
    const listed = stage.incidents(await admin.status({ signal: this.#signal }))
    const ids = [...new Set(listed.map(({ id, partOf }) => partOf ?? id))].sort((a, b) => a - b)
    return Promise.all(ids.map((id) => admin.incidents.get(id, { signal: this.#signal })))
  }

  /** Ignores the drill's signal: nodes must be restored after an interrupt too. */
  async #cleanUp(stage: Stage): Promise<void> {
    this.#record.phase('clean-up')
    // Try twice, because the Ctrl-C that ends a drill may also kill the command that undoes a fault.
    await this.#undo(stage, () => stage.restore().catch(() => stage.restore()))
    await this.#undo(stage, () => this.#load.remove())
    for (const cleanUp of stage.cleanUps) await this.#undo(stage, cleanUp)
    if (this.#signal.aborted) return
    await this.#undo(stage, async () => {
      await stage.untilHealthy().catch((error: unknown) => {
        // Everything is undone. After an interrupt, do not wait for the cluster to become healthy.
        if (!this.#signal.aborted) throw error
      })
    })
  }

  /** Records a failed clean-up step, so that the remaining steps still run. */
  async #undo(stage: Stage, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      const left = stage.left.length === 0 ? '' : ` (${stage.left.join(', ')})`
      const failure = `clean-up is incomplete${left}: ${asStoreError(error, 'clean up').message}`
      stage.step(failure)
      stage.failures.push(failure)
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
    const failures = [...stage.failures]
    if (verified.lost.length > 0) failures.push(`${verified.lost.length} objects do not match what was acknowledged`)
    const sectors = stage.volume?.lost ?? []
    if (sectors.length > 0) failures.push(`${sectors.length} sectors of the volume have a wrong content`)
    for (const check of checks) if (check.verdict === 'failed') failures.push(`${check.name} is out of tolerance`)
    const zones = new Set(nodes.map(({ zone }) => zone)).size
    const machines = new Set(nodes.map(({ machine }) => machine)).size
    const size = `${meta.length} meta and ${nodes.length} storage nodes${machines > 1 ? ` on ${machines} machines` : ''} in ${zones} zone${zones === 1 ? '' : 's'}`
    const found = {
      scenario: { name, title, about, needs },
      failures,
      checks,
      load: {
        seed: this.#seed,
        ...counts,
        errors: since(stage.t0MonotonicMs, this.#load.errors),
        longestGapMs: series.longestGapMs(stage.t0MonotonicMs, recovery.toMs),
      },
      verified: { ...verified, lost: [...verified.lost, ...sectors] },
      ...(stage.volume && { volume: stage.volume }),
      ...(stage.conversion && { conversion: stage.conversion }),
      ...(stage.metadataLoss && { metadataLoss: stage.metadataLoss }),
      series: series.columns(baseline.fromMs, recovery.toMs, stage.t0MonotonicMs),
      incidents,
      cluster: { about: `${this.#world.about}: ${size}`, settings: this.#world.settings },
    }
    return this.#record.report(found, { T2: 'nothing to repair' })
  }
}

/**
 * Returns the nodes that the scenario would target, and changes nothing. Rejects with CONDITION_FAILED if the fault
 * injector lacks a required action, or if the drill could cause data loss or an outage.
 */
export async function checkDrill(
  { store, client, hands, about, disposable }: DrillWorld,
  { name, needs, gateways, cluster, check, selectTargets: aim }: Scenario,
  { seed = 1 }: DrillRequest,
  signal: AbortSignal,
): Promise<Targets> {
  if ((gateways ?? cluster) !== undefined && !disposable && client === undefined) {
    const why = gateways === undefined ? 'it destroys nodes' : 'it starts gateways of its own'
    const message = `${name} is refused: ${why}: omit --live and --compose to run it on a temporary cluster`
    throw new StoreError('CONDITION_FAILED', message)
  }
  const missing = needs.filter((action) => !hands.abilities.has(action))
  if (missing.length > 0) {
    const message = `${name} is refused: there is no way to ${missing.join(' or ')} a node of ${about}: omit --live and --compose to run it on a temporary cluster`
    throw new StoreError('CONDITION_FAILED', message)
  }
  await check?.(store, signal)
  const status = await store.admin.status({ signal })
  const hit = aim(status, seed)
  const danger = disposable ? undefined : unsafeReason(status, hit)
  if (danger === undefined) return hit
  throw new StoreError('CONDITION_FAILED', `${name} is refused, nothing was touched: ${danger}`)
}

/** Resolves with the report even if the drill failed. Rejects like `checkDrill`, or with CANCELLED after an abort. */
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
    // Report an incomplete clean-up. Otherwise the caller would say that everything was cleaned up.
    if (drill.leftBehind !== undefined) throw new StoreError(failure.code, drill.leftBehind, { cause: failure })
    throw failure
  }
}
