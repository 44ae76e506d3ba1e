/**
 * The cost of routine events on three secure servers, against the number of objects.
 *
 * Usage: npm run bench -- large-cluster [--objects 1000000,10000000] [--part put,election] [--rounds 3] [--keep DIR]
 * An offline generator fills each cluster. bench/README.md describes the method.
 */

import { readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { generate, hasBackup, statePathOf } from './generator/generate.ts'
import { backupSeconds, type EventName, events, type Figures } from './large-cluster/events.ts'
import { deleteObjects, getObjects, putObjects } from './large-cluster/load.ts'
import { Meter } from './large-cluster/meter.ts'
import { Servers } from './large-cluster/servers.ts'
import { circumstances, median, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { runInScratch } from './lib/processes.ts'
import { allocatedBytes } from './lib/usage.ts'
import { countOf, countsOf, wordsOf } from './lib/words.ts'

const names = Object.keys(events) as EventName[]
const { values } = parseArgs({
  options: {
    objects: { type: 'string', default: '1000000,10000000' },
    part: { type: 'string', default: names.join() },
    rounds: { type: 'string', default: '3' },
    keep: { type: 'string' },
  },
})
const sizes = countsOf('--objects', values.objects)
const parts = wordsOf('--part', values.part, [...names, 'fsck'] as const)
const rounds = countOf('--rounds', values.rounds)
const warmRequests = 10_000
/** For each figure and size, the value of each round. */
const results: Record<string, Record<number, number[]>> = {}

function record(objects: number, subject: string, figures: Figures): void {
  const entries = Object.entries(figures).map(([name, value]) => [name, rounded(value, 2)] as const)
  say(`${objects} objects, ${subject}: ${entries.map((entry) => entry.join(' ')).join('; ')}`)
  for (const [name, value] of entries) ((results[`${subject}: ${name}`] ??= {})[objects] ??= []).push(value)
}

async function secondsOf(work: () => Promise<unknown>): Promise<Figures> {
  const startMs = nowMs()
  await work()
  return { s: (nowMs() - startMs) / 1000 }
}

async function fsck({ store }: Servers): Promise<void> {
  const found = await store.admin.fsck()
  if (found.verdict !== 'whole') throw new Error(`fsck found ${JSON.stringify(found)}`)
}

interface Cluster {
  readonly objects: number
  readonly servers: Servers
  readonly meter: Meter
}

async function run({ objects, meter }: Cluster, subject: string, work: () => Promise<Figures>): Promise<void> {
  const before = meter.cpuSeconds()
  record(objects, subject, { ...(await work()), 'CPU s': (await meter.untilIdle()) - before })
}

async function start({ objects, servers, meter }: Cluster): Promise<void> {
  const isNew = !servers.machines.every(hasBackup)
  await servers.start(['--backup-interval', '1h'])
  await servers.until(() => servers.machines.every(hasBackup))
  if (isNew || parts.has('put')) await putObjects(servers.client(), objects, warmRequests)
  if (isNew) await deleteObjects(servers, objects, warmRequests / 5)
  if (parts.has('get')) await getObjects(servers.client(), objects, warmRequests)
  await meter.untilIdle()
}

/** The clusters take turns, because the speed of a shared host drifts by more than the differences of interest. */
async function measure(clusters: readonly Cluster[]): Promise<void> {
  for (const cluster of clusters) await start(cluster)
  for (const name of names.filter((one) => parts.has(one))) {
    for (const { servers, meter } of name === 'backup' ? clusters : []) {
      await servers.stop()
      await servers.start(['--backup-interval', `${backupSeconds}s`])
      await meter.untilIdle()
    }
    for (let round = 0; round < rounds; round++) {
      for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed())
        await run(cluster, name, () => events[name](cluster.servers, cluster.objects))
    }
  }
  for (const cluster of clusters) {
    const { objects, servers, meter } = cluster
    if (parts.has('fsck')) await run(cluster, 'fsck', () => secondsOf(() => fsck(servers)))
    await servers.stop()
    meter.close()
    record(objects, 'largest process', { 'private MiB': meter.privateMiB })
    const state = statePathOf(servers.machines[0])
    const tables = readdirSync(state).filter((name) => name.endsWith('.ldb'))
    record(objects, 'state', { MB: tables.reduce((sum, name) => sum + allocatedBytes(join(state, name)), 0) / 1e6 })
  }
}

await runInScratch(tmpdir(), async (scratch) => {
  const clusters: Cluster[] = []
  for (const objects of sizes) {
    const servers = new Servers(join(resolve(values.keep ?? scratch), String(objects)))
    if (!servers.exists) {
      await servers.create(`127.0.${52 + clusters.length}`)
      await servers.stop()
      record(objects, 'generation', await secondsOf(() => generate(servers.machines, objects)))
    }
    clusters.push({ objects, servers, meter: new Meter(servers) })
  }
  if (parts.size > 0) await measure(clusters)
  const rows = Object.entries(results).map(([name, bySize]) => {
    const medians = sizes.map((objects) => median(bySize[objects] ?? []))
    const ratio = (medians.at(-1) ?? 0) / (medians[0] ?? 0)
    return [name, ...[...medians, ratio].map((value) => (Number.isFinite(value) ? String(rounded(value, 2)) : '-'))]
  })
  const head = [...sizes.map(String), 'LAST OF FIRST']
  process.stdout.write(`${table(['', ...head], rows, head)}\n`)
  say(`results in ${writeResults('large-cluster', { ...circumstances(), results })}`)
})
