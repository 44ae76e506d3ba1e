/** The tables of the S3 benchmark: the medians of each cell, and Holdfast's ratio for each target. */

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

export function showCells(cells: readonly Cell[], stores: readonly string[], runs: readonly Run[]): string {
  const header = ['CELL', 'STORE', 'RATE', 'P50 MS', 'P99 MS', 'SERVER CPU MS/OP', 'CLIENT CPU MS/OP']
  const rows = cells.flatMap((cell) =>
    stores.map((store) => {
      const of = (pick: (run: Run) => number): number => medianOf(runs, cell, store, pick)
      const rate = of((run) => run.perSecond)
      const figures = [
        of((run) => run.p50Ms),
        of((run) => run.p99Ms),
        of((run) => sum(Object.values(run.serverCpuMs))),
        of((run) => run.clientCpuMs),
      ]
      return [cell.name, store, rateOf(cell, rate), ...figures.map(figure)]
    }),
  )
  return table(header, rows, header.slice(2))
}

/** MinIO is one process and sends nothing between nodes, so large objects are compared with it but have no target. */
function targetOf(cell: Cell): { readonly peers: readonly string[]; readonly ratio: number } {
  const peers = isLarge(cell) ? ['seaweedfs', 'garage'] : ['minio', 'seaweedfs', 'garage']
  return { peers, ratio: cell.kind === 'list' ? 1 : 1.2 }
}

/** A target counts as met only if all of its peers completed operations. */
export function showTargets(cells: readonly Cell[], runs: readonly Run[]): string {
  const rows = cells.map((cell) => {
    const rate = (store: string): number => medianOf(runs, cell, store, (run) => run.perSecond)
    const target = targetOf(cell)
    const measured = target.peers.filter((peer) => rate(peer) > 0)
    const [best = '-'] = measured.toSorted((a, b) => rate(b) - rate(a))
    const ratio = rate('holdfast') / rate(best)
    const absent = target.peers.filter((peer) => !measured.includes(peer))
    const verdict = ratio < target.ratio ? 'missed' : absent.length > 0 ? `no figure for ${absent.join(', ')}` : 'met'
    return [cell.name, best, figure(ratio), String(target.ratio), figure(rate('holdfast') / rate('minio')), verdict]
  })
  const header = ['CELL', 'BEST PEER', 'HOLDFAST IS', 'TARGET', 'AGAINST MINIO', 'VERDICT']
  return table(header, rows, header.slice(2, 5))
}
