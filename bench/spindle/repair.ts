/**
 * Replaces a disk of three machines with an empty one, which is the only possible target, and measures its repair.
 * Meanwhile clients run, the other disks are scrubbed, and the new replicas are read back, as during a repair of days.
 */

import { budgetRules, diskFloor } from '../../src/core/repair/budget.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { bystander } from '../../src/sim/cluster/run.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { quantile, rounded } from '../lib/figures.ts'
import { drive } from './drive.ts'
import { type Machine, ModelDisk, ModelWorld } from './world.ts'

const MiB = 1 << 20
const smallObjects = 50
const small = new Uint8Array(64 * 1024)
const large = new Uint8Array(4 * MiB)
/** The start of a repair is faster, because its budgets are unused. */
const skippedShare = 0.4

/** `steady`: 30 gets and 10 puts of 64 KiB, and 2 gets and 1 put of 4 MiB a second. `saturating`: 8 of each small kind in flight. */
export type Load = 'steady' | 'saturating'

export interface RepairPlan {
  readonly scheme: 'replicas' | '4+2'
  readonly objectBytes: number
  /** The data on each disk. */
  readonly diskBytes: number
}

class Clients {
  putMs: number[] = []
  failures = 0
  isStopped = false

  constructor(model: ModelWorld, store: Store, load: Load) {
    const { world, random } = model
    let count = 0
    const get = async (key: string): Promise<unknown> => (await store.get('clients', key)).bytes()
    const getSmall = (): Promise<unknown> => get(`small${random.below(smallObjects)}`)
    const putSmall = async (): Promise<void> => {
      const startMs = world.nowMs
      await store.put('clients', `${load}${count++}`, small)
      this.putMs.push(world.nowMs - startMs)
    }
    const repeat = async (call: () => Promise<unknown>, perSecond?: number): Promise<void> => {
      while (!this.isStopped) {
        const done = call().catch(() => this.failures++)
        await (perSecond === undefined ? done : model.pause(random.between(0, 2000 / perSecond)))
      }
    }
    const loops =
      load === 'steady'
        ? [
            repeat(getSmall, 30),
            repeat(putSmall, 10),
            repeat(() => get('large'), 2),
            repeat(() => store.put('clients', `large${count++}`, large), 1),
          ]
        : Array.from({ length: 16 }, (_, i) => repeat(i % 2 === 0 ? getSmall : putSmall))
    Promise.all(loops).catch(() => this.failures++)
  }

  takePutP99Ms(): number {
    return rounded(
      quantile(
        this.putMs.splice(0).sort((a, b) => a - b),
        0.99,
      ),
    )
  }
}

async function fill(model: ModelWorld, store: Store, { scheme, objectBytes, diskBytes }: RepairPlan): Promise<void> {
  await model.pause(15_000)
  for (const bucket of ['data', 'clients']) await store.buckets.create(bucket)
  if (scheme !== 'replicas') await store.erasure.set('data', scheme, { afterMs: 0 })
  const body = new Uint8Array(objectBytes)
  const objects = Math.ceil(((scheme === 'replicas' ? 1 : 4) * diskBytes) / objectBytes)
  for (let i = 0; i < objects; i++) await store.put('data', `object${i}`, body, { write: 'all' })
  while (scheme !== 'replicas' && (await store.erasure.status()).codedBytes < objects * objectBytes)
    await model.pause(5000)
  for (let i = 0; i < smallObjects; i++) await store.put('clients', `small${i}`, small, { write: 'all' })
  await store.put('clients', 'large', large, { write: 'all' })
  // Compaction frees the replicas that the stripes replaced.
  await model.pause(scheme === 'replicas' ? 0 : 120_000)
}

/** The leader begins this once a repair has run for ten minutes. */
async function readBack(model: ModelWorld, engine: DiskEngine, clients: Clients): Promise<void> {
  while (!clients.isStopped) {
    for (const id of (await engine.list(0, Number.MAX_SAFE_INTEGER, 256)).ids)
      if (!clients.isStopped) await engine.verify(id)
    await model.pause(100)
  }
}

async function replaceDisk(
  model: ModelWorld,
  store: Store,
  machines: readonly Machine[],
  diskBytes: number,
  load: Load,
) {
  const first = machines[0] as Machine
  const drives = () => machines.flatMap(({ disks }) => disks.map((disk) => disk.drive))
  const setSlowness = (slowness: number): void => {
    for (const one of drives()) one.slowness = slowness
  }
  await store.admin.repair.pause()
  first.disks[0] = new ModelDisk()
  setSlowness(0)
  // The others restart too, and so forget which chunks they have read.
  for (const machine of machines) await model.boot(machine).then(() => model.pause(3000))
  await model.pause(60_000)
  setSlowness(1)
  const clients = new Clients(model, store, load)
  await model.pause(5000)
  const normalPutP99Ms = clients.takePutP99Ms()
  model.warnings.length = 0
  for (const engine of machines.flatMap(({ engines }) => engines).slice(1)) engine.startScrub()
  const reading = readBack(model, first.engines[0] as DiskEngine, clients)
  const before = (await store.admin.repair.status()).repairedBytes
  const reach = async (share: number) => {
    for (; ; await model.pause(50)) {
      const bytes = (await store.admin.repair.status()).repairedBytes - before
      if (bytes >= share * diskBytes)
        return { bytes, ms: model.world.nowMs, busy: drives().map(({ busyMs }) => busyMs) }
    }
  }
  await store.admin.repair.resume()
  const [from, to] = [await reach(skippedShare), await reach(0.9)]
  clients.isStopped = true
  const bytesPerSecond = (1000 * (to.bytes - from.bytes)) / (to.ms - from.ms)
  // A short run may exceed the floor, but a long one cannot count on that.
  const sustained = Math.min(bytesPerSecond, diskFloor(budgetRules.balanced, drive.capacityBytes))
  const figures = {
    megabytesPerSecond: rounded(bytesPerSecond / 1e6),
    hoursFor16TB: rounded(drive.capacityBytes / sustained / 3600, 1),
    busyPercent: to.busy.map((ms, i) => rounded((100 * (ms - (from.busy[i] ?? 0))) / (to.ms - from.ms))),
    normalPutP99Ms,
    putP99Ms: clients.takePutP99Ms(),
    clientFailures: clients.failures,
    warnings: [...new Set(model.warnings.map(({ event }) => event))],
  }
  await reading
  await model.pause(30_000)
  return { load, ...figures }
}

export function measureRepair(plan: RepairPlan, loads: readonly Load[]) {
  const model = new ModelWorld()
  return model.run(async () => {
    const store = await model.startMeta()
    const machines = ['s1', 's2', 's3'].map((id): Machine => {
      const disks = Array.from({ length: plan.scheme === 'replicas' ? 1 : 2 }, () => new ModelDisk())
      for (const disk of disks) disk.drive.slowness = 0
      return { host: bystander(id), disks, engines: [] }
    })
    for (const machine of machines) await model.boot(machine)
    await fill(model, store, plan)
    const runs = []
    for (const load of loads)
      runs.push({ ...plan, ...(await replaceDisk(model, store, machines, plan.diskBytes, load)) })
    return runs
  })
}
