/**
 * The ceiling of the metadata service: rates, the leader's CPU for each call, and disk and memory against the number of
 * objects. The leader answers on one thread, so that thread's CPU for a call bounds the rate on any number of cores.
 */

import { randomBytes, randomInt } from 'node:crypto'
import { join } from 'node:path'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { connect } from '../../src/main/index.ts'
import { pause, rounded, say } from '../lib/figures.ts'
import { memoryOf } from '../lib/memory.ts'
import { alone, cpuSeconds, startCluster, stopAtEnd } from '../lib/processes.ts'
import { allocatedBytes } from '../lib/usage.ts'
import { attachIdleNodes } from './idle-nodes.ts'
import { connectMeta, startMeta } from './meta-cluster.ts'
import { type Filled, filledBucket, filledKey, largeObjectChunks } from './state-image.ts'

const pageKeys = 1000
/** Enough for the cost of a chunk to stand out from that of an empty state. */
const largeStateChunks = 320_000
const idleCpuShare = 0.1
const idleWaitMaxSeconds = 120

export interface SizingPlan {
  readonly objects: readonly number[]
  readonly seconds: number
  readonly basePort: number
  /** Generates the directories of a stopped cluster. */
  fill(directory: string, chunks: number, chunksEach: number): Promise<Filled>
}

async function measure(name: string, leader: number, inFlight: number, seconds: number, call: () => Promise<unknown>) {
  const loop = () => closedLoop({ inFlight, seconds, warmSeconds: 0, bytes: 0 }, () => call().then(() => true))
  await loop()
  const [all, main] = [cpuSeconds(leader), cpuSeconds(leader, 'main thread')]
  const { operations, perSecond, p99Ms } = await loop()
  const each = (cpu: number): number => rounded((cpu * 1e6) / operations)
  const figures = {
    perSecond: rounded(perSecond),
    p99Ms: rounded(p99Ms, 1),
    leaderMicroseconds: each(cpuSeconds(leader) - all),
    mainThreadMicroseconds: each(cpuSeconds(leader, 'main thread') - main),
  }
  say(`${name}: ${JSON.stringify(figures)}`)
  return figures
}

/**
 * A new leader scans the chunks of all disks, which counts as the cost of calls. Waits a limited time for that to end,
 * and returns the share of a core that the leader still uses.
 */
async function settle(pid: number): Promise<number> {
  for (let waited = 1; ; waited++) {
    const before = cpuSeconds(pid)
    await pause(1000)
    const share = rounded(cpuSeconds(pid) - before, 2)
    if (share >= idleCpuShare && waited < idleWaitMaxSeconds) continue
    say(`after ${waited} s, the leader uses ${share} of a core without load`)
    return share
  }
}

const stateBytes = (directory: string): number => allocatedBytes(join(directory, 'm1', 'state'))

/** A generated state in which each object has one chunk. */
async function measureState(directory: string, objects: number, plan: SizingPlan) {
  const filled = await plan.fill(directory, objects, 1)
  const bytesPerObject = rounded(stateBytes(directory) / objects)
  const cluster = await startMeta({ directory, basePort: plan.basePort })
  stopAtEnd(() => cluster.stop())
  const meta = cluster.members.map(({ address }) => address)
  const nodes = await attachIdleNodes(filled, meta)
  stopAtEnd(() => nodes.stop())
  const store = await connect({ meta })
  stopAtEnd(() => store.close())
  const session = await connectMeta(meta, '')
  stopAtEnd(() => session.close())
  const { pid } = await cluster.leader()
  const backgroundCpu = await settle(pid)
  const memoryIdle = memoryOf(pid)
  const load = (name: string, inFlight: number, call: () => Promise<unknown>) =>
    measure(`${objects} objects, ${name}`, pid, inFlight, plan.seconds, call)
  const anyKey = (): string => filledKey(randomInt(objects))
  const lookups = await load('lookups', 64, () => store.stat(filledBucket, anyKey()))
  const listings = await load('listings', 4, () => store.listPage(filledBucket, { after: anyKey(), limit: pageKeys }))
  const commits = await load('commits', 64, () => session.put(randomBytes(12).toString('hex')))
  const sizes = { bytesPerObject, backgroundCpu, memoryIdle, memoryLoaded: memoryOf(pid) }
  say(`${objects} objects: ${JSON.stringify(sizes)}`)
  return { objects, lookups, listings, commits, ...sizes }
}

/** Whole puts need real storage nodes, so they run in a new cluster. The SDK shares commits among them. */
async function measurePuts(directory: string, { basePort, seconds }: SizingPlan) {
  const { file } = await startCluster(directory, ['--port', `${basePort}`, '--storage', '3', '--zones', '3'])
  const store = await connect({ dir: directory })
  stopAtEnd(() => store.close())
  await store.buckets.create(filledBucket)
  const leader = (await store.admin.status()).meta.find(({ role }) => role === 'leader')
  const pid = file.meta.find(({ id }) => id === leader?.id)?.pid
  if (pid === undefined) throw new Error('no meta node is the leader')
  const payload = randomBytes(4096)
  // Six new processes take twice as long to compile their code as three.
  return measure('puts of 4 KiB', pid, 64, 2 * seconds, () =>
    store.put(filledBucket, randomBytes(12).toString('hex'), payload),
  )
}

export async function measureSizing(directory: string, plan: SizingPlan) {
  const states = []
  for (const objects of plan.objects) states.push(await alone(directory, (at) => measureState(at, objects, plan)))
  const bytesPerLargeObject = await alone(directory, async (at) => {
    await plan.fill(at, largeStateChunks, largeObjectChunks)
    return rounded((stateBytes(at) * largeObjectChunks) / largeStateChunks)
  })
  const puts = await alone(directory, (at) => measurePuts(at, plan))
  return { states, largeObjects: { chunksEach: largeObjectChunks, bytesPerObject: bytesPerLargeObject }, puts }
}
