/** Measures the stores in turns. Each turn has a new cluster, which is alone on the machine. */

import { join } from 'node:path'
import { nowMs, pause, say } from '../lib/figures.ts'
import { alone } from '../lib/processes.ts'
import { startGarage } from '../peers/garage.ts'
import { isInstalled, s3Peers, startPeer } from '../peers/s3-peers.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { type Cell, CellRunner, smallRequests } from './cells.ts'
import { Client } from './client.ts'
import { startHoldfast } from './holdfast.ts'
import { type Run, showCells, showRun, showTargets } from './report.ts'

export const storeNames = ['holdfast', ...s3Peers] as const
type StoreName = (typeof storeNames)[number]

export interface SpeedPlan {
  readonly stores: readonly StoreName[]
  readonly cells: readonly Cell[]
  readonly rounds: number
  readonly seconds: number
  /** The warm-up of a new cluster. Each cell has its own too. */
  readonly warmSeconds: number
  readonly workers: number
}

interface Turn {
  readonly start: (directory: string) => Promise<S3Store>
  readonly cells: readonly Cell[]
}

function turnsOf(store: StoreName, { cells, workers }: SpeedPlan): Turn[] {
  if (store === 'holdfast') return [{ start: (directory) => startHoldfast(directory, workers), cells }]
  if (store !== 'garage') return [{ start: (directory) => startPeer(store, directory), cells }]
  // With fsync, Garage needs minutes to store the keys of the listing. A listing itself syncs nothing.
  return [
    { start: (directory) => startGarage(directory), cells: cells.filter(({ kind }) => kind !== 'list') },
    { start: (directory) => startGarage(directory, false), cells: cells.filter(({ kind }) => kind === 'list') },
  ]
}

async function runTurn(name: StoreName, turn: Turn, plan: SpeedPlan, directory: string): Promise<Run[]> {
  const startMs = nowMs()
  const store = await turn.start(directory)
  const client = new Client(store)
  await pause(Math.max(0, startMs + (store.settleMs ?? 0) - nowMs()))
  await client.makeBucket()
  await smallRequests(client, 'warm', 16, plan.warmSeconds)
  const runner = new CellRunner(store)
  const runs: Run[] = []
  for (const cell of turn.cells) {
    const run = { store: name, cell: cell.name, ...(await runner.measure(cell, plan.seconds)) }
    say(showRun(cell, run))
    runs.push(run)
  }
  return runs
}

export async function measureSpeed(scratch: string, plan: SpeedPlan): Promise<Run[]> {
  const stores = plan.stores.filter((store) => store === 'holdfast' || isInstalled(store))
  const runs: Run[] = []
  for (let round = 0; round < plan.rounds; round++) {
    for (const store of round % 2 === 0 ? stores : stores.toReversed()) {
      for (const turn of turnsOf(store, plan).filter(({ cells }) => cells.length > 0)) {
        runs.push(...(await alone(join(scratch, store), (directory) => runTurn(store, turn, plan, directory))))
      }
    }
  }
  process.stdout.write(`${showCells(plan.cells, stores, runs)}\n`)
  if (stores.includes('holdfast') && stores.length > 1) process.stdout.write(`\n${showTargets(plan.cells, runs)}\n`)
  return runs
}
