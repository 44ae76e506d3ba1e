/**
 * The speed of `holdfast export` with large objects against `cp -r`, and its memory with many objects.
 *
 * Usage: npm run bench -- export [--part large,many] [--mib 2048] [--rounds 5] [--objects 1000000] [--keep DIR]
 * bench/README.md describes the method.
 */

import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import type { Totals } from '../src/export/run/run.ts'
import { StoreError } from '../src/model/errors.ts'
import { generate, hasBackup } from './generator/generate.ts'
import { bucket } from './generator/plan.ts'
import { Servers } from './large-cluster/servers.ts'
import { circumstances, median, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { alone, binPath, endProcess, outputOf, peakMebibytes, runInScratch, stopAtEnd } from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: 'large,many' },
    mib: { type: 'string', default: '2048' },
    rounds: { type: 'string', default: '5' },
    objects: { type: 'string', default: '1000000' },
    keep: { type: 'string' },
  },
})
const parts = wordsOf('--part', values.part, ['large', 'many'] as const)
const mebibytes = countOf('--mib', values.mib)
const rounds = countOf('--rounds', values.rounds)
const objects = countOf('--objects', values.objects)
const objectMiB = 64

type Figures = Record<string, number>

/** Fails unless it has returned this many objects. */
async function runExport(
  disks: readonly string[],
  out: string,
  count: number,
): Promise<{ seconds: number; peakMiB: number }> {
  const startMs = nowMs()
  const child = spawn(binPath, ['export', '--json', '--into', out, '--disk', ...disks], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  stopAtEnd(() => endProcess(child, 'SIGTERM'))
  let peakMiB = 0
  const timer = setInterval(() => (peakMiB = Math.max(peakMiB, peakMebibytes(child.pid ?? 0))), 50)
  const totals = JSON.parse(await outputOf(child).finally(() => clearInterval(timer))) as Totals
  if (totals.objects - totals.failed !== count)
    throw new Error(`the export has ${JSON.stringify(totals).slice(0, 500)}`)
  return { seconds: (nowMs() - startMs) / 1000, peakMiB }
}

function secondsOf(program: string, ...args: string[]): number {
  const startMs = nowMs()
  execFileSync(program, args)
  return (nowMs() - startMs) / 1000
}

async function measureLarge(root: string): Promise<Figures> {
  const servers = new Servers(root)
  const { disks } = servers.machines[0]
  const count = Math.ceil(mebibytes / objectMiB)
  await servers.create('127.0.64')
  await servers.until(() => servers.machines.every(hasBackup))
  for (let at = 0; at < count; at++)
    await servers.store.put(bucket, `large-${at}`, randomBytes(objectMiB * 2 ** 20), { write: 'all' })
  // A clean stop completes the journal.
  await servers.stop()
  const [original, out] = [join(root, 'original'), join(root, 'out')]
  await runExport(disks, original, count)
  const fresh = (): unknown => execFileSync('sh', ['-c', 'rm -rf "$0"; sync -f "$1"', out, root])
  const samples: Figures[] = []
  for (let round = 0; round < rounds; round++) {
    fresh()
    const copied = secondsOf('cp', '-r', '--reflink=never', original, out)
    const flushed = copied + secondsOf('sync', '-f', out)
    fresh()
    const { seconds, peakMiB } = await runExport(disks, out, count)
    const total = count * objectMiB
    samples.push({
      'large: export, MiB/s': total / seconds,
      'large: cp -r, MiB/s': total / copied,
      'large: cp -r and sync, MiB/s': total / flushed,
      'large: share of cp -r': copied / seconds,
      'large: share of cp -r and sync': flushed / seconds,
      'large: peak MiB': peakMiB,
    })
  }
  return Object.fromEntries(
    Object.keys(samples[0] ?? {}).map((name) => [name, median(samples.map((one) => one[name] ?? 0))]),
  )
}

async function measureMany(root: string): Promise<Figures> {
  const directory = join(resolve(values.keep ?? root), `export-${objects}`)
  const [servers, generated] = [new Servers(directory), join(directory, 'generated')]
  if (!existsSync(generated)) {
    if (servers.exists) throw new StoreError('USAGE', `the generation of ${directory} was interrupted: remove it`)
    say(`generating ${objects} objects`)
    await servers.create('127.0.65')
    await servers.stop()
    await generate(servers.machines, objects)
    await servers.start()
    await servers.until(() => hasBackup(servers.machines[0]))
    await servers.stop()
    writeFileSync(generated, '')
  }
  const first = await runExport(servers.machines[0].disks, join(root, 'out'), objects)
  const repeat = await runExport(servers.machines[0].disks, join(root, 'out'), objects)
  return {
    'many: objects/s': objects / first.seconds,
    'many: peak MiB': first.peakMiB,
    'many: a repeat, s': repeat.seconds,
    'many: a repeat, peak MiB': repeat.peakMiB,
  }
}

function goalOf(name: string): string {
  if (name.includes('share')) return 'at least 0.7'
  return name.endsWith('peak MiB') ? 'under 512' : ''
}

await runInScratch(tmpdir(), async (scratch) => {
  const results: Figures = {}
  for (const part of parts)
    Object.assign(results, await alone(join(scratch, part), part === 'large' ? measureLarge : measureMany))
  const rows = Object.entries(results).map(([name, value]) => [name, String(rounded(value, 2)), goalOf(name)])
  process.stdout.write(`${table(['', 'RESULT', 'GOAL'], rows)}\n`)
  say(`results in ${writeResults('export', { ...circumstances(), mebibytes, rounds, objects, results })}`)
})
