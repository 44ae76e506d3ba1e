/**
 * The headline benchmark, with `holdfast server` and MinIO in the same layout: one process, or three machines with TLS.
 *
 * Usage: npm run bench -- like-for-like [--layout one,three] [--part rest,light,full,...]
 *   [--before CHECKOUT] [--before-node NODE] [--rounds 3] [--seconds 3] [--warm 20] [--rest 60] [--idle 300] [--mbit 100,free]
 * bench/README.md describes the method.
 */

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { StoreError } from '../src/model/errors.ts'
import { hasNamespaces } from '../test/support/endpoint/network.ts'
import { unmet } from '../test/support/requires.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { alone, binPath, runInScratch } from './lib/processes.ts'
import { checkoutOf, countOf, wordsOf } from './lib/words.ts'
import { runInNamespaces } from './like-for-like/hosts.ts'
import { measure } from './like-for-like/measure.ts'
import { parts, type Plan, type Row } from './like-for-like/plan.ts'
import { type Build, type Layout, layouts, startHoldfast, startMinio } from './like-for-like/stores.ts'
import type { S3Store } from './peers/s3-store.ts'

const { values } = parseArgs({
  options: {
    layout: { type: 'string', default: layouts.join() },
    part: { type: 'string', default: parts.join() },
    before: { type: 'string' },
    'before-node': { type: 'string', default: process.execPath },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '3' },
    warm: { type: 'string', default: '20' },
    rest: { type: 'string', default: '60' },
    idle: { type: 'string', default: '300' },
    mbit: { type: 'string', default: '100,free' },
    // Only the benchmark itself passes this: the scratch directory of its run within the namespaces.
    inside: { type: 'string' },
  },
})
const chosenLayouts = wordsOf('--layout', values.layout, layouts)
const plan: Plan = {
  parts: wordsOf('--part', values.part, parts),
  rounds: countOf('--rounds', values.rounds),
  seconds: countOf('--seconds', values.seconds),
  warmSeconds: countOf('--warm', values.warm),
  restSeconds: countOf('--rest', values.rest),
  idleSeconds: countOf('--idle', values.idle),
  mbits: values.mbit.split(',').map((rate) => (rate === 'free' ? 0 : countOf('--mbit', rate))),
}
const builds: Record<string, Build> = { holdfast: { bin: binPath, node: process.execPath } }
if (values.before !== undefined) {
  const node = resolve(values['before-node'])
  if (basename(node) !== 'node' || !existsSync(node)) {
    throw new StoreError('USAGE', '--before-node needs the path of a program named "node"')
  }
  builds['before'] = { bin: join(checkoutOf('--before', values.before), 'bin/holdfast'), node }
}
const missing = unmet([
  'minio',
  'openssl',
  ...(plan.parts.has('coded-file') ? ['aws'] : []),
  { 'root and iproute2, to make namespaces': hasNamespaces() },
])
if (missing.length > 0) throw new StoreError('USAGE', `the benchmark needs ${missing.join(', ')}`)
const names = [...Object.keys(builds), 'minio']

function show(layout: Layout, rows: readonly Row[]): void {
  const head = [layout, ...names, ...names.slice(1).map((name) => `of ${name}`)].map((word) => word.toUpperCase())
  const lines = rows.map(({ name, values: [own = 0, ...others] }) => [
    name,
    ...[own, ...others].map((value) => value.toFixed(value < 100 ? 2 : 0)),
    ...others.map((other) => (other === 0 ? '-' : (own / other).toFixed(2))),
  ])
  process.stdout.write(`${table(head, lines)}\n`)
}

const versionOf = (program: string): string | undefined =>
  execFileSync(program, ['--version'], { encoding: 'utf8' }).split('\n')[0]

async function compare(scratch: string): Promise<void> {
  const versions = [...Object.values(builds).map(({ node }) => node), 'minio'].map(versionOf)
  for (const layout of chosenLayouts) {
    await alone(join(scratch, layout), async (root) => {
      const stores: S3Store[] = []
      for (const [name, build] of Object.entries(builds))
        stores.push(await startHoldfast(layout, join(root, name), build))
      stores.push(await startMinio(layout, join(root, 'minio')))
      const rows = await measure(stores, plan)
      show(layout, rows)
      const results = { ...circumstances(), ...plan, parts: [...plan.parts], stores: names, versions, rows }
      say(`results in ${writeResults(`like-for-like-${layout}`, results)}`)
    })
  }
}

if (values.inside !== undefined) await runInScratch(values.inside, compare)
await runInScratch(tmpdir(), async (scratch) => {
  process.exitCode = await runInNamespaces([...process.argv.slice(2), '--inside', scratch])
})
