/**
 * Storage nodes of a simulated run: the real service and disk engine on simulated disks, or the model in agent.ts.
 *
 * The real node is the code under test. The model runs ten times faster and often does what the real node rarely does
 * (report pages of any size, unacknowledged puts that survive a crash), which exercises metadata and repair more.
 */

import { toHex } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { LocalDisks } from '../../ports/files.ts'
import { createStorageNode } from '../../storage/storage.ts'
import type { DiskEngine } from '../../storage/types.ts'
import { Agent, AgentDisk } from './agent.ts'
import { SimProcess, simClock } from '../world/clock.ts'
import { exitProcess, killProcess, type SimContext, type Victim } from './context.ts'
import { type DiskTimes, SimDevice } from '../world/disk.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import { RealDisk } from './real-disk.ts'
import type { Seeded } from '../world/seed.ts'

const heartbeatMs = 200
const metaSilenceMs = 1500
/** Disks are only replaced on purpose here. */
const acceptsEmpty = true
/** Far more than a run stores, because placement reserves space for whole chunks. */
const largeDiskBytes = 8 * 1024 * 1024 * 1024

/** A node's location and the meta nodes that it attaches to. */
export interface StoragePlace {
  readonly id: string
  readonly zone: string
  readonly address: string
  readonly meta: readonly string[]
  readonly heartbeatMs?: number
  readonly metaSilenceMs?: number
}

export interface StorageHost extends Victim {
  readonly kind: 'storage'
  readonly disks: readonly ReplicaDisk[]
  /** Replaces a disk with an empty one. The node must be stopped. False if it has no such disk. */
  replaceDisk(disk: ReplicaDisk): boolean
}

export class ModelStorageHost implements StorageHost {
  readonly host: SimProcess
  readonly kind = 'storage'
  readonly devices: readonly SimDevice[] = []
  readonly gone = false
  readonly disks: readonly AgentDisk[]
  readonly #context: SimContext
  readonly #place: StoragePlace
  readonly #memory = { clusterId: '', termSeen: 0 }
  readonly #random: Seeded

  constructor(context: SimContext, place: StoragePlace) {
    this.#context = context
    this.#place = place
    this.host = new SimProcess(place.id)
    this.#random = context.random.fork(`storage ${place.id}`)
    this.disks = [new AgentDisk(toHex(this.#random.bytes(16)))]
  }

  start(): void {
    this.host.alive = true
    const { host } = this
    const { world, net, invariants } = this.#context
    const agent = new Agent({
      heartbeatMs,
      ...this.#place,
      disks: this.disks,
      metaSilenceMs,
      syncMs: 5,
      clock: simClock(world, host),
      net: net.client(host),
      random: this.#random.fork('run'),
      memory: this.#memory,
      onDeleted: (disk, id) => {
        world.note(host.id, `deleted ${id} of disk ${disk.number}`)
        this.#context.watch(() => invariants.replicaDeleted(id, disk.id))
      },
    })
    agent.bind(net.listen(host, [this.#place.address]))
    agent.start()
  }

  crash(): void {
    killProcess(this.host, this.#context.net)
    for (const disk of this.disks) disk.crash(this.#random)
  }

  replaceDisk(disk: ReplicaDisk): boolean {
    const own = this.disks.find((candidate) => candidate === disk)
    own?.replace(toHex(this.#random.bytes(16)))
    return own !== undefined
  }
}

export class RealStorageHost implements StorageHost {
  readonly host: SimProcess
  readonly kind = 'storage'
  readonly devices: readonly SimDevice[]
  gone = false
  readonly disks: readonly RealDisk[]
  readonly zone: string
  readonly #context: SimContext
  readonly #place: StoragePlace

  constructor(
    context: SimContext,
    place: StoragePlace,
    times: DiskTimes,
    diskCount: number,
    capacityBytes: number = largeDiskBytes,
  ) {
    this.#context = context
    this.#place = place
    this.host = new SimProcess(place.id)
    this.zone = place.zone
    const random = context.random.fork(`storage ${place.id}`)
    this.devices = Array.from(
      { length: diskCount },
      () => new SimDevice(context.world, random.fork('device'), times, capacityBytes),
    )
    this.disks = this.devices.map(
      (device, i) => new RealDisk(context, `/sim/${place.id}/${i}`, place.id, random.fork(`disk ${i}`), device),
    )
  }

  start(): void {
    const { host } = this
    host.alive = true
    const { incarnation } = host
    this.#run().catch((error: unknown) => {
      if (host.incarnation !== incarnation) return
      const failure = asStoreError(error, `start ${host.id}`)
      if (this.#faulted()) this.#exit(failure)
      else this.#context.fail(failure)
    })
  }

  async #run(): Promise<void> {
    const { host } = this
    const { net } = this.#context
    const engines = await this.#openDisks()
    const env = this.#context.env(host, (event) => event.event === 'disk failed' && this.#faulted())
    const config = { heartbeatMs, metaSilenceMs, ...this.#place, advertise: [this.#place.address], acceptsEmpty }
    const node = createStorageNode(env, engines, config, (error) => this.#context.fail(error))
    node.bind(net.listen(host, [this.#place.address]))
    node.start()
  }

  /** A disk that cannot be read does not keep the others from serving. */
  async #openDisks(): Promise<DiskEngine[]> {
    const opened = await Promise.allSettled(this.disks.map((disk) => disk.open(this.host)))
    const engines: DiskEngine[] = []
    let last: unknown
    for (const [i, result] of opened.entries()) {
      if (result.status === 'fulfilled') engines.push(result.value)
      else if (this.disks[i]?.device.faulted === true) last = result.reason
      else throw result.reason
    }
    if (engines.length === 0) throw last
    return engines
  }

  #faulted(): boolean {
    return this.disks.some((disk) => disk.device.faulted)
  }

  /** Exits the process, as a real node does when it has no usable disk. It is restarted later. */
  #exit(reason: StoreError): void {
    this.#context.world.note(this.host.id, `ends: ${reason.message}`)
    exitProcess(this, this.#context.world)
  }

  crash(): void {
    killProcess(this.host, this.#context.net)
    for (const disk of this.disks) disk.crash()
  }

  replaceDisk(disk: ReplicaDisk): boolean {
    const own = this.disks.find((candidate) => candidate === disk)
    own?.replace()
    return own !== undefined
  }
}

/** The node's files as a gateway on its machine sees them. Some reads are slow, so that compaction overtakes them. */
export function localDisksOf({ host, disks }: RealStorageHost, { clock, entropy }: Env): LocalDisks {
  return {
    has: (node) => node === host.id,
    read: async ({ diskId, extent, offset }, skip, length) => {
      await new Promise<void>((resolve) => clock.after(entropy.unit() < 0.1 ? 500 : 0.1, resolve))
      const bytes = disks.find(({ id }) => id === diskId)?.fileBytes(extent, offset + skip, length)
      if (bytes?.length !== length) throw new StoreError('IO', `read extent ${extent}: it is gone`)
      return bytes
    },
  }
}
