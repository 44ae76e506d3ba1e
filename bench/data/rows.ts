/** Runs one data workload on each store that supports it. Reports medians and Holdfast's ratio to each other store. */

import { table } from '../../src/cli/format.ts'
import { median, rounded } from '../lib/figures.ts'
import type { BenchStore, Figures, Work } from './store.ts'

const sizeName = (bytes: number): string => (bytes >= 1 << 20 ? `${bytes / (1 << 20)} MiB` : `${bytes / 1024} KiB`)

function nameOf({ kind, bytes, inFlight, write, chunks, fresh }: Work): string {
  const concern = kind === 'put' ? `, ${write}` : chunks ? ', chunks' : ''
  const method = fresh === true ? (kind === 'put' ? ', fresh space' : ', repeated') : ''
  return `${kind} ${sizeName(bytes)}, ${inFlight} in flight${concern}${method}`
}

function mediansOf(runs: readonly Figures[]): Figures {
  const of = (pick: (run: Figures) => number): number => median(runs.map(pick))
  const parts = Object.keys(runs[0]?.cpuParts ?? {}).map((part) => [part, of((run) => run.cpuParts[part] ?? 0)])
  return {
    perSecond: of((run) => run.perSecond),
    megabytesPerSecond: of((run) => run.megabytesPerSecond),
    p50Ms: of((run) => run.p50Ms),
    p99Ms: of((run) => run.p99Ms),
    maxMs: of((run) => run.maxMs),
    cpuPerGB: of((run) => run.cpuPerGB),
    cpuParts: Object.fromEntries(parts) as Record<string, number>,
    writtenPerByte: of((run) => run.writtenPerByte),
  }
}

export interface Row {
  readonly work: Work
  readonly name: string
  readonly store: string
  readonly medians: Figures
  /** The ratio of the first store's rate to this one's. */
  readonly ratio: number
  readonly runs: readonly Figures[]
}

const figure = (value: number): string => (Number.isNaN(value) ? '-' : String(rounded(value, value < 10 ? 2 : 0)))

export function showRows(rows: readonly Row[]): string {
  const header = ['STORE', 'MB/S', 'PER S', 'HOLDFAST IS', 'P50 MS', 'P99 MS', 'CPU S/GB', 'WRITTEN']
  const lines = rows.map(({ store, medians, ratio }) => {
    const { megabytesPerSecond, perSecond, p50Ms, p99Ms, cpuPerGB, writtenPerByte } = medians
    const cells = [megabytesPerSecond, perSecond, ratio, p50Ms, p99Ms, cpuPerGB, writtenPerByte].map(figure)
    return [store, ...cells]
  })
  return `${rows[0]?.name}\n${table(header, lines, header.slice(1))}\n`
}

/**
 * Large objects are rewritten for each round of gets, because a store reads chunks that it knows are hot differently.
 */
async function runOnce(store: BenchStore, work: Work): Promise<Figures> {
  if (work.kind === 'get' && !work.chunks && work.fresh !== true && work.bytes >= 1 << 20)
    await store.run({ ...work, kind: 'put', inFlight: 16 })
  return store.run(work)
}

/** Runs one workload on each store that supports it, after a warm-up of `warmSeconds`. */
export async function measureRows(
  stores: readonly BenchStore[],
  work: Work,
  rounds: number,
  warmSeconds: number,
): Promise<Row[]> {
  const able = stores.filter((store) => store.can(work))
  if (warmSeconds > 0) for (const store of able) await store.run({ ...work, seconds: warmSeconds })
  const runs = new Map<BenchStore, Figures[]>(able.map((store) => [store, []]))
  for (let round = 0; round < rounds; round++) {
    for (const store of round % 2 === 0 ? able : [...able].reverse()) runs.get(store)?.push(await runOnce(store, work))
  }
  const medians = able.map((store) => mediansOf(runs.get(store) ?? []))
  const ours = medians[0]?.perSecond ?? Number.NaN
  return able.map((store, i) => {
    const own = medians[i] as Figures
    return {
      work,
      name: nameOf(work),
      store: store.name,
      medians: own,
      ratio: ours / own.perSecond,
      runs: runs.get(store) ?? [],
    }
  })
}
