/**
 * The cost of routine events on three secure servers, against the number of objects.
 *
 * Usage: npm run bench -- large-cluster [--objects 1000000,10000000] [--part put,election] [--rounds 3] [--keep DIR]
 * An offline generator fills each cluster. bench/README.md describes the method.
 */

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

async function measure(servers: Servers, objects: number): Promise<void> {
  const meter = new Meter(servers)
  const run = async (subject: string, work: () => Promise<Figures>): Promise<void> => {
    const before = meter.cpuSeconds()
    record(objects, subject, { ...(await work()), 'CPU s': (await meter.untilIdle()) - before })
  }
  await run('first start and backup', async () => {
    const time = await secondsOf(() => servers.start(['--backup-interval', '1h']))
    await servers.until(() => servers.machines.every(hasBackup))
    return time
  })
  await run('warm-up', () =>
    secondsOf(async () => {
      await putObjects(servers.client(), objects, warmRequests)
      await deleteObjects(servers, objects, warmRequests / 5)
      await getObjects(servers.client(), objects, warmRequests)
    }),
  )
  if (parts.has('fsck')) await run('fsck', () => secondsOf(() => fsck(servers)))
  for (const name of names.filter((one) => parts.has(one))) {
    if (name === 'backup') {
      await servers.stop()
      await servers.start(['--backup-interval', `${backupSeconds}s`])
      await meter.untilIdle()
    }
    for (let round = 0; round < rounds; round++) await run(name, () => events[name](servers, objects))
  }
  await servers.stop()
  meter.close()
  record(objects, 'largest process', { 'private MiB': meter.privateMiB })
  record(objects, 'state', { MB: allocatedBytes(statePathOf(servers.machines[0])) / 1e6 })
}

await runInScratch(tmpdir(), async (scratch) => {
  for (const objects of sizes) {
    const servers = new Servers(join(resolve(values.keep ?? scratch), String(objects)))
    if (!servers.exists) {
      await servers.create()
      await servers.stop()
      record(objects, 'generation', await secondsOf(() => generate(servers.machines, objects)))
    }
    if (parts.size > 0) await measure(servers, objects)
  }
  const rows = Object.entries(results).map(([name, bySize]) => {
    const medians = sizes.map((objects) => median(bySize[objects] ?? []))
    const ratio = (medians.at(-1) ?? 0) / (medians[0] ?? 0)
    return [name, ...[...medians, ratio].map((value) => (Number.isFinite(value) ? String(rounded(value, 2)) : '-'))]
  })
  const head = [...sizes.map(String), 'LAST OF FIRST']
  process.stdout.write(`${table(['', ...head], rows, head)}\n`)
  say(`results in ${writeResults('large-cluster', { ...circumstances(), results })}`)
})
