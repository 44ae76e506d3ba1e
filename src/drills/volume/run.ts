/**
 * Runs the drill kill-volume-gateway on a disposable cluster: load, SIGKILL of the gateway, takeover by a second one,
 * verification of every sector, and more load. An error after the kill ends in a report.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep, throwIfAborted, withSignal, within } from '../../sdk/call/scope.ts'
import { measureDefaultMs, recoveryTimeoutDefaultMs, untilHealthy, warmDefaultMs } from '../run.ts'
import {
  type DrillEvent,
  type DrillPhase,
  type DrillReport,
  type DrillRequest,
  type TimelineName,
  timelineNames,
  type TimelinePoint,
} from '../types.ts'
import { type BlockDevice, BlockLoad, volumeBytes } from './block-load.ts'
import { sectorBytes } from './ledger.ts'
import { killVolumeGateway } from './summary.ts'

export interface VolumeGateway {
  connect(volume: string, signal: AbortSignal): Promise<BlockDevice>
  /** Sends SIGKILL before it returns, and resolves when the process has ended. */
  kill(): Promise<void>
}

export interface VolumeWorld {
  readonly clock: Clock
  readonly store: Store
  /** Resolves when the gateway listens. */
  startGateway(options: { readonly takeOver: boolean }, signal: AbortSignal): Promise<VolumeGateway>
  readonly cluster: DrillReport['cluster']
}

const volume = 'holdfast-drill'

/** Its times are on the monotonic clock. */
class VolumeDrill {
  readonly #world: VolumeWorld
  readonly #request: DrillRequest
  readonly #emit: (event: DrillEvent) => void
  readonly #signal: AbortSignal
  /** The wall clock minus the monotonic clock. */
  readonly #offsetMs: number
  readonly #points = new Map<TimelineName, TimelinePoint>()
  readonly #steps: { readonly atMs: number; readonly text: string }[] = []
  readonly #failures: string[] = []
  #device: BlockDevice | undefined
  #killedMs = 0
  #unflushedSectors = 0
  #verifiedSectors = 0

  constructor(world: VolumeWorld, request: DrillRequest, emit: (event: DrillEvent) => void, signal: AbortSignal) {
    this.#world = world
    this.#request = request
    this.#emit = emit
    this.#signal = signal
    this.#offsetMs = world.clock.wallMs() - world.clock.monotonicMs()
  }

  async run(): Promise<DrillReport> {
    const { clock, store } = this.#world
    this.#phase('start')
    await untilHealthy(this.#world, this.#signal)
    await this.#within('create the volume', (signal) => store.volumes.create(volume, { size: volumeBytes, signal }))
    const gateway = await this.#startGateway(false)
    const device = await this.#connect(gateway)
    const load = new BlockLoad(clock, this.#request.seed ?? 1, (slice) => {
      const atMs = this.#wall(slice.atMs)
      this.#emit({ kind: 'load', atMs, slice: { ...slice, atMs } })
    })
    try {
      await this.#killUnderLoad(load, gateway, device)
      try {
        await this.#takeOver(load, device)
      } catch (error) {
        throwIfAborted(this.#signal)
        if (!isStoreError(error)) throw error
        this.#failures.push(error.message)
      }
      return this.#report(load)
    } finally {
      load.close()
      this.#device?.close()
    }
  }

  #wall(atMs = this.#world.clock.monotonicMs()): number {
    return Math.round(atMs + this.#offsetMs)
  }

  #phase(phase: DrillPhase): void {
    this.#emit({ kind: 'phase', atMs: this.#wall(), phase })
  }

  #step(text: string): void {
    this.#steps.push({ atMs: this.#world.clock.monotonicMs(), text })
    this.#emit({ kind: 'step', atMs: this.#wall(), text })
  }

  #point(name: TimelineName, what: string, atMs = this.#world.clock.monotonicMs()): void {
    const point = { name, atMs: Math.round(atMs - this.#killedMs), what }
    this.#points.set(name, point)
    this.#emit({ kind: 'point', atMs: this.#wall(atMs), point })
  }

  /** Runs `work` within the recovery timeout. Throws TIMEOUT. */
  #within<T>(doing: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const limits = { signal: this.#signal, timeoutMs: this.#request.patienceMs ?? recoveryTimeoutDefaultMs }
    return within(this.#world.clock, limits, doing, (signal) => withSignal(work(signal), signal))
  }

  #measure(): Promise<void> {
    return sleep(this.#world.clock, this.#request.measureMs ?? measureDefaultMs, this.#signal)
  }

  #startGateway(takeOver: boolean): Promise<VolumeGateway> {
    return this.#within('start a gateway', (signal) => this.#world.startGateway({ takeOver }, signal))
  }

  async #connect(gateway: VolumeGateway): Promise<BlockDevice> {
    this.#device = await this.#within('attach the volume', (signal) => gateway.connect(volume, signal))
    this.#step(`attached the volume ${volume} over NBD`)
    return this.#device
  }

  /** The kill follows the reply to a flush at once, which exposes a gateway that replies before it has committed. */
  async #killUnderLoad(load: BlockLoad, gateway: VolumeGateway, device: BlockDevice): Promise<void> {
    const { clock } = this.#world
    this.#phase('warm-up')
    load.start(device, this.#signal)
    await sleep(clock, this.#request.warmMs ?? warmDefaultMs, this.#signal)
    this.#phase('baseline')
    await this.#measure()
    const [failed] = load.errors
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed before the kill: ${failed.text}`)
    this.#phase('failure')
    const killed = new Promise<void>((resolve) => {
      load.onFlush = () => {
        load.onFlush = undefined
        this.#killedMs = clock.monotonicMs()
        resolve(gateway.kill())
        this.#point('T0', 'killed the gateway, right after a flush', this.#killedMs)
      }
    })
    await this.#within('kill the gateway after a flush', () => killed)
  }

  async #takeOver(load: BlockLoad, old: BlockDevice): Promise<void> {
    await this.#within('wait for the end of the connection', () => old.ended)
    this.#point('T1', 'the client lost its connection')
    await load.stop()
    this.#unflushedSectors = load.ledger.crashed()
    const errorsOfKill = load.errors.length
    const gateway = await this.#startGateway(true)
    this.#point('T2', 'a second gateway listens, with --take-over')
    const device = await this.#connect(gateway)
    await this.#within('the first flush', () => load.probe(device))
    this.#point('T3', 'the first flush succeeded')
    this.#verifiedSectors = await this.#within('read every sector', () => load.verify(device))
    this.#point('T4', 'every sector was read back, and the load resumed')
    this.#phase('recovery')
    load.start(device, this.#signal)
    await this.#measure()
    this.#phase('verification')
    await this.#within('the last requests', () => load.stop())
    const failed = load.errors[errorsOfKill]
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed after the takeover: ${failed.text}`)
    await this.#within('the last flush', () => load.probe(device))
    await this.#within('read every sector again', () => load.verify(device))
  }

  #report({ ledger: { lost }, counts, errors, series, startMs }: BlockLoad): DrillReport {
    const endMs = this.#world.clock.monotonicMs()
    const failures = [...this.#failures, ...(lost.length > 0 ? [`${lost.length} sectors have a wrong content`] : [])]
    const sinceKill = ({ atMs, text }: { atMs: number; text: string }): { atMs: number; text: string } => ({
      atMs: Math.round(atMs - this.#killedMs),
      text,
    })
    const report: DrillReport = {
      scenario: killVolumeGateway,
      passed: failures.length === 0,
      failures,
      t0Ms: this.#wall(this.#killedMs),
      timeline: timelineNames.map((name) => this.#points.get(name) ?? { name, atMs: null, what: 'not reached' }),
      steps: this.#steps.map(sinceKill),
      checks: [],
      load: {
        seed: this.#request.seed ?? 1,
        puts: counts.writes,
        gets: counts.reads,
        deletes: 0,
        failed: errors.length,
        errors: errors.map(sinceKill),
        acknowledgedBytes: counts.bytes,
        longestGapMs: series.longestGapMs(this.#killedMs, endMs),
      },
      verified: { objects: 0, bytes: this.#verifiedSectors * sectorBytes, deleted: 0, lost },
      takeover: {
        outageMs: this.#points.get('T3')?.atMs ?? null,
        flushes: counts.flushes,
        unflushedSectors: this.#unflushedSectors,
        verifiedSectors: this.#verifiedSectors,
      },
      series: series.columns(startMs, endMs, this.#killedMs),
      incidents: [],
      cluster: this.#world.cluster,
    }
    this.#emit({ kind: 'report', atMs: this.#wall(), report })
    return report
  }
}

/** Resolves even if the drill failed. Rejects after an abort, or after an error before the kill. */
export function runVolumeDrill(
  world: VolumeWorld,
  request: DrillRequest,
  emit: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  return new VolumeDrill(world, request, emit, signal).run()
}
