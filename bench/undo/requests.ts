/** The rates of S3 requests and of a revert, on new clusters. */

import { join } from 'node:path'
import { connect, type Store } from '../../src/main/index.ts'
import { bucket } from '../generator/plan.ts'
import type { Figures } from '../large-cluster/events.ts'
import { nowMs, pause, say } from '../lib/figures.ts'
import { runCli, stopAtEnd } from '../lib/processes.ts'
import { startMachine } from '../lib/server-machine.ts'
import { familyCpuOf, familyOf } from '../lib/usage.ts'
import { freePorts } from '../peers/daemons.ts'
import { bucketPath, Client, keyOf } from '../s3/client.ts'
import type { Connection } from '../s3/connection.ts'
import { checkKept, type Results, type Side, sides, takeTurns } from './turns.ts'

const objectBytes = 4096
const inFlight = 64
const bulkKeys = 1000
const warmRounds = 2

interface Cluster {
  readonly dir: string
  readonly store: Store
  readonly client: Client
  readonly pids: readonly number[]
}

async function start(root: string, side: Side, machines: number): Promise<Cluster> {
  const [port = 0] = await freePorts(1)
  const number = 1 + sides.indexOf(side) * machines
  const dir = join(root, `m${number}`)
  const first = await startMachine(root, number, port, ['--init'])
  const address = `${first.endpoints[0]?.split(':')[0]}:${port}`
  const all = [first]
  const joining = ['--join', address, '--token-file', join(dir, 'join-token')]
  while (all.length < machines) all.push(await startMachine(root, number + all.length, port, joining))
  const store = await connect({ dir })
  stopAtEnd(() => store.close())
  if (side === 'control') await store.admin.undo.set({ periodMs: 0 })
  const client = new Client({ ...first, endpoints: all.flatMap(({ endpoints }) => endpoints) })
  await client.makeBucket()
  return { dir, store, client, pids: all.flatMap(({ pids }) => Object.values(pids)) }
}

const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => keyOf(prefix, at))

async function deleteEach(client: Client, keys: readonly string[]): Promise<void> {
  const queue = keys.values()
  const work = async (connection: Connection): Promise<void> => {
    for (const key of queue) await connection.delete(`${bucketPath}/${key}`)
  }
  await client.connected(inFlight, (connections) => Promise.all(connections.map(work)))
}

async function deleteInBulk(client: Client, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += bulkKeys) await client.deleteAll(keys.slice(at, at + bulkKeys))
}

export async function measureRequests(root: string, machines: number, count: number, rounds: number): Promise<Results> {
  const clusters = { control: await start(root, 'control', machines), undo: await start(root, 'undo', machines) }
  const fill = (client: Client, prefix: string): Promise<unknown> => client.fill(prefix, count, objectBytes, inFlight)
  const run = (name: string, times: number): Promise<Results> => {
    const timed =
      (keys: number, work: (client: Client, prefix: string) => Promise<unknown>) =>
      async (side: Side, round: number): Promise<Figures> => {
        const { client } = clusters[side]
        const pids = clusters[side].pids.flatMap(familyOf)
        const [startCpu, startMs] = [familyCpuOf(pids), nowMs()]
        await work(client, `${name}-${round}`)
        const rate = (keys * 1000) / (nowMs() - startMs)
        return { 'keys/s': rate, 'CPU ms a key': ((familyCpuOf(pids) - startCpu) * 1000) / keys }
      }
    return takeTurns(times, {
      put: timed(2 * count, (client, prefix) => fill(client, prefix).then(() => fill(client, `${prefix}-bulk`))),
      overwrite: timed(count, fill),
      delete: timed(count, (client, prefix) => deleteEach(client, keysOf(prefix, count))),
      'bulk delete': timed(count, (client, prefix) => deleteInBulk(client, keysOf(`${prefix}-bulk`, count))),
    })
  }
  await run('warm', warmRounds)
  say('the warm-up has ended')
  const results = await run('measured', rounds)
  await checkKept(clusters.control.store, 0)
  await checkKept(clusters.undo.store, 3 * count * (warmRounds + rounds))
  return results
}

export async function measureRevert(root: string, machines: number, count: number): Promise<Results> {
  const { dir, store, client } = await start(root, 'undo', machines)
  const putFromMs = nowMs()
  const objects = await client.fill('tree', count, objectBytes, inFlight)
  const putSeconds = (nowMs() - putFromMs) / 1000
  say(`put ${count} objects in ${putSeconds.toFixed(1)} s`)
  const { timeMs } = await store.admin.undo.get()
  while ((await store.admin.undo.get()).timeMs <= timeMs) await pause(1)
  await deleteInBulk(client, keysOf('tree', count))
  await checkKept(store, count)
  const time = new Date(timeMs).toISOString()
  const { seconds } = await runCli(['revert', bucket, '--at', time, '--yes', '--dir', dir], 'dropped')
  const listed = (await client.list('tree')).length
  if (listed !== count) throw new Error(`the revert returned ${listed} of ${count} objects`)
  const sample = objects.filter((_, at) => at % 20 === 0)
  await client.verify(sample, inFlight)
  return { 'revert against the puts: s': { control: [putSeconds], undo: [seconds] } }
}
