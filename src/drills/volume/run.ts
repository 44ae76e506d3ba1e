/**
 * Runs the drill kill-volume-gateway on a disposable cluster: load, SIGKILL and restart of the gateway, more load, another
 * SIGKILL, and takeover by a second gateway. Every sector is verified after each. An error after the kill ends in a report.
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
  /** Resolves when the gateway listens. Without `takeOver`, it has the spool of the earlier one. */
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
      await this.#measure(load, device)
      this.#record.phase('failure')
      await this.#killAfter(load, 'onWrite', () => {
        this.#killedMs = clock.monotonicMs()
        const killed = gateway.kill()
        this.#record.point('T0', 'killed the gateway, right after a write', this.#killedMs + this.#record.offsetMs)
        return killed
      })
      return this.#report(load, await this.#record.failureOf(() => this.#restart(load, device)))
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

  async #measure(load: BlockLoad, device: BlockDevice): Promise<void> {
    this.#record.phase('warm-up')
    load.start(device, this.#signal)
    await this.#record.warmUp()
    this.#record.phase('baseline')
    await this.#record.measure()
    const [failed] = load.errors
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed before the kill: ${failed.text}`)
  }

  /** The kill follows a reply at once, which exposes a gateway that replies too early. */
  #killAfter(load: BlockLoad, reply: 'onWrite' | 'onFlush', kill: () => Promise<void>): Promise<void> {
    const killed = new Promise<void>((resolve) => {
      load[reply] = () => {
        load[reply] = undefined
        resolve(kill())
      }
    })
    return this.#record.within('the request before the kill', () => killed)
  }

  async #untilDisconnected(load: BlockLoad, device: BlockDevice): Promise<void> {
    await this.#record.within('the end of the connection', () => device.ended)
    await load.stop()
  }

  /** The client reconnects, and every answered write must be there. */
  async #restart(load: BlockLoad, old: BlockDevice): Promise<void> {
    await this.#untilDisconnected(load, old)
    this.#record.point('T1', 'the client lost its connection')
    this.#unflushedSectors = load.ledger.disconnected()
    const errorsOfKill = load.errors.length
    const gateway = await this.#startGateway(false)
    this.#record.point('T2', 'the gateway listens again')
    const device = await this.#connect(gateway)
    await this.#record.within('the first flush', () => load.probe(device))
    this.#record.point('T3', 'the first flush succeeded')
    this.#verifiedSectors = await this.#record.within('the read of every sector', () => load.verify(device))
    this.#record.point('T4', 'every answered write was read back, and the load resumed')
    this.#record.phase('recovery')
    load.start(device, this.#signal)
    await this.#record.measure()
    this.#record.phase('verification')
    const failed = load.errors[errorsOfKill]
    if (failed !== undefined) throw new StoreError('UNAVAILABLE', `the load failed after the restart: ${failed.text}`)
    await this.#takeOver(load, gateway, device)
  }

  /** The spool would hide a flush that stores nothing. A second gateway has only what the cluster has. */
  async #takeOver(load: BlockLoad, gateway: VolumeGateway, old: BlockDevice): Promise<void> {
    await this.#killAfter(load, 'onFlush', () => gateway.kill())
    this.#record.step('killed the gateway again, right after a flush: a second one takes the volume over')
    await this.#untilDisconnected(load, old)
    load.ledger.crashed()
    const device = await this.#connect(await this.#startGateway(true))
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
