/**
 * The bytes that the filesystems of three servers with two disks each hold for each byte stored at 4+2.
 *
 * Usage: npm run bench -- saving [--mib 10240] [--sizes mixed|uniform|small] [--idle 5] [--after 0]
 * bench/README.md describes the method.
 */

import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { connect, type Store } from '../src/main/index.ts'
import { Seeded } from '../src/sim/world/seed.ts'
import { circumstances, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import { runInScratch, stopAtEnd } from './lib/processes.ts'
import { type Started, startMachine } from './lib/server-machine.ts'
import { allocatedBytes } from './lib/usage.ts'
import { countOf, wordOf } from './lib/words.ts'
import { freePorts } from './peers/daemons.ts'
import { bucketPath, Client, newObject, type StoredObject } from './s3/client.ts'
import { piecesOf } from './s3/payload.ts'

const MiB = 2 ** 20
const bucket = bucketPath.slice(1)
const machines = [1, 2, 3]
const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '10240' },
    sizes: { type: 'string', default: 'mixed' },
    idle: { type: 'string', default: '5' },
    after: { type: 'string', default: '0' },
  },
})
const wantedBytes = countOf('--mib', values.mib) * MiB
const sizes = wordOf('--sizes', values.sizes, ['mixed', 'uniform', 'small'] as const)
const idleSeconds = countOf('--idle', values.idle)
const afterSeconds = values.after === '0' ? 0 : countOf('--after', values.after)

/** `small`: half of the objects are below 2 MiB, and nine of ten below 10. `mixed`: half of the bytes of each kind. */
function planObjects(): StoredObject[] {
  const random = new Seeded(1)
  const objects: StoredObject[] = []
  const planned = { uniform: 0, small: 0 }
  while (planned.uniform + planned.small < wantedBytes) {
    const kind = sizes === 'mixed' ? (planned.small < planned.uniform ? 'small' : 'uniform') : sizes
    const unit = random.u32() / 2 ** 32
    const bytes = Math.round(MiB * (kind === 'uniform' ? 1 + 99 * unit : 1 / (1 - 0.99 * unit)))
    planned[kind] += bytes
    objects.push(newObject('saving', objects.length, bytes))
  }
  return objects
}

function disksOf(root: string, machine: number): string[] {
  return ['a', 'b'].map((disk) => join(root, `m${machine}-${disk}`))
}

async function startCluster(root: string): Promise<{ gateway: Started; store: Store }> {
  const [port = 0] = await freePorts(1)
  const env = { HOLDFAST_COMPACT_IDLE: `${idleSeconds}s` }
  const start = (machine: number, flags: readonly string[]): Promise<Started> => {
    const disks = disksOf(root, machine)
    for (const disk of disks) mkdirSync(disk)
    return startMachine(root, machine, port, [...flags, ...disks.flatMap((disk) => ['--disk', disk])], env)
  }
  const gateway = await start(1, ['--init'])
  const joining = ['--join', `127.0.46.1:${port}`, '--token-file', join(root, 'm1', 'join-token')]
  await Promise.all([start(2, joining), start(3, joining)])
  const store = await connect({ dir: join(root, 'm1') })
  stopAtEnd(() => store.close())
  for (; ; await pause(200)) {
    const { verdict, meta, nodes } = await store.admin.status()
    const isWhole =
      meta.filter(({ role }) => role !== 'learner').length === 3 && nodes.flatMap(({ disks }) => disks).length === 6
    if (verdict === 'healthy' && isWhole) return { gateway, store }
  }
}

/** Every eighth object goes through S3. The SDK cuts the same chunks with less CPU time. */
async function putAll(store: Store, client: Client, objects: readonly StoredObject[]): Promise<void> {
  const queue = objects.entries()
  const putEach = async (): Promise<void> => {
    for (const [i, { path, payload }] of queue) {
      const key = path.slice(bucketPath.length + 1)
      if (i % 8 === 0) await client.connected(1, ([connection]) => connection!.put(path, payload))
      else await store.put(bucket, key, () => piecesOf(payload), { size: payload.bytes })
    }
  }
  await Promise.all(Array.from({ length: 4 }, putEach))
}

async function untilConverted(store: Store): Promise<void> {
  for (let polls = 1; ; polls++) {
    const { pendingBytes, isComplete, buckets } = await store.erasure.status(bucket)
    if (isComplete && pendingBytes === 0) return
    if (polls % 5 === 0) say(`${Math.round(pendingBytes / MiB)} MiB pending ${buckets[0]?.blocked}`)
    await pause(3000)
  }
}

/** Until no disk has changed for longer than compaction waits. */
async function untilSettled(disks: readonly string[]): Promise<void> {
  let last = disks.map(allocatedBytes)
  for (let changedMs = nowMs(); nowMs() < changedMs + (idleSeconds + 8) * 1000; await pause(500)) {
    const now = disks.map(allocatedBytes)
    if (now.some((bytes, i) => Math.abs(bytes - (last[i] ?? 0)) >= MiB)) [last, changedMs] = [now, nowMs()]
  }
}

await runInScratch(tmpdir(), async (root) => {
  const { gateway, store } = await startCluster(root)
  const client = new Client(gateway)
  await client.makeBucket()
  await store.admin.repair.set({ preset: 'fast' })
  await store.erasure.set(bucket, '4+2', { afterMs: afterSeconds * 1000 })
  const objects = planObjects()
  const bytes = objects.reduce((sum, { payload }) => sum + payload.bytes, 0)
  const disks = machines.flatMap((machine) => disksOf(root, machine))
  const perByte = (paths: readonly string[]): number =>
    rounded(paths.reduce((sum, path) => sum + allocatedBytes(path), 0) / bytes, 3)
  const seconds: Record<string, number> = {}
  const phase = async (name: string, work: () => Promise<void>): Promise<void> => {
    const startMs = nowMs()
    await work()
    seconds[name] = rounded((nowMs() - startMs) / 1000, 1)
    say(`${name} after ${seconds[name]} s, at ${perByte([root])} bytes for each byte`)
  }
  await phase('stored', () => putAll(store, client, objects))
  await phase('converted', () => untilConverted(store))
  await phase('settled', () => untilSettled(disks))
  await client.verify(
    objects.filter((_, i) => i % 25 === 0),
    2,
  )
  const { savedBytes } = await store.erasure.status(bucket)
  const results = {
    'chunks and parity': rounded(3 - savedBytes / bytes, 3),
    'with their headers': rounded(((await store.admin.status()).space?.liveBytes ?? 0) / bytes, 3),
    'whole disks': perByte(disks),
    'with metadata and logs': perByte([root]),
  }
  const rows = Object.entries(results).map(([name, figure]) => [name, String(figure)])
  process.stdout.write(`${table([`${objects.length} OBJECTS`, 'BYTES FOR EACH BYTE'], rows)}\n`)
  const setup = { bytes, objects: objects.length, sizes, idleSeconds, afterSeconds }
  say(`results in ${writeResults('saving', { ...circumstances(), ...setup, seconds, results })}`)
})
