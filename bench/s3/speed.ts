/** Measures the stores in alternating rounds. All stay up, so that they stay warm, and one at a time has load. */

import { join, resolve } from 'node:path'
import { localBytesMin } from '../../src/sdk/transport/local-pieces.ts'
import { nowMs, pause, say } from '../lib/figures.ts'
import { startGarage } from '../peers/garage.ts'
import { isInstalled, s3Peers, startPeer } from '../peers/s3-peers.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { type Cell, CellRunner, smallRequests } from './cells.ts'
import { Client } from './client.ts'
import { type HoldfastOptions, startHoldfast } from './holdfast.ts'
import { type Run, showCells, showRun } from './report.ts'

export const storeNames = ['holdfast', 'remote', 'secure', ...s3Peers] as const
type StoreName = (typeof storeNames)[number]
const secureCells = ['get-4k', 'get-4m-16', 'put-4m-16']

export interface SpeedPlan {
  readonly stores: readonly StoreName[]
  readonly cells: readonly Cell[]
  readonly rounds: number
  readonly seconds: number
  /** The warm-up of a new cluster. Each cell has its own too. */
  readonly warmSeconds: number
  readonly workers: number
  /** Another built checkout. */
  readonly before: string | undefined
}

/** A cluster, and the cells that it is measured in. */
interface Subject {
  readonly name: string
  readonly start: (directory: string) => Promise<S3Store>
  readonly cells: readonly Cell[]
}

function subjectsOf(name: StoreName, { cells, workers, before }: SpeedPlan): Subject[] {
  const builds = (measured: readonly Cell[], options: HoldfastOptions): Subject[] =>
    [{}, ...(before === undefined ? [] : [{ cli: resolve(before, 'dist/src/main/cli.js') }])].map((build) => ({
      name: 'cli' in build ? `${name}, before` : name,
      cells: measured,
      start: (directory) => startHoldfast(directory, { ...options, ...build }),
    }))
  if (name === 'holdfast') return builds(cells, { workers })
  if (name === 'secure')
    return builds(
      cells.filter((cell) => secureCells.includes(cell.name)),
      { isSecure: true },
    )
  if (name === 'remote') {
    const gets = cells.filter(({ kind, bytes }) => kind === 'get' && bytes >= localBytesMin)
    return [{ name, cells: gets, start: (directory) => startHoldfast(directory, { workers, isRemote: true }) }]
  }
  if (!isInstalled(name)) return []
  if (name !== 'garage') return [{ name, cells, start: (directory) => startPeer(name, directory) }]
  // With fsync, Garage needs minutes to store what is read. Reads themselves sync nothing.
  return [true, false].map((syncs) => ({
    name,
    cells: cells.filter(({ kind }) => (kind === 'put') === syncs),
    start: (directory) => startGarage(directory, syncs),
  }))
}

async function startWarm({ start }: Subject, directory: string, warmSeconds: number): Promise<CellRunner> {
  const startMs = nowMs()
  const store = await start(directory)
  const client = new Client(store)
  await pause(Math.max(0, startMs + (store.settleMs ?? 0) - nowMs()))
  await client.makeBucket()
  await smallRequests(client, 'warm', 16, warmSeconds)
  return new CellRunner(store)
}

export async function measureSpeed(scratch: string, plan: SpeedPlan): Promise<Run[]> {
  const subjects = plan.stores.flatMap((store) => subjectsOf(store, plan)).filter(({ cells }) => cells.length > 0)
  const running: (Subject & { readonly runner: CellRunner })[] = []
  for (const [index, subject] of subjects.entries()) {
    running.push({ ...subject, runner: await startWarm(subject, join(scratch, String(index)), plan.warmSeconds) })
  }
  const runs: Run[] = []
  for (const cell of plan.cells) {
    const measured = running.filter(({ cells }) => cells.includes(cell))
    for (const { runner } of measured) await runner.prepare(cell)
    for (const { runner } of measured) await runner.measure(cell, plan.warmSeconds / 4)
    for (let round = 0; round < plan.rounds; round++) {
      for (const { name, runner } of round % 2 === 0 ? measured : measured.toReversed()) {
        const run = { store: name, cell: cell.name, ...(await runner.measure(cell, plan.seconds)) }
        say(showRun(cell, run))
        runs.push(run)
      }
    }
  }
  process.stdout.write(`${showCells(plan.cells, runs)}\n`)
  return runs
}
