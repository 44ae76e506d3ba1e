/**
 * A cluster with many small objects: restart, idle CPU, listing, fsck, backup, puts and repair at each size.
 *
 * Usage: npm run bench -- objects [--objects 300000,3000000] [--from DIR,DIR] [--in-place] [--part idle,repair]
 *          [--seconds 10] [--limit 600] [--checkout DIR]
 * bench/README.md describes the method.
 */

import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { connect } from '../src/main/index.ts'
import { readClusterFile } from '../src/main/local/cluster-file.ts'
import { StoreError } from '../src/model/errors.ts'
import { circumstances, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { alone, cliPath, runInScratch, startCluster, stopAtEnd } from './lib/processes.ts'
import { countOf, countsOf, wordsOf } from './lib/words.ts'
import { type Figures, fill, parts } from './objects/parts.ts'
import { startUp } from './s3/holdfast.ts'

const { values } = parseArgs({
  options: {
    objects: { type: 'string', default: '300000,3000000' },
    from: { type: 'string' },
    'in-place': { type: 'boolean', default: false },
    part: { type: 'string', default: Object.keys(parts).join(',') },
    seconds: { type: 'string', default: '10' },
    limit: { type: 'string', default: '600' },
    checkout: { type: 'string' },
  },
})
const chosen = wordsOf('--part', values.part, Object.keys(parts))
const plan = { seconds: countOf('--seconds', values.seconds), limitSeconds: countOf('--limit', values.limit) }
const sources = values.from?.split(',').map(stoppedCluster) ?? countsOf('--objects', values.objects)
const cli = values.checkout === undefined ? cliPath : resolve(values.checkout, 'dist/src/main/cli.js')

function stoppedCluster(directory: string): string {
  if (readClusterFile(directory)?.pid === 0) return resolve(directory)
  throw new StoreError('USAGE', `--from ${directory} is not the directory of a stopped "holdfast up"`)
}

/** Returns the directory of a stopped cluster. `source` is a number of objects to store, or a filled directory. */
async function prepare(source: number | string, directory: string): Promise<string> {
  if (typeof source === 'number') {
    const cluster = await startUp(directory, 4)
    await fill(cluster, source)
    await cluster.stop()
    return directory
  }
  if (values['in-place']) return source
  execFileSync('cp', ['-a', '--reflink=auto', source, directory])
  // Otherwise the cluster's first syncs would wait for the copy.
  execFileSync('sync', ['-f', directory])
  return directory
}

async function measure(directory: string): Promise<Figures> {
  const startMs = nowMs()
  const cluster = await startCluster(directory, ['--console', 'off', '--s3', '0', '--timeout', '10m'], {}, cli)
  const restartSeconds = (nowMs() - startMs) / 1000
  const store = await connect({ meta: cluster.file.meta.map(({ address }) => address) })
  stopAtEnd(() => store.close())
  const { objects } = await store.admin.status()
  const figures: Figures = {}
  const add = (part: string, found: Figures): void => {
    const entries = Object.entries(found).map(([name, value]) => [name, rounded(value, 1)] as const)
    for (const [name, value] of entries) figures[`${part}: ${name}`] = value
    say(`${part}: ${JSON.stringify(Object.fromEntries(entries))}`)
  }
  add('restart', { objects, seconds: restartSeconds })
  for (const [name, part] of Object.entries(parts)) {
    if (chosen.has(name)) add(name, await part({ ...plan, cluster, store }))
  }
  return figures
}

await runInScratch(tmpdir(), async (scratch) => {
  const runs: Figures[] = []
  for (const source of sources) {
    runs.push(await alone(join(scratch, 'cluster'), async (directory) => measure(await prepare(source, directory))))
  }
  const names = new Set(runs.flatMap((run) => Object.keys(run)))
  const rows = [...names].map((name) => [name, ...runs.map((run) => String(run[name] ?? 'over the limit'))])
  process.stdout.write(`${table([], rows)}\n`)
  const isOtherCheckout = values.checkout !== undefined
  say(`results in ${writeResults('objects', { ...circumstances(), plan, isOtherCheckout, runs })}`)
})
