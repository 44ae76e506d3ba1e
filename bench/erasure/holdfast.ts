/** Holdfast's side of the erasure benchmark: one cluster that is filled, converted, rebuilt and then left degraded. */

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { connect, type Store } from '../../src/main/index.ts'
import { formatScheme } from '../../src/model/erasure/scheme.ts'
import { median, nowMs, pause, rounded, say } from '../lib/figures.ts'
import { type BenchCluster, startFreeingCluster, stopAtEnd } from '../lib/processes.ts'
import { freePorts } from '../peers/daemons.ts'
import { type PeerRepair, peerRepair } from '../peers/repair.ts'
import { type CodedFigures, layout } from './plan.ts'

const MiB = 2 ** 20
export const objectBytes: number = 64 * MiB
const partBytes = 5 * MiB
const parts = 20
const readers = 4
const clientBytes = 64 * 1024
const clientObjects = 100
const settledMs = 5000
/** A disk counts as idle after five minutes, and only then returns all the space that it can. */
const idleMs = 420_000
const waitMaxMs = 600_000

interface ClientFigures {
  readonly putP99Ms: number
  readonly getP99Ms: number
}

export interface HoldfastFigures extends CodedFigures {
  /** Like `space`, for an object with parts of 5 MiB. */
  readonly multipartSpace: number
  readonly replicatedRate: number
  readonly conversionRate: number
  readonly quiet: ClientFigures
  readonly converting: ClientFigures & { readonly conversionRate: number; readonly isThroughout: boolean }
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const endMs = nowMs() + waitMaxMs; !(await holds()); await pause(200)) {
    if (nowMs() > endMs) throw new Error(`timeout while waiting for ${what}`)
  }
}

class Run {
  readonly #store: Store
  readonly #cluster: BenchCluster
  readonly #objects: number

  constructor(store: Store, cluster: BenchCluster, objects: number) {
    this.#store = store
    this.#cluster = cluster
    this.#objects = objects
  }

  /** Closing the client ends its lease, so that the cluster deletes the extra replicas of hedged writes. */
  async #write(bucket: string, work: (writer: Store) => Promise<void>): Promise<void> {
    const writer = await connect({ dir: this.#cluster.directory })
    try {
      await writer.buckets.create(bucket)
      await work(writer)
    } finally {
      await writer.close()
    }
  }

  fill(bucket: string): Promise<void> {
    return this.#write(bucket, async (writer) => {
      for (let i = 0; i < this.#objects; i++)
        await writer.put(bucket, `${i}`, randomBytes(objectBytes), { write: 'all' })
    })
  }

  fillMultipart(bucket: string): Promise<void> {
    return this.#write(bucket, async ({ uploads }) => {
      const upload = await uploads.create(bucket, 'parts')
      const stored = []
      for (let part = 1; part <= parts; part++) stored.push(await uploads.putPart(upload, part, randomBytes(partBytes)))
      await uploads.complete(upload, stored)
    })
  }

  /** Resolves with the rate. */
  async convert(bucket: string): Promise<number> {
    const { erasure } = this.#store
    const startMs = nowMs()
    await erasure.set(bucket, formatScheme(layout.scheme), { afterMs: 0 })
    await until('the conversion', async () => (await erasure.status(bucket)).pendingBytes === 0)
    return (await erasure.status(bucket)).codedBytes / 1000 / (nowMs() - startMs)
  }

  /** Waits until the figure has not changed for a while, because deletes follow a conversion. */
  async storedBytes(): Promise<number> {
    let [last, sinceMs] = [0, 0]
    await until('the stored bytes to settle', async () => {
      const { nodes } = await this.#store.admin.status()
      const bytes = nodes.flatMap(({ disks }) => disks).reduce((sum, disk) => sum + disk.storedBytes, 0)
      if (bytes !== last) [last, sinceMs] = [bytes, nowMs()]
      return nowMs() - sinceMs >= settledMs
    })
    return last
  }

  async readRate(bucket: string, seconds: number): Promise<number> {
    const plan = { inFlight: readers, seconds, warmSeconds: 1, bytes: objectBytes }
    const figures = await closedLoop(plan, async (number) => {
      let bytes = 0
      for await (const piece of (await this.#store.get(bucket, `${number % this.#objects}`)).stream())
        bytes += piece.length
      if (bytes !== objectBytes) throw new Error(`a get returned ${bytes} bytes`)
      return true
    })
    return figures.megabytesPerSecond
  }

  async clients(seconds: number, warmSeconds: number): Promise<ClientFigures> {
    const body = randomBytes(clientBytes)
    const plan = { inFlight: 8, seconds, warmSeconds, bytes: clientBytes }
    const [puts, gets] = await Promise.all([
      closedLoop(plan, (i) => this.#store.put('clients', `w${i % clientObjects}`, body).then(() => true)),
      closedLoop(
        plan,
        async (i) => (await (await this.#store.get('clients', `r${i % clientObjects}`)).bytes()).length > 0,
      ),
    ])
    return { putP99Ms: puts.p99Ms, getP99Ms: gets.p99Ms }
  }

  async clientsDuringConversion(
    bucket: string,
    seconds: number,
  ): Promise<Pick<HoldfastFigures, 'quiet' | 'converting'>> {
    const store = this.#store
    await store.buckets.create('clients')
    for (let i = 0; i < clientObjects; i++) await store.put('clients', `r${i}`, randomBytes(clientBytes))
    // Cold code would raise the quiet latency, and so flatter the ratio.
    const before = await this.clients(seconds, 20)
    await store.erasure.set(bucket, formatScheme(layout.scheme), { afterMs: 0 })
    const loaded = await this.clients(seconds, 0)
    const { codedBytes, pendingBytes } = await store.erasure.status(bucket)
    await this.convert(bucket)
    await this.storedBytes()
    const after = await this.clients(seconds, 2)
    const quiet = {
      putP99Ms: Math.min(before.putP99Ms, after.putP99Ms),
      getP99Ms: Math.min(before.getP99Ms, after.getP99Ms),
    }
    for await (const { key } of store.list('clients')) await store.delete('clients', key)
    await this.storedBytes()
    return {
      quiet,
      converting: { ...loaded, conversionRate: codedBytes / 1e6 / seconds, isThroughout: pendingBytes > 0 },
    }
  }

  /** Like `repairSteps`, it leaves out the delay in which the node may return. */
  async rebuild(): Promise<PeerRepair> {
    const victim = this.#cluster.file.storage.at(-1)
    if (victim === undefined) throw new Error('no storage node')
    const find = async () =>
      (await this.#store.admin.incidents.list({ limit: 5 })).incidents.find(({ subject }) => subject === victim.id)
    const killedMs = Date.now()
    process.kill(victim.pid, 'SIGKILL')
    await until('the rebuild', async () => typeof (await find())?.verifiedMs === 'number')
    const incident = await find()
    if (!incident?.decidedMs || !incident.wholeMs) throw new Error('the incident has no timeline')
    const { bytesRepaired, detectedMs, decidedMs, wholeMs } = incident
    return peerRepair('holdfast', bytesRepaired, detectedMs - killedMs, wholeMs - decidedMs, wholeMs)
  }

  async degrade(): Promise<void> {
    const { admin } = this.#store
    await admin.repair.pause({ all: true, force: true })
    for (const { pid } of this.#cluster.file.storage.slice(0, layout.scheme.m)) process.kill(pid, 'SIGKILL')
    const down = async (): Promise<number> =>
      (await admin.status()).nodes.filter(({ health }) => health === 'down').length
    await until('the nodes to be down', async () => (await down()) > layout.scheme.m)
  }
}

async function startRun(directory: string, objects: number): Promise<Run> {
  const [port] = await freePorts(48)
  const args = ['--port', `${port}`, '--storage', `${layout.nodes}`, '--zones', '1']
  const cluster = await startFreeingCluster(directory, args)
  const store = await connect({ dir: directory })
  stopAtEnd(() => store.close())
  return new Run(store, cluster, objects)
}

/** The bytes that the filesystem has allocated for the whole cluster, for each byte of content. */
export interface Allocation {
  readonly replicated: number
  readonly converted: number
  readonly idle: number
}

export async function holdfastAllocation(directory: string, objects: number): Promise<Allocation> {
  const allocated = (): number =>
    Number.parseInt(execFileSync('du', ['-sB1', directory], { encoding: 'utf8' }), 10) / (objects * objectBytes)
  const run = await startRun(directory, objects)
  await run.fill('coded')
  await run.storedBytes()
  const replicated = allocated()
  await run.convert('coded')
  await run.storedBytes()
  const converted = allocated()
  await pause(idleMs)
  return { replicated, converted, idle: allocated() }
}

/** Two buckets get `objects` objects each. */
export async function holdfastErasure(
  directory: string,
  objects: number,
  seconds: number,
  rounds: number,
): Promise<HoldfastFigures> {
  const run = await startRun(directory, objects)
  const bytes = objects * objectBytes
  await run.fill('coded')
  const conversionRate = await run.convert('coded')
  const stored = await run.storedBytes()
  say(`holdfast: converted at ${rounded(conversionRate)} MB/s`)
  await run.fillMultipart('multipart')
  await run.convert('multipart')
  const multipartSpace = ((await run.storedBytes()) - stored) / (parts * partBytes)
  await run.fill('replicated')
  const rates = { coded: [] as number[], replicated: [] as number[], degraded: [] as number[] }
  const order: ('coded' | 'replicated')[] = ['coded', 'replicated']
  for (let round = 0; round < rounds; round++) {
    for (const bucket of order) rates[bucket].push(await run.readRate(bucket, seconds))
    order.reverse()
  }
  const latencies = await run.clientsDuringConversion('replicated', 2 * seconds)
  const rebuild = await run.rebuild()
  await run.degrade()
  for (let round = 0; round < rounds; round++) rates.degraded.push(await run.readRate('coded', seconds))
  say(
    `holdfast: reads in MB/s: ${JSON.stringify(rates, (_, value) => (typeof value === 'number' ? rounded(value) : value))}`,
  )
  return {
    space: stored / bytes,
    multipartSpace,
    conversionRate,
    healthyRate: median(rates.coded),
    replicatedRate: median(rates.replicated),
    degradedRate: median(rates.degraded),
    rebuild,
    ...latencies,
  }
}
