/**
 * Runs the drill kill-volume-gateway on a disposable cluster: load, SIGKILL of the gateway, takeover by a second one,
 * verification of every sector, and more load. An error after the kill ends in a report.
 */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { Recorder, since } from '../recorder.ts'
import { untilHealthy } from '../run.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../types.ts'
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
  readonly #record: Recorder
  readonly #signal: AbortSignal
  #device: BlockDevice | undefined
  #killedMs = 0
  #unflushedSectors = 0
  #verifiedSectors = 0

  constructor(world: VolumeWorld, request: DrillRequest, emit: (event: DrillEvent) => void, signal: AbortSignal) {
    this.#world = world
    this.#request = request
    this.#record = new Recorder({ clock: world.clock, request, emit, signal })
    this.#signal = signal
  }

  async run(): Promise<DrillReport> {
    const { clock, store } = this.#world
    this.#record.phase('start')
    await untilHealthy(this.#world, this.#signal)
    await this.#record.within('the creation of the volume', (signal) =>
      store.volumes.create(volume, { size: volumeBytes, signal }),
    )
    const gateway = await this.#startGateway(false)
    const device = await this.#connect(gateway)
    const load = new BlockLoad(clock, this.#request.seed ?? 1, (slice) => this.#record.slice(slice))
    try {
      await this.#killUnderLoad(load, gateway, device)
      return this.#report(load, await this.#record.failureOf(() => this.#takeOver(load, device)))
    } finally {
      load.close()
      this.#device?.close()
    }
  }

  #startGateway(takeOver: boolean): Promise<VolumeGateway> {
    return this.#record.within('the start of a gateway', (signal) => this.#world.startGateway({ takeOver }, signal))
  }

  async #connect(gateway: VolumeGateway): Promise<BlockDevice> {
    this.#device = await this.#record.within('the attachment of the volume', (signal) =>
      gateway.connect(volume, signal),
    )
    this.#record.step(`attached the volume ${volume} over NBD`)
    return this.#device
  }

  /** The kill follows the reply to a flush at once, which exposes a gateway that replies before it has committed. */
  async #killUnderLoad(load: BlockLoad, gateway: VolumeGateway, device: BlockDevice): Promise<void> {
    const { clock } = this.#world
    this.#record.phase('warm-up')
    load.start(device, this.#signal)
    await this.#record.warmUp()
    this.#record.phase('baseline')
    await this.#record.measure()
    const [failed] = load.errors
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed before the kill: ${failed.text}`)
    this.#record.phase('failure')
    const killed = new Promise<void>((resolve) => {
      load.onFlush = () => {
        load.onFlush = undefined
        this.#killedMs = clock.monotonicMs()
        resolve(gateway.kill())
        this.#record.point('T0', 'killed the gateway, right after a flush', this.#killedMs + this.#record.offsetMs)
      }
    })
    await this.#record.within('the flush before the kill', () => killed)
  }

  async #takeOver(load: BlockLoad, old: BlockDevice): Promise<void> {
    await this.#record.within('the end of the connection', () => old.ended)
    this.#record.point('T1', 'the client lost its connection')
    await load.stop()
    this.#unflushedSectors = load.ledger.crashed()
    const errorsOfKill = load.errors.length
    const gateway = await this.#startGateway(true)
    this.#record.point('T2', 'a second gateway listens, with --take-over')
    const device = await this.#connect(gateway)
    await this.#record.within('the first flush', () => load.probe(device))
    this.#record.point('T3', 'the first flush succeeded')
    this.#verifiedSectors = await this.#record.within('the read of every sector', () => load.verify(device))
    this.#record.point('T4', 'every sector was read back, and the load resumed')
    this.#record.phase('recovery')
    load.start(device, this.#signal)
    await this.#record.measure()
    this.#record.phase('verification')
    await this.#record.within('the last requests', () => load.stop())
    const failed = load.errors[errorsOfKill]
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed after the takeover: ${failed.text}`)
    await this.#record.within('the last flush', () => load.probe(device))
    await this.#record.within('the second read of every sector', () => load.verify(device))
  }

  #report({ ledger: { lost }, counts, errors, series, startMs }: BlockLoad, stopped: string | undefined): DrillReport {
    const endMs = this.#world.clock.monotonicMs()
    const failures = stopped === undefined ? [] : [stopped]
    if (lost.length > 0) failures.push(`${lost.length} sectors have a wrong content`)
    return this.#record.report({
      scenario: killVolumeGateway,
      failures,
      load: {
        seed: this.#request.seed ?? 1,
        puts: counts.writes,
        gets: counts.reads,
        deletes: 0,
        failed: errors.length,
        errors: since(this.#killedMs, errors),
        acknowledgedBytes: counts.bytes,
        longestGapMs: series.longestGapMs(this.#killedMs, endMs),
      },
      verified: { objects: 0, bytes: this.#verifiedSectors * sectorBytes, deleted: 0, lost },
      takeover: {
        outageMs: this.#record.pointOf('T3')?.atMs ?? null,
        flushes: counts.flushes,
        unflushedSectors: this.#unflushedSectors,
        verifiedSectors: this.#verifiedSectors,
      },
      series: series.columns(startMs, endMs, this.#killedMs),
      cluster: this.#world.cluster,
    })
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
