/**
 * Repair of a cluster with 1,000 nodes and ten million chunks, in virtual time: the leader's real controllers, planner,
 * queue, placement and state machine, with stub storage nodes of a given speed.
 *
 * Usage: npm run bench repair-scale [-- --loss node,five,zone] [--nodes 1000] [--zones 100] [--chunks 10000000] [--rate
 * 200] [--copies-max 32]
 * Permanently loses one node, then five random nodes, then a zone. Reports the time to full redundancy against the
 * minimum that the settings allow, when each priority class finished, and the leader's CPU and memory.
 */

import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { decode, encode } from '../src/base/schema.ts'
import { keys } from '../src/core/meta/schema/keys.ts'
import { appliedRecord, clusterRecord } from '../src/core/meta/schema/records.ts'
import { type ChunkId, type DiskNumber, leaseSpan } from '../src/model/ids.ts'
import type { RepairClass } from '../src/model/states.ts'
import type { Env } from '../src/ports/env.ts'
import { createMachine, type MetaMachine } from '../src/meta/state/machine.ts'
import { SimProcess, simClock, World } from '../src/sim/world/clock.ts'
import { Seeded } from '../src/sim/world/seed.ts'
import { simEntropy, simHasher, simMetrics } from '../src/sim/world/sinks.ts'
import { turns } from '../tools/turns.ts'
import { chunkBytes, ChunkImage, ImageStore, noFiles } from './repair/chunk-image.ts'
import { circumstances, rounded, say, writeResults } from './lib/figures.ts'
import {
  type CopyWork,
  deadNet,
  foundState,
  leaderConfig,
  OneLeader,
  StandInNode,
  watchLog,
} from './repair/one-leader.ts'
import { wordsOf } from './lib/words.ts'

/** The stubs send heartbeats as rarely as the health checks allow, because heartbeats are most of the events. */
const beatMs = 2000
/** The latency of reading a page of entries, and of committing an entry. */
const readMs = 1
const logMs = 2
const stormMs = 1_800_000
/** How often to poll whether the leader has scanned all disks. */
const askMs = 5000
/** By then everything that was lost is in the queue. */
const queuedMs = 2000
/** The pause between two losses, for post-repair verification. */
const restMs = 60_000
const mib = 2 ** 20
const losses = ['node', 'five', 'zone'] as const
type Loss = (typeof losses)[number]
type Lack = RepairClass | 'lost'

interface Plan {
  readonly nodes: number
  readonly zones: number
  readonly copiesMax: number
  /** A node's bandwidth in each direction, in bytes per second. */
  readonly rate: number
}

/** The number of degraded chunks in each priority class, and when each class became empty. */
class Progress {
  readonly doneMs = new Map<Lack, number>()
  readonly open = new Map<Lack, number>()
  firstMs: number | undefined
  copies = 0
  readonly #of = new Map<ChunkId, Lack>()

  constructor(store: ImageStore, lost: readonly StandInNode[], isAlive: (disk: DiskNumber) => boolean) {
    for (const { number } of lost) {
      for (const { chunk, replicas } of store.chunksOn(number)) {
        if (this.#of.has(chunk)) continue
        const copies = replicas.filter(({ disk }) => isAlive(disk)).length
        const lack = copies === 0 ? 'lost' : copies === 1 ? 'last-copy' : 'degraded'
        this.#of.set(chunk, lack)
        this.open.set(lack, this.#openOf(lack) + 1)
      }
    }
  }

  #openOf(lack: Lack): number {
    return this.open.get(lack) ?? 0
  }

  /** Copies that are still to be made. */
  get missing(): number {
    return 2 * this.#openOf('last-copy') + this.#openOf('degraded')
  }

  copied(chunk: ChunkId, nowMs: number): void {
    this.copies++
    const lack = this.#of.get(chunk)
    if (lack === undefined || lack === 'lost') return
    this.open.set(lack, this.#openOf(lack) - 1)
    if (lack === 'degraded') this.#of.delete(chunk)
    else {
      this.#of.set(chunk, 'degraded')
      this.open.set('degraded', this.#openOf('degraded') + 1)
    }
    if (this.#openOf(lack) === 0) this.doneMs.set(lack, nowMs)
  }
}

class Cluster {
  readonly world = new World({ turns })
  readonly nodes: StandInNode[]
  readonly events = new Map<string, number>()
  progress: Progress | undefined
  leader: OneLeader | undefined
  readonly #image: ChunkImage
  readonly #store: ImageStore
  readonly #plan: Plan
  readonly #env: Env
  /** When each node finishes its queued sends and receives. */
  readonly #sentMs = new Map<number, number>()
  readonly #takenMs = new Map<number, number>()

  constructor(image: ChunkImage, plan: Plan) {
    this.#image = image
    this.#plan = plan
    this.#store = new ImageStore(image, () => this.#wait(readMs))
    const random = new Seeded(1)
    this.#env = {
      clock: simClock(this.world, new SimProcess('m1')),
      entropy: simEntropy(random),
      hasher: simHasher,
      metrics: simMetrics,
      log: watchLog((event) => void this.events.set(event, this.events.get(event) ?? this.world.nowMs)),
      net: deadNet,
    }
    const copy: CopyWork = ({ chunk, sources }, to, done) => this.#copy(chunk ?? 0, sources?.[0]?.disk ?? 0, to, done)
    this.nodes = Array.from({ length: plan.nodes }, (_, i) => new StandInNode(i + 1, `z${i % plan.zones}`, copy))
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.world.after(delayMs, 'wait', undefined, resolve))
  }

  /** Both ends work on one chunk after the other. */
  #copy(chunk: ChunkId, from: number, to: StandInNode, done: () => void): void {
    const { nowMs } = this.world
    const eachMs = (chunkBytes * 1000) / this.#plan.rate
    const sentMs = Math.max(nowMs, this.#sentMs.get(from) ?? 0) + eachMs
    const takenMs = Math.max(sentMs, (this.#takenMs.get(to.number) ?? 0) + eachMs)
    this.#sentMs.set(from, sentMs)
    this.#takenMs.set(to.number, takenMs)
    if (this.progress !== undefined) this.progress.firstMs ??= nowMs
    this.world.after(takenMs - nowMs, 'copied', undefined, () => {
      this.progress?.copied(chunk, this.world.nowMs)
      done()
    })
  }

  async start(): Promise<void> {
    const stores = { files: noFiles, kv: this.#store }
    const founded = createMachine(stores)
    await this.run(founded.open())
    await this.run(foundState(founded, this.nodes, this.#env.clock.wallMs()))
    await this.run(this.#countChunks(await stores.kv.open(), founded))
    const machine = createMachine(stores, this.#env.clock)
    await this.run(machine.open())
    const { copiesMax } = this.#plan
    const config = { ...leaderConfig, repair: { ...leaderConfig.repair, copiesMax, stormMs } }
    this.leader = new OneLeader(this.#env, machine, config, () => this.#wait(logMs))
    this.leader.control.becomeLeader(1)
    for (const [i, node] of this.nodes.entries()) {
      this.leader.attach(node)
      this.world.after((beatMs * i) / this.nodes.length, 'beat', undefined, () => this.#beat(node))
    }
  }

  /** Waits for a new leader's scan of all chunks. Repair would take priority over it, but is measured without it. */
  async walked(): Promise<void> {
    for (;;) {
      await this.run(this.#wait(askMs))
      const status = await this.run(
        this.leader?.control.loadedLeader().then((leader) => leader.status.run()) ??
          Promise.reject(new Error('nobody leads')),
      )
      const known = status.nodes.length
      if (known < this.nodes.length) throw new Error(`the leader knows ${known} of ${this.nodes.length} nodes`)
      if (status.canLose > 0) return
    }
  }

  /** Kills the nodes simultaneously and returns the missing replicas. */
  lose(lost: readonly StandInNode[]): Progress {
    for (const node of lost) node.die()
    const progress = new Progress(this.#store, lost, (disk) => this.nodes[disk - 1]?.alive === true)
    this.progress = progress
    return progress
  }

  #beat(node: StandInNode): void {
    if (!node.alive) return
    node.beat()
    this.world.after(beatMs, 'beat', undefined, () => this.#beat(node))
  }

  /** The image's chunks belong to the state, as if they had been committed. */
  async #countChunks(kv: Awaited<ReturnType<ImageStore['open']>>, machine: MetaMachine): Promise<void> {
    const cluster = decode(clusterRecord, kv.getSync(keys.cluster()) ?? new Uint8Array(0))
    const nextChunk = Math.ceil(this.#image.end / leaseSpan) * leaseSpan
    const applied = { ...machine.applied(), chunks: this.#image.chunks, bytes: this.#image.chunks * chunkBytes }
    await kv.batch(
      [
        { type: 'put', key: keys.cluster(), value: encode(clusterRecord, { ...cluster, nextChunk }) },
        { type: 'put', key: keys.applied(), value: encode(appliedRecord, applied) },
      ],
      { sync: true },
    )
  }

  /** Lets time pass until the work is done. */
  async run<T>(work: Promise<T>): Promise<T> {
    let ended = false
    const settled = work.finally(() => {
      ended = true
    })
    await this.until(() => ended)
    return await settled
  }

  async until(done: () => boolean): Promise<void> {
    await this.world.run(Number.MAX_SAFE_INTEGER / 1000, () => undefined, done)
  }
}

/** What is lost at once: one node, five at random, or all of a zone. */
function lostNodes(loss: Loss, alive: readonly StandInNode[]): StandInNode[] {
  if (loss === 'node') return alive.slice(0, 1)
  if (loss === 'five') return new Seeded(5).shuffle(alive).slice(0, 5)
  const zone = alive.at(-1)?.zone
  return alive.filter((node) => node.zone === zone)
}

function heapMiB(): number {
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  return Math.round(process.memoryUsage().heapUsed / mib)
}

const cpuSeconds = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function measure(cluster: Cluster, plan: Plan, loss: Loss) {
  const { world } = cluster
  const alive = cluster.nodes.filter((node) => node.alive)
  const lost = lostNodes(loss, alive)
  const heapBefore = heapMiB()
  const lostMs = world.nowMs
  const progress = cluster.lose(lost)
  const short = Object.fromEntries(progress.open)
  const copies = progress.missing
  await cluster.until(() => progress.missing === 0 || world.nowMs >= lostMs + queuedMs)
  const heapQueued = heapMiB()
  const firstCpu = cpuSeconds()
  const firstCopies = progress.copies
  await cluster.until(() => progress.missing === 0)
  const cpu = cpuSeconds() - firstCpu
  const since = (timeMs: number): number => rounded((timeMs - lostMs) / 1000, 1)
  const firstMs = progress.firstMs ?? Number.NaN
  return {
    loss,
    nodesLost: lost.length,
    short,
    copies,
    secondsToFirstCopy: since(firstMs),
    secondsToDone: Object.fromEntries([...progress.doneMs].map(([of, timeMs]) => [of, since(timeMs)])),
    secondsCopying: rounded((world.nowMs - firstMs) / 1000, 1),
    /** The minimum time for the bytes, given the copy slots and node bandwidth. */
    secondsLeast: rounded(
      (copies * chunkBytes) / (plan.rate * Math.min(plan.copiesMax, alive.length - lost.length)),
      1,
    ),
    copiesPerCpuSecond: Math.round((progress.copies - firstCopies) / cpu),
    heapMiB: { before: heapBefore, queued: heapQueued },
  }
}

const { values } = parseArgs({
  options: {
    loss: { type: 'string', default: losses.join() },
    nodes: { type: 'string', default: '1000' },
    zones: { type: 'string', default: '100' },
    chunks: { type: 'string', default: '10000000' },
    rate: { type: 'string', default: '200' },
    'copies-max': { type: 'string', default: '32' },
  },
})
const wanted = wordsOf('--loss', values.loss, losses)
const plan: Plan = {
  nodes: Number(values.nodes),
  zones: Number(values.zones),
  copiesMax: Number(values['copies-max']),
  rate: Number(values.rate) * mib,
}
const image = new ChunkImage(Number(values.chunks), plan.nodes, plan.zones)
say(`${image.chunks} chunks on ${plan.nodes} nodes in ${plan.zones} zones`)
const cluster = new Cluster(image, plan)
await cluster.start()
await cluster.walked()
const walk = { cpuSeconds: rounded(cpuSeconds()), seconds: rounded(cluster.world.nowMs / 1000) }
say(`a new leader has scanned all chunks: ${JSON.stringify(walk)}`)
const results = []
for (const loss of losses.filter((one) => wanted.has(one))) {
  const result = await measure(cluster, plan, loss)
  say(JSON.stringify(result, undefined, 2))
  results.push(result)
  const doneMs = cluster.world.nowMs
  await cluster.until(() => cluster.world.nowMs >= doneMs + restMs)
}
await cluster.leader?.control.stop()
say(`results in ${writeResults('repair-scale', { ...circumstances(), chunks: image.chunks, ...plan, walk, results })}`)
