/**
 * Grows a cluster from one disk to three machines under load, and then takes machines away (docs/RULES.md, rule 28).
 *
 * Half of the seeds inject faults during the growth. In the others no request may fail. Neither the replica limit nor
 * the target of a chunk may ever fall.
 */

import { decode } from '../../base/schema.ts'
import { defaultsKey, defaultsRecord } from '../../core/meta/defaults/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { chunkRecord } from '../../core/meta/schema/records.ts'
import { isStoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { History } from '../check/history.ts'
import { Invariants, type ReplicaDisk } from '../check/invariants.ts'
import { retryUntilSolved } from '../check/retry.ts'
import type { SimContext } from '../cluster/context.ts'
import { calmTimers, metaAddress, metaConfig } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import { type FaultKind, Nemesis } from '../cluster/nemesis.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import { SimNet } from '../world/net.ts'
import { growthBucket, growthChunkBytes, GrowthLoad } from './load.ts'

const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
/** A single copy survives none of the faults that destroy data. */
const faults: readonly FaultKind[] = ['crash-leader', 'crash-storage', 'power-loss', 'pause', 'isolate', 'reset']
/** The machine of each node, in the order in which they join. Each node has one disk. */
const layouts = [
  [1, 2, 3],
  [1, 1, 2, 3],
  [1, 2, 2, 3],
  [1, 1, 1, 2, 3],
]

export class GrowthScenario extends SimRun implements SimContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly invariants: Invariants
  readonly scrubs = false
  readonly #layout = this.random.pick(layouts)
  readonly #hasFaults = this.options.seed % 2 === 0
  readonly #metas: readonly MetaHost[]
  readonly #storages: RealStorageHost[] = []
  readonly #disks: ReplicaDisk[] = []
  readonly #load: GrowthLoad
  readonly #targets = new Map<number, number>()
  #limit = 0
  #checkedIndex = 0

  constructor(options: SimOptions) {
    super(options)
    const count = this.random.pick([1, 3])
    this.#metas = Array.from(
      { length: count },
      (_, i) => new MetaHost(this, metaConfig(i, count, calmTimers), diskTimes, {}),
    )
    this.invariants = new Invariants(this.#disks, new History(), () => this.#newest?.peek())
    this.#load = new GrowthLoad({
      random: this.random.fork('load'),
      sleep: (forMs) => new Promise((resolve) => this.world.after(forMs, 'pause of a client', undefined, resolve)),
      limit: () => this.#limit,
      hasFaults: this.#hasFaults,
    })
  }

  get #newest(): MetaHost | undefined {
    return this.#metas.find((meta) => meta.node !== undefined && meta.appliedIndex >= this.invariants.highestApplied)
  }

  get #meta(): string[] {
    return this.#metas.map((_, i) => metaAddress(i))
  }

  #connect(name: string, retryMs?: number): Store {
    return createClient(this.env(bystander(name)), { meta: this.#meta, chunkBytes: growthChunkBytes, retryMs })
  }

  #join(): void {
    const at = this.#storages.length
    const location = { id: `s${at + 1}`, machine: `host${this.#layout[at]}`, zone: 'z1' }
    const { heartbeatMs } = calmTimers.health
    const place = { ...location, address: `10.0.1.${at + 1}:7500`, meta: this.#meta, heartbeatMs }
    const storage = new RealStorageHost(this, place, diskTimes, 1)
    this.#storages.push(storage)
    this.#disks.push(...storage.disks)
    this.world.note('operator', `${location.id} joins on ${location.machine}`)
    storage.start()
  }

  #solve(what: string, step: () => Promise<string | undefined>): Promise<void> {
    const forMs = this.options.healMs
    return this.during(what, 2 * forMs, () => retryUntilSolved(this.world, { who: 'operator', what, forMs }, step))
  }

  protected async steps(): Promise<void> {
    for (const meta of this.#metas) meta.start()
    const store = this.#connect('operator')
    await this.during('form the cluster', 20_000, async () => {
      await store.admin.defaults.set({ replicas: 'grow' })
      await store.buckets.create(growthBucket)
    })
    this.#join()
    await this.during('write to one disk', 20_000, async () => {
      for (let i = 0; i < 5; i++) await this.#load.write(store)
    })
    await this.#solve('report one copy', () => problemOf(store, 0))
    await this.#grow()
    await this.#solve('spread three replicas', async () => (await problemOf(store, 2)) ?? this.#unspread())
    await this.#shrink(store)
  }

  async #grow(): Promise<void> {
    const nemesis = new Nemesis({
      world: this.world,
      net: this.net,
      random: this.random.fork('nemesis'),
      metas: this.#metas,
      storages: this.#storages,
      clients: [],
      intactCopies: (id) => this.invariants.intactCopies(id),
      everOn: (id) => this.#disks.filter((disk) => disk.everHad(id)).length,
      kinds: faults,
      addedKinds: [],
      leader: () => this.#metas.find((meta) => meta.node?.status().role === 'leader')?.host.id,
      operate: () => undefined,
    })
    const writers = Promise.all(['c1', 'c2', 'c3'].map((name) => this.#load.run(this.#connect(name))))
    writers.catch((error: unknown) => this.fail(error))
    if (this.#hasFaults) nemesis.start()
    await this.runFor(1000)
    while (this.#storages.length < this.#layout.length) {
      this.#join()
      await this.runFor(this.random.chance(0.2) ? this.random.between(0, 50) : this.random.between(500, 2500))
    }
    await this.runFor(1000)
    nemesis.stop()
    this.#load.isStopped = true
    await this.during('the writers end', this.options.healMs, () => writers)
  }

  /** Two machines still take puts. One must refuse them, instead of falling back to one copy. */
  async #shrink(store: Store): Promise<void> {
    const [first = 0, second = 0] = this.random.shuffle([1, 2, 3])
    for (const { host } of this.#stop(first)) {
      await this.#solve('remove a node', async () => void (await store.admin.nodes.remove(host.id, { force: true })))
    }
    await this.during('write to two machines', 60_000, () => store.put(growthBucket, 'two', this.random.bytes(500)))
    this.#stop(second)
    await this.runFor(2 * calmTimers.health.downMs)
    await this.during('use one machine', this.options.healMs, async () => {
      await this.#load.readAll(store)
      const put = this.#connect('late', 2000).put(growthBucket, 'one', this.random.bytes(500))
      const outcome: unknown = await put.catch((error: unknown) => error)
      if (!isStoreError(outcome)) throw new Error('a put was acknowledged by one of two machines')
    })
  }

  #stop(machine: number): RealStorageHost[] {
    const storages = this.#storages.filter((_, at) => this.#layout[at] === machine)
    for (const storage of storages) storage.crash()
    return storages
  }

  /** Judges by what the disks really hold. */
  #unspread(): string | undefined {
    const peek = this.#newest?.peek()
    if (peek === undefined) return 'no meta node is up to date'
    for (const id of this.#targets.keys()) {
      if (peek(keys.chunk(id)) === undefined) continue
      const machines = new Set(this.#layout.filter((_, at) => this.#disks[at]?.intact(id)))
      if (machines.size < copiesDefault) return `chunk ${id} is on ${machines.size} machines`
    }
    return undefined
  }

  protected checkEvent(): void {
    const { last } = this.world
    for (const meta of this.#metas) if (last === undefined || last === meta.host) meta.check()
    const peek = this.invariants.highestApplied > this.#checkedIndex ? this.#newest?.peek() : undefined
    if (peek === undefined) return
    this.#checkedIndex = this.invariants.highestApplied
    const defaults = peek(defaultsKey)
    const limit = defaults === undefined ? 0 : decode(defaultsRecord, defaults).replicaLimit
    if (limit < this.#limit) throw new Error(`the replica limit fell from ${this.#limit} to ${limit}`)
    this.#limit = limit
    for (const id of new Set(this.#disks.flatMap((disk) => disk.intactIds()))) {
      const record = peek(keys.chunk(id))
      if (record === undefined) continue
      const { copies } = decode(chunkRecord, record)
      if (copies < (this.#targets.get(id) ?? 0)) throw new Error(`the target of chunk ${id} fell to ${copies}`)
      this.#targets.set(id, copies)
    }
  }

  get #plan(): string {
    const faulty = this.#hasFaults ? 'with' : 'without'
    return `${this.#metas.length} meta nodes, disks join on machines ${this.#layout.join(' ')}, ${faulty} faults`
  }

  protected summary(): RunSummary {
    const applied = this.invariants.highestApplied
    return { operations: this.#load.acknowledged, applied, plan: this.#plan, volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#plan})`, { cause })
  }
}

/** Undefined if the cluster is healthy, and says that its data survives the loss of `spare` machines. */
async function problemOf({ admin }: Store, spare: number): Promise<string | undefined> {
  const { verdict, summary, notices, tolerance } = await admin.status()
  if (verdict !== 'healthy') return summary
  if (tolerance?.data.machines !== spare) return `the data can lose ${tolerance?.data.machines} machines`
  const isLimited = notices.some(({ code }) => code === 'REPLICAS_LIMITED')
  return isLimited === (spare === 0) ? undefined : `the notice is ${isLimited ? 'still there' : 'missing'}`
}
