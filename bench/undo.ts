/**
 * What undo costs on `holdfast server`, against undo off in the same run.
 *
 * Usage: npm run bench -- undo [--part requests,kept,revert] [--machines 1] [--rounds 9] [--requests 2000] [--kept 1000000]
 *   [--keep DIR] [--reverted 100000]
 * bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { circumstances, median, rounded, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { measureKept } from './undo/kept.ts'
import { measureRequests, measureRevert } from './undo/requests.ts'
import type { Results } from './undo/turns.ts'

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: 'requests,kept,revert' },
    machines: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '9' },
    requests: { type: 'string', default: '2000' },
    kept: { type: 'string', default: '1000000' },
    keep: { type: 'string' },
    reverted: { type: 'string', default: '100000' },
  },
})
const parts = wordsOf('--part', values.part, ['requests', 'prepare', 'kept', 'revert'] as const)
const machines = countOf('--machines', values.machines)
const rounds = countOf('--rounds', values.rounds)
const requests = countOf('--requests', values.requests)
const kept = countOf('--kept', values.kept)
const reverted = countOf('--reverted', values.reverted)

const measure = {
  requests: (root) => measureRequests(root, machines, requests, rounds),
  prepare: (root) => measureKept(resolve(values.keep ?? root), kept, 0),
  kept: (root) => measureKept(resolve(values.keep ?? root), kept, rounds),
  revert: (root) => measureRevert(root, machines, reverted),
} satisfies Record<string, (root: string) => Promise<Results>>

function goalOf(name: string): string {
  if (name.startsWith('revert')) return 'at most 1'
  if (name.endsWith('keys/s')) return 'at least 0.95'
  return name.endsWith('CPU s') ? 'at most 1.25' : ''
}

await runInScratch(tmpdir(), async (scratch) => {
  const results: Results = {}
  for (const part of parts) Object.assign(results, await alone(join(scratch, part), measure[part]))
  const rows = Object.entries(results).map(([name, { control, undo }]) => {
    const ratios = undo.map((value, round) => value / (control[round] ?? 0))
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
    return [name, ...[control, undo, ratios].map((all) => String(rounded(median(all), 2))), range, goalOf(name)]
  })
  if (rows.length === 0) return
  process.stdout.write(`${table(['', 'CONTROL', 'UNDO', 'RATIO', 'RANGE', 'GOAL'], rows)}\n`)
  say(`results in ${writeResults('undo', { ...circumstances(), machines, requests, kept, reverted, results })}`)
})
