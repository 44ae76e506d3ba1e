/** The part of the endpoint benchmark that cuts the network between three servers. */

import { table } from '../../src/cli/format.ts'
import type { CutName } from '../../test/support/endpoint/cuts/cuts.ts'
import { createBucket, type CutOptions, type CutResult, observeCut } from '../../test/support/endpoint/cuts/observe.ts'
import { Rack } from '../../test/support/endpoint/cuts/rack.ts'
import { HoldfastOnRack, type RackOptions, type RackStore } from '../../test/support/endpoint/cuts/rack-store.ts'
import { say } from '../lib/figures.ts'
import { stopAtEnd } from '../lib/processes.ts'
import { startMinioOnRack } from './minio.ts'

export interface CutPlan extends CutOptions, RackOptions {
  readonly store: 'holdfast' | 'minio'
  readonly faults: readonly CutName[]
  readonly runs: number
}

export interface CutRow {
  readonly store: CutPlan['store']
  readonly balancer: string | undefined
  readonly fault: CutName
  readonly runs: CutResult[]
}

async function startStore(rack: Rack, plan: CutPlan, directory: string): Promise<RackStore> {
  if (plan.store === 'minio') return startMinioOnRack(rack, directory)
  const store = new HoldfastOnRack(rack, plan)
  await store.start(directory)
  return store
}

export async function measureCuts(plan: CutPlan, directory: string): Promise<CutRow[]> {
  const rack = new Rack()
  stopAtEnd(() => rack.stop())
  await rack.start()
  const store = await startStore(rack, plan, directory)
  await createBucket(rack, store)
  const rows = plan.faults.map((fault): CutRow => ({ store: plan.store, balancer: plan.balancer, fault, runs: [] }))
  for (let run = 1; run <= plan.runs; run++) {
    for (const { fault, runs } of rows) {
      const result = await observeCut(rack, store, fault, plan)
      const shown = { ...result, falseFailures: [...new Set(result.falseFailures)] }
      say(`${plan.store}, ${fault}, run ${run}: ${JSON.stringify(shown)}`)
      runs.push(result)
    }
  }
  return rows
}

function verdict(what: string, worstMs: number, requiredMs: number, targetMs: number): string {
  if (worstMs >= requiredMs) return `MISSED: ${what} under ${requiredMs} ms`
  return `${what} ${worstMs < targetMs ? 'under' : 'not under'} ${targetMs} ms`
}

function goalsOf({ store, balancer, fault, runs }: CutRow): string[] {
  if (store !== 'holdfast') return []
  const goals: string[] = []
  const stallMs = Math.max(...runs.map((run) => run.stallMs ?? 0))
  const outMs = Math.max(...runs.map((run) => (balancer === undefined ? run.notReadyMs : run.removedMs) ?? Infinity))
  if (!fault.startsWith('leader-') && stallMs > 0) goals.push(verdict('stall', stallMs, 3000, 1000))
  else if (stallMs > 0) goals.push(verdict('stall', stallMs, Infinity, 5000))
  if (runs[0]!.hasVictim) goals.push(verdict('out', outMs, 5000, 2000))
  if (runs.some((run) => run.falseFailures.length > 0)) goals.push('MISSED: no false failure')
  if (runs.some((run) => run.lost > 0)) goals.push('MISSED: no write lost')
  return goals
}

/** Shows the worst run of each figure. */
export function showCuts(rows: readonly CutRow[]): string {
  const columns: Record<string, (run: CutResult) => number | undefined> = {
    'STALL MS': (run) => run.stallMs,
    'FAILED PUTS': (run) => run.failedPuts,
    'HANDOVER MS': (run) => run.handoverMs,
    ELECTIONS: (run) => run.elections,
    'READYZ MS': (run) => run.notReadyMs,
    'OUT MS': (run) => run.removedMs,
    'BACK MS': (run) => run.returnMs,
    'FALSE 503': (run) => run.falseFailures.length,
  }
  const cells = rows.map((row) => {
    const figures = Object.values(columns).map((of) => row.runs.flatMap((run) => of(run) ?? []))
    const worst = figures.map((values) => (values.length === 0 ? '-' : String(Math.max(...values))))
    return [row.store, row.balancer ?? '-', row.fault, ...worst, goalsOf(row).join('; ')]
  })
  return table(['STORE', 'BALANCER', 'FAULT', ...Object.keys(columns), 'GOALS'], cells)
}
