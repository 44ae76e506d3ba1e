/**
 * The outage of the S3 endpoint when a gateway or a balancer fails, or the network between the servers is cut.
 *
 * Usage: npm run bench -- endpoint [--balancers haproxy,nginx] [--faults kill-gateway,...] [--runs 1] [--timeout-ms 1000]
 *   For cuts: [--mode drop|refuse] [--secure] [--idle] [--hold-ms 4000] [--limit-ms 20000] [--peers minio] [--logs DIR]
 * It runs the files of deploy/balancer in network namespaces, so it needs root. bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { type BalancerKind, balancerKinds, requirementsOf } from '../test/support/endpoint/balancer.ts'
import { type CutName, cuts } from '../test/support/endpoint/cuts/cuts.ts'
import { blockModes, rackRequirements } from '../test/support/endpoint/cuts/rack.ts'
import { faults, underLoad } from '../test/support/endpoint/faults.ts'
import { Site } from '../test/support/endpoint/site.ts'
import { type Requirement, unmet } from '../test/support/requires.ts'
import { type CutPlan, type CutRow, measureCuts, showCuts } from './endpoint/cuts.ts'
import { circumstances, median, pause, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch, stopAtEnd } from './lib/processes.ts'
import { countOf, wordOf, wordsOf } from './lib/words.ts'

type FaultName = keyof typeof faults

interface Row {
  readonly balancer: BalancerKind
  readonly fault: FaultName
  /** One for each run. */
  readonly outagesMs: number[]
  acknowledged: number
  failed: number
  lost: number
}

const faultNames = Object.keys(faults) as FaultName[]
const cutNames = Object.keys(cuts) as CutName[]
const deaths = new Set<FaultName>(['kill-gateway', 'lose-gateway-machine', 'kill-balancer', 'lose-balancer-machine'])
const requiredMs = 3000
const targetMs = 1500

const { values } = parseArgs({
  options: {
    balancers: { type: 'string', default: balancerKinds.join(',') },
    faults: { type: 'string', default: [...faultNames, 'cuts'].join(',') },
    runs: { type: 'string', default: '1' },
    'timeout-ms': { type: 'string', default: '1000' },
    mode: { type: 'string', default: 'drop' },
    secure: { type: 'boolean', default: false },
    idle: { type: 'boolean', default: false },
    'hold-ms': { type: 'string', default: '4000' },
    'limit-ms': { type: 'string', default: '20000' },
    peers: { type: 'string', default: 'minio' },
    logs: { type: 'string' },
  },
})
const balancers = wordsOf('--balancers', values.balancers, balancerKinds)
const words = [...wordsOf('--faults', values.faults, [...faultNames, ...cutNames, 'cuts'])]
const chosen = words.filter((word): word is FaultName => word in faults)
const chosenCuts = words.includes('cuts') ? cutNames : words.filter((word): word is CutName => word in cuts)
const peers = wordsOf('--peers', values.peers, ['minio'])
const runs = countOf('--runs', values.runs)
const timeoutMs = countOf('--timeout-ms', values['timeout-ms'])
const cutOptions = {
  mode: wordOf('--mode', values.mode, blockModes),
  isSecure: values.secure,
  isIdle: values.idle,
  holdMs: countOf('--hold-ms', values['hold-ms']),
  limitMs: countOf('--limit-ms', values['limit-ms']),
}

async function measure(balancer: BalancerKind, directory: string): Promise<Row[]> {
  const site = new Site(balancer)
  stopAtEnd(() => site.stop())
  await site.start(directory, [])
  const rows = chosen.map((fault): Row => ({ balancer, fault, outagesMs: [], acknowledged: 0, failed: 0, lost: 0 }))
  for (let run = 1; run <= runs; run++) {
    for (const row of rows) {
      // Further runs meet the health checks at other points of their interval.
      if (run > 1) await pause(Math.random() * 1000)
      // No connection goes silent in a restart, so there a slow request is not a failed one.
      const limitMs = row.fault === 'restart-gateways' ? 60_000 : timeoutMs
      const { outageMs, acknowledged, failures, lost } = await underLoad(site, faults[row.fault], limitMs)
      say(`${balancer}, ${row.fault}, run ${run}: ${Math.round(outageMs)} ms, ${failures.length} failed requests`)
      if (row.fault === 'restart-gateways') for (const failure of failures) say(`  ${failure}`)
      row.outagesMs.push(Math.round(outageMs))
      row.acknowledged += acknowledged
      row.failed += failures.length
      row.lost += lost.length
    }
  }
  return rows
}

function verdictOf({ fault, outagesMs, failed, lost }: Row): string {
  const worstMs = Math.max(...outagesMs)
  if (lost > 0) return 'MISSED: no write lost'
  if (fault === 'restart-gateways') return `${failed === 0 ? 'met' : 'MISSED'}: no failed request`
  if (!deaths.has(fault)) return ''
  if (worstMs >= requiredMs) return `MISSED: under ${requiredMs} ms`
  return worstMs < targetMs ? `met: under ${targetMs} ms` : `met: under ${requiredMs} ms, but not ${targetMs} ms`
}

function showOutages(rows: readonly Row[]): string {
  const heads = ['BALANCER', 'FAULT', 'OUTAGE MS', 'WORST MS', 'WRITES', 'FAILED', 'LOST', 'GOAL']
  const cells = rows.map((row) => {
    const figures = [median(row.outagesMs), Math.max(...row.outagesMs), row.acknowledged, row.failed, row.lost]
    return [row.balancer, row.fault, ...figures.map(String), verdictOf(row)]
  })
  return table(heads, cells)
}

function canMeasure(what: string, requirements: readonly Requirement[]): boolean {
  const missing = unmet(requirements)
  if (missing.length > 0) say(`${what} is not measured: it needs ${missing.join(', ')}`)
  return missing.length === 0
}

/** Cuts can also be measured without a balancer. */
function cutPlans(usable: readonly BalancerKind[]): CutPlan[] {
  if (chosenCuts.length === 0 || !canMeasure('a cut', rackRequirements())) return []
  const plan: CutPlan = { ...cutOptions, store: 'holdfast', faults: chosenCuts, runs, logs: values.logs }
  const plans: CutPlan[] = usable.length === 0 ? [plan] : usable.map((balancer) => ({ ...plan, balancer }))
  const hasPeer = peers.has('minio') && chosenCuts.includes('silent-leader') && canMeasure('MinIO', ['minio'])
  return hasPeer ? [...plans, { ...plan, store: 'minio', faults: ['silent-leader'] }] : plans
}

await runInScratch(tmpdir(), async (scratch) => {
  const usable = [...balancers].filter((balancer) => canMeasure(balancer, requirementsOf(balancer)))
  const rows: Row[] = []
  for (const balancer of chosen.length === 0 ? [] : usable) {
    rows.push(...(await alone(join(scratch, balancer), (directory) => measure(balancer, directory))))
  }
  const cutRows: CutRow[] = []
  for (const plan of cutPlans(usable)) {
    cutRows.push(...(await alone(join(scratch, plan.store), (directory) => measureCuts(plan, directory))))
  }
  const results = [...rows, ...cutRows.flatMap((row) => row.runs)]
  if (results.length === 0 || results.some(({ lost }) => lost > 0)) process.exitCode = 1
  if (results.length === 0) return
  if (rows.length > 0) process.stdout.write(`${showOutages(rows)}\n`)
  if (cutRows.length > 0) process.stdout.write(`${showCuts(cutRows)}\n`)
  say(`results in ${writeResults('endpoint', { ...circumstances(), runs, timeoutMs, rows, cutOptions, cutRows })}`)
})
