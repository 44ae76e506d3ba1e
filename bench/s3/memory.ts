/**
 * The gateway's peak memory with one large object and with many connections. Each case has a new gateway process.
 */

import { table } from '../../src/cli/format.ts'
import { nowMs, pause, say } from '../lib/figures.ts'
import { peakMebibytes } from '../lib/processes.ts'
import { smallRequests } from './cells.ts'
import { bucketPath, Client, newObject, type StoredObject } from './client.ts'
import { startGateway, startUp } from './holdfast.ts'
import { partOf } from './payload.ts'

const connectionCount = 1000
const targetMebibytes = 400
const mebibyte = 1 << 20
/** S3's limits for a part. The upper one also holds for a single put. */
const partBytes = { min: 5 * mebibyte, max: 5 * 2 ** 30 }
/** More than the socket buffers hold. */
const stalledObjectBytes = 64 * mebibyte

export interface MemoryPlan {
  readonly cases: readonly CaseName[]
  readonly objectBytes: number
  /** The number of storage nodes. The gateway's write concern needs at least two. */
  readonly replicas: number
  /** How long the connections are busy or stalled. */
  readonly seconds: number
  readonly workers: number
}

/** Resolves with a description of what was done. */
type Case = (client: Client, plan: MemoryPlan) => Promise<string>

/** A multipart upload of the fewest parts that S3 allows, but at least two if the object is large enough. */
function upload(client: Client, object: StoredObject): Promise<void> {
  return client.putInParts(
    object,
    Math.max(partBytes.min, Math.min(partBytes.max, Math.ceil(object.payload.bytes / 2))),
  )
}

const largeObject: Case = async (client, { objectBytes }) => {
  const object = newObject('large', 0, objectBytes)
  const rate = async (work: () => Promise<void>): Promise<number> => {
    const startMs = nowMs()
    await work()
    return Math.round(objectBytes / 1000 / (nowMs() - startMs))
  }
  const [put, get] = [await rate(() => upload(client, object)), await rate(() => client.verify([object]))]
  return `${Math.round(objectBytes / mebibyte)} MiB put at ${put} MB/s and read at ${get} MB/s`
}

const busy: Case = async (client, { seconds }) => {
  await smallRequests(client, 'busy', connectionCount, seconds)
  return `${connectionCount} connections put and read objects of 4 KiB`
}

/** Lets the requests stall for `seconds`. Rejects if one of them fails or ends meanwhile. */
async function stall(requests: readonly Promise<unknown>[], seconds: number): Promise<void> {
  const ended = Promise.race(requests).then(() => Promise.reject(new Error('a stalled request was answered')))
  await Promise.race([ended, pause(seconds * 1000)])
}

const resumedPuts: Case = (client, { seconds }) =>
  client.connected(connectionCount, async (connections) => {
    const objects = connections.map((_, number) => newObject('resumed', number, mebibyte))
    const puts = objects.map(({ path, payload }, at) => connections[at]!.put(path, payload, mebibyte - 1))
    await stall(puts, seconds)
    for (const [at, { payload }] of objects.entries()) connections[at]!.send(partOf(payload, mebibyte - 1, 1))
    await Promise.all(puts)
    await client.verify(objects.filter((_, number) => number % 100 === 0))
    return `${connectionCount} puts of 1 MiB stalled before the last byte, then all completed`
  })

const stalledPuts: Case = (client, { seconds }) =>
  client.connected(connectionCount, async (connections) => {
    const puts = connections.map((connection, number) => {
      const { path, payload } = newObject('stalled', number, stalledObjectBytes)
      return connection.put(path, payload, 2 * mebibyte)
    })
    await stall(puts, seconds)
    return `${connectionCount} puts of 64 MiB stalled after 2 MiB, then disconnected`
  })

const stalledGets: Case = async (client, { seconds }) => {
  const objects = await client.fill('unread', 4, stalledObjectBytes, 1)
  return client.connected(connectionCount, async (connections) => {
    const gets = connections.map((connection, number) => {
      const { path, payload } = objects[number % objects.length] as StoredObject
      return connection.get(path, payload, true)
    })
    await stall(gets, seconds)
    const begun = connections.filter((connection) => connection.isInBody).length
    return `${connectionCount} gets of 64 MiB were not read, then disconnected; ${begun} had received bytes`
  })
}

const cases = {
  object: largeObject,
  busy,
  'resumed-puts': resumedPuts,
  'stalled-puts': stalledPuts,
  'stalled-gets': stalledGets,
}
type CaseName = keyof typeof cases
export const caseNames = Object.keys(cases) as CaseName[]

export interface MemoryRun {
  readonly name: CaseName
  readonly what: string
  /** With workers, the sum of the peaks of all processes. */
  readonly peakMebibytes: number
}

export async function measureMemory(directory: string, plan: MemoryPlan): Promise<MemoryRun[]> {
  const cluster = await startUp(directory, plan.replicas)
  const runs: MemoryRun[] = []
  for (const name of plan.cases) {
    const gateway = await startGateway(cluster, plan.workers)
    const client = new Client(gateway)
    if (runs.length === 0) await client.call('PUT', bucketPath)
    const what = await cases[name](client, plan)
    // The gateway must still serve. A dead one would also report no memory.
    await client.verify(await client.fill(`after-${name}`, 1, 4096, 1))
    const peak = Object.values(gateway.pids).reduce((sum, pid) => sum + peakMebibytes(pid), 0)
    say(`${name}: ${peak} MiB`)
    runs.push({ name, what, peakMebibytes: peak })
    await gateway.stop()
  }
  const rows = runs.map(({ name, what, peakMebibytes: peak }) => {
    return [name, String(peak), peak < targetMebibytes ? 'met' : 'missed', what]
  })
  const header = ['CASE', 'PEAK MIB', `UNDER ${targetMebibytes}`, `LOAD (${plan.replicas} REPLICAS)`]
  process.stdout.write(`${table(header, rows, ['PEAK MIB'])}\n`)
  return runs
}
