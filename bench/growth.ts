/**
 * The busiest thread of `holdfast server --single` under full load, before and after it has started its workers.
 *
 * Usage: npm run bench -- growth [--cores 8] [--cells get-4k,put-4k,get-4m-16,put-4m-16] [--seconds 4] [--warm 6]
 * bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { circumstances, rounded, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { startMachine } from './lib/server-machine.ts'
import { familyOf, threadSecondsOf, workersOf } from './lib/usage.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { freePorts } from './peers/daemons.ts'
import { type Cell, cells, isLarge, loopOver } from './s3/cells.ts'
import { Client, newObject, type StoredObject } from './s3/client.ts'
import type { Connection } from './s3/connection.ts'

const names = ['get-4k', 'put-4k', 'get-4m-16', 'put-4m-16']
const { values } = parseArgs({
  options: {
    cores: { type: 'string', default: '8' },
    cells: { type: 'string', default: names.join(',') },
    seconds: { type: 'string', default: '4' },
    warm: { type: 'string', default: '6' },
  },
})
const cores = countOf('--cores', values.cores)
const chosen = wordsOf('--cells', values.cells, names)
const seconds = countOf('--seconds', values.seconds)
const warmSeconds = countOf('--warm', values.warm)

interface Figures {
  readonly workers: number
  readonly perSecond: number
  /** CPU time for each request: of all threads, of the busiest, and of the one with the meta and storage nodes. */
  readonly cpuMs: number
  readonly busiestMs: number
  readonly nodesMs: number
  readonly busiestShare: number
}

async function operationOf(client: Client, cell: Cell): Promise<(connection: Connection) => Promise<unknown>> {
  let next = 0
  if (cell.kind === 'put') {
    return (connection) => {
      const { path, payload } = newObject(cell.name, next++, cell.bytes)
      return connection.put(path, payload)
    }
  }
  // One connection stores them, so that this starts no worker.
  const objects = await client.fill(cell.name, isLarge(cell) ? 32 : 1000, cell.bytes, 1)
  return (connection) => {
    const { path, payload } = objects[next++ % objects.length] as StoredObject
    return connection.get(path, payload)
  }
}

/** Rejects if a request fails. */
async function measure(root: string, cell: Cell, flags: readonly string[]): Promise<Figures> {
  const [port = 0] = await freePorts(1)
  const store = await startMachine(root, 1, port, ['--init', '--single', ...flags], { HOLDFAST_CORES: String(cores) })
  const [pid = 0] = Object.values(store.pids)
  const client = new Client(store)
  await client.makeBucket()
  const operation = await operationOf(client, cell)
  const loop = (forSeconds: number): ReturnType<typeof loopOver> =>
    loopOver(client, { ...cell, seconds: forSeconds, warmSeconds: 0 }, operation)
  for (let workers = -1; workers !== workersOf(pid).length; await loop(warmSeconds)) workers = workersOf(pid).length
  const before = threadSecondsOf(familyOf(pid))
  const { operations, perSecond } = await loop(seconds)
  const after = [...threadSecondsOf(familyOf(pid))]
  const each = new Map(after.map(([id, time]) => [id, (1000 * (time - (before.get(id) ?? 0))) / operations]))
  const cpuMs = [...each.values()].reduce((sum, ms) => sum + ms, 0)
  const busiestMs = Math.max(...each.values())
  const workers = workersOf(pid).length
  return { workers, perSecond, cpuMs, busiestMs, nodesMs: each.get(pid) ?? 0, busiestShare: busiestMs / cpuMs }
}

await runInScratch(tmpdir(), async (scratch) => {
  const layouts = { before: ['--gateway-workers', '1'], after: [] }
  const results: Record<string, Record<string, Figures>> = {}
  const rows: string[][] = []
  for (const cell of cells.filter(({ name }) => chosen.has(name))) {
    for (const [layout, flags] of Object.entries(layouts)) {
      const figures = await alone(join(scratch, layout), (root) => measure(root, cell, flags))
      say(`${cell.name} ${layout}: ${JSON.stringify(figures)}`)
      ;(results[cell.name] ??= {})[layout] = figures
      const { workers, perSecond, cpuMs, busiestMs, nodesMs, busiestShare } = figures
      const counts = [workers, perSecond, 100 * busiestShare].map((count) => rounded(count, 0))
      const times = [cpuMs, nodesMs, busiestMs].map((ms) => rounded(ms, 3))
      rows.push([cell.name, layout, ...[...counts, ...times, rounded(1000 / busiestMs, 0)].map(String)])
    }
  }
  const columns = ['WORKERS', 'A SECOND', 'BUSIEST %', 'CPU MS', 'NODES MS', 'BUSIEST MS', 'PROJECTION']
  process.stdout.write(`${table(['', 'GROWTH', ...columns], rows, columns)}\n`)
  say(`results in ${writeResults('growth', { ...circumstances(), plannedCores: cores, seconds, results })}`)
})
