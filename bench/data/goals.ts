/** Performance goals of the data path, with write concern `all`: throughput ratios against other stores in the same run. */

import { table } from '../../src/cli/format.ts'
import { rounded } from '../lib/figures.ts'
import type { Row } from './rows.ts'
import type { Work } from './store.ts'

interface Goal extends Pick<Work, 'kind' | 'bytes' | 'inFlight'> {
  readonly against: string
  /** The minimum ratio of the rates. */
  readonly ratio: number
}

const goals: readonly Goal[] = [
  { kind: 'get', bytes: 4 << 20, inFlight: 1, against: 'minio', ratio: 1 },
  { kind: 'get', bytes: 4 << 20, inFlight: 16, against: 'minio', ratio: 1 },
  { kind: 'put', bytes: 4 << 20, inFlight: 1, against: 'minio', ratio: 1 },
  { kind: 'put', bytes: 4 << 20, inFlight: 16, against: 'minio', ratio: 1 },
  { kind: 'get', bytes: 64 << 10, inFlight: 16, against: 'ceph', ratio: 1 },
  { kind: 'put', bytes: 64 << 10, inFlight: 16, against: 'ceph', ratio: 1.5 },
  { kind: 'put', bytes: 4 << 10, inFlight: 64, against: 'ceph', ratio: 1.5 },
]

function isFor({ kind, bytes, inFlight }: Goal, work: Work): boolean {
  const same = work.kind === kind && work.bytes === bytes && work.inFlight === inFlight
  return same && !work.chunks && work.write === 'all'
}

/** True if this workload has a goal against one of `stores`. */
export function hasGoal(work: Work, stores: readonly string[]): boolean {
  return goals.some((goal) => isFor(goal, work) && stores.includes(goal.against))
}

/** Evaluates the goals that the rows cover. Empty if they cover none. */
export function showGoals(rows: readonly Row[]): string {
  const lines = goals.flatMap((goal) => {
    const row = rows.find((one) => one.store === goal.against && isFor(goal, one.work))
    if (row === undefined) return []
    return [
      [row.name, row.store, `${goal.ratio}`, `${rounded(row.ratio, 2)}`, row.ratio >= goal.ratio ? 'met' : 'missed'],
    ]
  })
  return lines.length === 0 ? '' : `${table(['GOAL', 'AGAINST', 'RATIO', 'REACHED', ''], lines)}\n`
}
