/**
 * Performance goals of the data path, with write concern `all`: throughput ratios against other stores in the same run,
 * and a CPU limit for bulk puts.
 */

import { table } from '../../src/cli/format.ts'
import { rounded } from './figures.ts'
import type { Row } from './rows.ts'
import type { Work } from './store.ts'

interface Goal extends Pick<Work, 'kind' | 'bytes' | 'inFlight'> {
  readonly against: string
  /** The minimum ratio of the rates. */
  readonly ratio: number
  /** Single chunks by id and not objects. */
  readonly chunks?: boolean
}

const bulk = 4 << 20
const medium = 64 << 10
const small = 4 << 10

/** Puts go into space that was written before: earlier objects of the size are deleted first. */
const goals: readonly Goal[] = [
  { kind: 'put', bytes: bulk, inFlight: 16, against: 'ceph', ratio: 1.25 },
  { kind: 'put', bytes: bulk, inFlight: 16, against: 'floor, TCP, recycled', ratio: 0.7 },
  { kind: 'put', bytes: bulk, inFlight: 1, against: 'ceph', ratio: 1.5 },
  { kind: 'put', bytes: medium, inFlight: 16, against: 'ceph', ratio: 4 },
  { kind: 'put', bytes: small, inFlight: 64, against: 'ceph', ratio: 2 },
  { kind: 'get', bytes: bulk, inFlight: 16, against: 'ceph', ratio: 1 },
  { kind: 'get', bytes: bulk, inFlight: 16, against: 'floor, gRPC, recycled', ratio: 0.7 },
  { kind: 'get', bytes: bulk, inFlight: 1, against: 'ceph', ratio: 2 },
  { kind: 'get', bytes: medium, inFlight: 16, against: 'ceph', ratio: 1 },
  { kind: 'get', bytes: medium, inFlight: 16, against: 'ceph', ratio: 1, chunks: true },
  { kind: 'get', bytes: small, inFlight: 64, against: 'ceph', ratio: 1 },
  { kind: 'get', bytes: small, inFlight: 64, against: 'ceph', ratio: 1, chunks: true },
]

const verdict = (met: boolean): string => (met ? 'met' : 'missed')

function isFor(goal: Goal, { work }: Pick<Row, 'work'>): boolean {
  const { kind, bytes, inFlight, chunks = false } = goal
  const same = work.kind === kind && work.bytes === bytes && work.inFlight === inFlight
  return same && work.chunks === chunks && work.write === 'all'
}

/** True if this workload has a goal. With `store`, only goals against that store count. */
export function hasGoal(work: Work, store?: string): boolean {
  return goals.some((goal) => isFor(goal, { work }) && (store === undefined || store === goal.against))
}

/** Evaluates the goals that the rows cover. */
export function showGoals(rows: readonly Row[]): string {
  const lines = goals.flatMap((goal) => {
    const row = rows.find((one) => one.store === goal.against && isFor(goal, one))
    if (row === undefined) return []
    return [[row.name, row.store, `${goal.ratio}`, `${rounded(row.ratio, 2)}`, verdict(row.ratio >= goal.ratio)]]
  })
  const puts = rows.filter((row) => row.work.kind === 'put' && row.work.bytes === bulk && row.work.write === 'all')
  for (const ceph of puts.filter((row) => row.store === 'ceph')) {
    const ours = puts.find((row) => row.work === ceph.work && row.store === 'holdfast')
    const share = (ours?.medians.cpuPerGB ?? Number.NaN) / ceph.medians.cpuPerGB
    lines.push([`${ceph.name}: CPU for each GB`, 'ceph', 'at most 1', `${rounded(share, 2)}`, verdict(share <= 1)])
  }
  return `${table(['GOAL', 'AGAINST', 'RATIO', 'REACHED', ''], lines)}\n`
}
