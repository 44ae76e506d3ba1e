/** A simulated cluster with real meta and storage nodes, and a map of chunks in place of an archive. */

import { expect } from 'chai'
import { loadImage } from '../../../src/archive/image/load.ts'
import { type Image, takeImage } from '../../../src/archive/image/take.ts'
import { refillLost, type RefillResult } from '../../../src/archive/refill/refill.ts'
import type { Archive, Point } from '../../../src/archive/types.ts'
import { restoreDirectory, withStore } from '../../../src/meta/recovery/restore.ts'
import { stateName } from '../../../src/meta/state/machine.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { formatChunkId } from '../../../src/model/ids.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { NetClient } from '../../../src/ports/net.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { History } from '../../../src/sim/check/history.ts'
import { Invariants } from '../../../src/sim/check/invariants.ts'
import { checkSummaries } from '../../../src/sim/check/summaries.ts'
import type { SimContext } from '../../../src/sim/cluster/context.ts'
import { calmTimers, metaAddress, metaConfig } from '../../../src/sim/cluster/meta-config.ts'
import { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import type { RealDisk } from '../../../src/sim/cluster/real-disk.ts'
import { bystander, type RunSummary, SimRun } from '../../../src/sim/cluster/run.ts'
import { RealStorageHost } from '../../../src/sim/cluster/storage-host.ts'
import { SimNet } from '../../../src/sim/world/net.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { turns } from '../../../tools/turns.ts'

const times = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const { signal } = new AbortController()

interface Layout {
  readonly nodes: number
  readonly metas?: number
  readonly seed?: number
  /** The cluster whose archive is restored. */
  readonly from?: Rig
  /** How far the clocks of the nodes are ahead. */
  readonly laterMs?: number
  /** For chunks above 512 KiB. */
  readonly diskSizes?: SimContext['diskSizes']
  /** Of each disk's filesystem. Default: more than a test fills. */
  readonly capacityBytes?: number
}

export class Rig extends SimRun {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly scrubs = false
  readonly diskSizes: SimContext['diskSizes']
  readonly invariants: Invariants
  readonly metas: MetaHost[]
  readonly nodes: RealStorageHost[]
  readonly disks: RealDisk[]
  readonly store: Store
  readonly objects: Map<string, Uint8Array>
  readonly archived: Map<number, Uint8Array>
  /** The chunks that the archive was asked for. */
  reads = 0
  /** Delays the next commit or seal of a refill. */
  beforeCommit: (() => Promise<void>) | undefined
  readonly #env: Env = this.env(bystander('archiver'))
  readonly #script: (rig: Rig) => Promise<void>
  readonly #isRestored: boolean
  #image: Image | undefined

  constructor(
    { nodes, metas = 1, seed = 1, from, laterMs = 0, ...sizes }: Layout,
    script: (rig: Rig) => Promise<void>,
  ) {
    super({ seed, turns, chaosMs: 0, healMs: 0 })
    this.#script = script
    this.diskSizes = sizes.diskSizes ?? from?.diskSizes
    this.#isRestored = from !== undefined
    this.#image = from && from.#image
    this.objects = new Map(from?.objects)
    this.archived = new Map(from?.archived)
    const meta = Array.from({ length: metas }, (_, i) => metaAddress(i))
    // With an odd seed the leader uses the placement counts, and otherwise it scans.
    const counts = seed % 2 === 1 && { scannedChunksMax: 0 }
    this.metas = meta.map((_, i) => new MetaHost(this, { ...metaConfig(i, metas, calmTimers), ...counts }, times, {}))
    this.nodes = Array.from({ length: nodes }, (_, i) => {
      const place = { id: `s${i + 1}`, machine: `host${i + 1}`, zone: 'z1', address: `10.0.1.${i + 1}:7500`, meta }
      const { heartbeatMs } = calmTimers.health
      return new RealStorageHost(this, { ...place, heartbeatMs }, times, 1, sizes.capacityBytes)
    })
    for (const { host } of [...this.metas, ...this.nodes]) host.wallOffsetMs = laterMs
    this.disks = this.nodes.flatMap(({ disks }) => disks)
    this.invariants = new Invariants(this.disks, new History(), () =>
      this.metas.find((one) => one.node && one.appliedIndex >= this.invariants.highestApplied)?.peek(),
    )
    this.store = createClient({ ...this.#env, net: this.#delaying(this.#env.net) }, { meta, chunkBytes: 65_536 })
  }

  #delaying(net: NetClient): NetClient {
    const open: NetClient['open'] = (...args) => {
      const stream = net.open(...args)
      const send = stream.send.bind(stream)
      stream.send = (message) => {
        const delay = this.beforeCommit
        const step = (message as holdfast.v1.MetaRequest).refill?.step
        if (!delay || (step !== 'commit' && step !== 'seal')) return send(message)
        this.beforeCommit = undefined
        delay().then(
          () => send(message),
          (error: unknown) => this.fail(error),
        )
        return true
      }
      return stream
    }
    return { ...net, open }
  }

  protected async steps(): Promise<void> {
    await this.during('the test', 150_000, async () => {
      if (this.#image) await this.#restore(this.#image)
      for (const host of [...this.metas, ...this.nodes]) host.start()
      await this.status(({ nodes }) => nodes.filter(({ disks }) => disks[0]?.reconciled).length === this.nodes.length)
      if (!this.#image) await this.store.buckets.create('bucket')
      await this.#script(this)
    })
  }

  async #restore(image: Image): Promise<void> {
    const meta = this.metas[0]!
    meta.host.alive = true
    const stores = meta.stores(this.#env.entropy)
    const { head } = image
    const table = { get: () => Promise.resolve(undefined), scan: () => image.records() }
    await restoreDirectory(stores, { node: 'm1', clusterId: head.clusterId }, async () => {
      await withStore(stores, stateName, (kv) => loadImage(kv, table, head, { replicas: this.nodes.length }))
      return { node: 'm1', addresses: [meta.address], source: head }
    })
  }

  protected checkEvent(): void {
    // The comparison of logs would walk through the index gap of a restore.
    if (this.#isRestored) return
    const { last } = this.world
    for (const meta of this.metas) if (last === undefined || last === meta.host) meta.check()
  }

  protected summary(): RunSummary {
    return { operations: 0, applied: this.invariants.highestApplied, plan: '', volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return cause
  }

  sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(forMs, 'test', undefined, resolve))
  }

  async status(holds: (status: ClusterStatus) => boolean): Promise<ClusterStatus> {
    for (let attempt = 0; ; attempt++) {
      const status = await this.store.admin.status()
      if (holds(status)) return status
      expect(attempt, `${String(holds)}: ${JSON.stringify(status.codes)}`).to.be.below(60)
      await this.sleep(500)
    }
  }

  /** Puts and archives objects, and resolves to their chunks. */
  async fill(sizes: readonly number[], copies: number = Math.min(3, this.nodes.length)): Promise<number[]> {
    for (const [i, size] of sizes.entries()) {
      const bytes = this.random.bytes(size)
      this.objects.set(`key-${i}`, bytes)
      await this.store.put('bucket', `key-${i}`, bytes, { replicas: copies, write: 'all' })
    }
    this.#image = await takeImage(this.#env, { store: this.store, scratch: new MemoryScratch(), excluded: [], signal })
    for await (const batch of this.#image.chunks())
      for (const { id } of batch) this.archived.set(id, await this.store.chunks.get(formatChunkId(id)))
    return [...this.archived.keys()]
  }

  /** Corrupts every replica of the chunks. */
  async destroy(ids: readonly number[]): Promise<void> {
    for (const id of ids) for (const disk of this.disks) disk.rot(id, true, 0)
    await this.store.admin.fsck({ deep: true })
    await this.status(({ chunks }) => chunks.lost >= ids.length)
  }

  async *readChunks(...[, chunks]: Parameters<Archive['readChunks']>): ReturnType<Archive['readChunks']> {
    for await (const batch of chunks) {
      this.reads += batch.length
      yield batch.map((chunk) => {
        const bytes = this.archived.get(chunk.id)
        return bytes ? { chunk, bytes } : { chunk, error: new StoreError('NOT_FOUND', 'no pack'), pack: undefined }
      })
    }
  }

  refill(options: Partial<Parameters<typeof refillLost>[1]> = {}): Promise<RefillResult> {
    return refillLost(this.#env, { store: this.store, archive: this, points: [{} as Point], signal, ...options })
  }

  async read(key: string): Promise<Uint8Array> {
    return (await this.store.get('bucket', key)).bytes()
  }

  async expectWhole(): Promise<void> {
    await this.status(({ chunks }) => chunks.full === chunks.total)
    for (const [key, bytes] of this.objects) expect(Buffer.compare(await this.read(key), bytes), key).to.equal(0)
    const { lost, short, badCopies } = await this.store.admin.fsck({ deep: true })
    expect([lost, short, badCopies.filter(({ kind }) => kind === 'missing')]).to.eql([0, 0, []])
    for (const meta of this.metas) await checkSummaries(meta)
  }
}

export async function simulated(layout: Layout, script: (rig: Rig) => Promise<void>): Promise<Rig> {
  const rig = new Rig(layout, script)
  await rig.run()
  return rig
}

export function failureOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no failure',
    (error: unknown) => `${(error as StoreError).code} ${(error as StoreError).message}`,
  )
}
