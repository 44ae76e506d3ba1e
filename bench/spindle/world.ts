/** The production engine, storage node, meta node and SDK with their default settings, on modelled disks in virtual time. */

import { loadConfig } from '../../src/config/load.ts'
import { metaConfig, storageConfig } from '../../src/config/node-config.ts'
import { metaOptions, storageOptions } from '../../src/config/options.ts'
import { plainKernel } from '../../src/core/erasure/field.ts'
import { createSimdKernel } from '../../src/drivers/erasure/simd-kernel.ts'
import { ioShare, threadsWanted } from '../../src/main/node/disks/io-threads.ts'
import { diskSizesOf } from '../../src/main/node/storage-disks.ts'
import { createMetaNode } from '../../src/meta/meta.ts'
import { limits } from '../../src/model/limits.ts'
import type { Env } from '../../src/ports/env.ts'
import type { KvFactory } from '../../src/ports/kv.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { createClient } from '../../src/sdk/client.ts'
import { killProcess } from '../../src/sim/cluster/context.ts'
import { bystander } from '../../src/sim/cluster/run.ts'
import { type SimProcess, simClock, World } from '../../src/sim/world/clock.ts'
import { segmentSizes } from '../../src/sim/world/directories.ts'
import { instantDevice } from '../../src/sim/world/disk.ts'
import { SimExtentDisk } from '../../src/sim/world/extents.ts'
import { SimFilesDisk } from '../../src/sim/world/files.ts'
import { SimKvDisk } from '../../src/sim/world/kv.ts'
import { SimNet } from '../../src/sim/world/net.ts'
import { Seeded } from '../../src/sim/world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../../src/sim/world/sinks.ts'
import { openDisk } from '../../src/storage/engine/open.ts'
import type { DiskOptions } from '../../src/storage/engine/types.ts'
import { createStorageNode } from '../../src/storage/storage.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { turns } from '../../tools/turns.ts'
import { Drive, drive } from './drive.ts'

const meta = '10.0.0.1:7400'
const flags = { id: 's', listen: '10.0.1.1:7500', meta, disk: '/disk' }
export const defaults = storageConfig(loadConfig(storageOptions, { flags, environment: {} }))
const erasureKernel = createSimdKernel(plainKernel)
/** All data is zeros, so hashing whole blocks would only slow the run. */
const hasher: Env['hasher'] = {
  sumInto: (bytes, out, at) =>
    simHasher.sumInto(bytes.length === limits.blockBytes ? bytes.subarray(0, 64) : bytes, out, at),
}

/** The index is in the page cache. Its syncs go to the drive. */
export class ModelDisk {
  readonly drive = new Drive()
  readonly #kv = new SimKvDisk(new Seeded(1), instantDevice())
  readonly #files = new SimFilesDisk(new Seeded(1), instantDevice())

  open(env: Env, host: SimProcess, options: Partial<DiskOptions> = {}, index?: KvFactory): Promise<DiskEngine> {
    const stores = index ?? this.#kv.factory(host)
    const open: KvFactory['open'] = async (name) => {
      const kv = await stores.open(name)
      // A table, the manifest and the checkpoint: a write and a flush each.
      return { ...kv, flush: () => this.drive.seek(6).then(() => kv.flush()) }
    }
    const ports = { files: this.#files.port(host), extents: this.drive.mount(env.clock), kv: { ...stores, open } }
    const { scrub, compaction } = defaults
    const sizes = diskSizesOf(defaults, drive.capacityBytes)
    const ioAtOnce = ioShare(threadsWanted(2, false), 2)
    // Extents have their full size, as on a disk that holds more than 2 GiB.
    const settings = { ...sizes, extentStepBytes: sizes.extentBytes, scrub, compaction, ioAtOnce }
    return openDisk({ ...env, ...ports }, { path: '/disk', ...settings, ...options })
  }
}

export interface Machine {
  readonly host: SimProcess
  readonly disks: ModelDisk[]
  engines: DiskEngine[]
}

export class ModelWorld {
  readonly world = new World({ turns })
  readonly random = new Seeded(1)
  readonly warnings: LoggedEvent[] = []
  readonly #net = new SimNet(this.world, this.random.fork('net'), {
    delayMinMs: 0.1,
    delayMeanMs: 0.1,
    lossRate: 0,
    duplicateRate: 0,
  })

  env(host: SimProcess): Env {
    const log = simLog(this.world, host.id, (event) => {
      if (event.level === 'warn' || event.level === 'error') this.warnings.push(event)
    })
    const entropy = simEntropy(this.random.fork(`${host.id} ${host.incarnation}`))
    const clock = simClock(this.world, host)
    return { clock, entropy, hasher, erasureKernel, net: this.#net.client(host), log, metrics: simMetrics }
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.after(ms, 'pause', undefined, resolve))
  }

  /** Advances virtual time until `work` has ended. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    let isOver = false
    const result = work().finally(() => {
      isOver = true
    })
    result.catch(() => undefined)
    await this.world.run(
      this.world.nowMs + 900_000,
      () => undefined,
      () => isOver,
    )
    if (!isOver) throw new Error(`the run did not end: ${JSON.stringify(this.warnings.slice(-3))}`)
    return result
  }

  /** Starts a meta node on an instant device, and returns a client. */
  async startMeta(): Promise<Store> {
    const [host, device] = [bystander('m1'), instantDevice()]
    const env = this.env(host)
    const own = { id: 'm1', listen: meta, data: '/meta', peers: `m1=${meta}` }
    const segments = new SimExtentDisk(this.random, device).port(host)
    const stores = {
      files: new SimFilesDisk(this.random, device).port(host),
      kv: new SimKvDisk(this.random, device).factory(host),
      segments: async () => segments,
      entropy: env.entropy,
      segmentSizes,
    }
    const node = createMetaNode(env, stores, metaConfig(loadConfig(metaOptions, { flags: own, environment: {} })))
    node.bind(this.#net.listen(host, [meta]))
    await node.start()
    return createClient(this.env(bystander('client')), { meta: [meta] })
  }

  /** Starts or restarts the machine's storage node. Its id is `s` and a number. */
  async boot(machine: Machine): Promise<void> {
    const { host, disks } = machine
    killProcess(host, this.#net)
    host.alive = true
    const env = this.env(host)
    machine.engines = await Promise.all(
      disks.map((disk, i) => disk.open(env, host, { path: `/disk${i}`, nodeId: host.id })),
    )
    const advertise = [`10.0.1.${host.id.slice(1)}:7500`]
    const { zone, heartbeatMs, metaSilenceMs } = defaults
    const config = {
      id: host.id,
      machine: host.id,
      zone,
      advertise,
      meta: [meta],
      heartbeatMs,
      metaSilenceMs,
      acceptsEmpty: true,
    }
    const node = createStorageNode(env, machine.engines, config, (error) => {
      throw error
    })
    node.bind(this.#net.listen(host, advertise))
    node.start()
  }
}
