/** The table of the S3 benchmark: the medians of each cell, and Holdfast's ratio to each store. */

import { table } from '../../src/cli/format.ts'
import { median, rounded } from '../lib/figures.ts'
import { type Cell, type CellFigures, isLarge, listedKeys } from './cells.ts'

export interface Run extends CellFigures {
  readonly store: string
  readonly cell: string
}

const figure = (value: number): string =>
  Number.isFinite(value) ? String(rounded(value, value < 10 ? 2 : value < 100 ? 1 : 0)) : '-'

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)

function medianOf(runs: readonly Run[], cell: Cell, store: string, pick: (run: Run) => number): number {
  return median(runs.filter((run) => run.cell === cell.name && run.store === store).map(pick))
}

function rateOf(cell: Cell, perSecond: number): string {
  if (cell.kind === 'list') return `${figure(perSecond * listedKeys)} keys/s`
  return isLarge(cell) ? `${figure((perSecond * cell.bytes) / 1e6)} MB/s` : `${figure(perSecond)} op/s`
}

export function showRun(cell: Cell, { store, perSecond, serverCpuMs }: Run): string {
  const parts = Object.entries(serverCpuMs).map(([name, ms]) => `${name} ${figure(ms)}`)
  return `${store} ${cell.name}: ${rateOf(cell, perSecond)}; CPU ms/op: ${parts.join(', ')}`
}

export function showCells(cells: readonly Cell[], runs: readonly Run[]): string {
  const header = [
    'CELL',
    'STORE',
    'RATE',
    'HOLDFAST IS',
    'P50 MS',
    'P99 MS',
    'SERVER CPU MS/OP',
    'WAKE-UPS/OP',
    'CLIENT CPU MS/OP',
  ]
  const rows = cells.flatMap((cell) =>
    [...new Set(runs.filter((run) => run.cell === cell.name).map((run) => run.store))].map((store) => {
      const of = (pick: (run: Run) => number): number => medianOf(runs, cell, store, pick)
      const rate = of((run) => run.perSecond)
      const figures = [
        medianOf(runs, cell, 'holdfast', (run) => run.perSecond) / rate,
        of((run) => run.p50Ms),
        of((run) => run.p99Ms),
        of((run) => sum(Object.values(run.serverCpuMs))),
        of((run) => run.wakeUps ?? Number.NaN),
        of((run) => run.clientCpuMs),
      ]
      return [cell.name, store, rateOf(cell, rate), ...figures.map(figure)]
    }),
  )
  return table(header, rows, header.slice(2))
}
