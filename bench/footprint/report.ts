/** The tables of the footprint benchmark: the figures of each store, and Holdfast's against its goals. */

import { table } from '../../src/cli/format.ts'
import { median, rounded } from '../lib/figures.ts'
import type { Ls, Start, TreePut } from './parts.ts'
import type { Idle } from '../lib/usage.ts'

/** Everything that was measured of one store. */
export interface Footprint {
  readonly starts: Start[]
  readonly trees: TreePut[]
  idle?: Readonly<Record<string, Idle>>
  ls?: Ls
}

type Footprints = ReadonlyMap<string, Footprint>

interface Goal {
  readonly sense: 'at most' | 'at least'
  /** NaN if it depends on a store that was not measured. */
  readonly must?: number
  readonly target: number
}

interface Measure {
  readonly name: string
  readonly of: (footprint: Footprint) => number | undefined
  readonly goal?: Goal
}

const secondsToPut = (footprint: Footprint | undefined): number =>
  median(footprint?.starts.map(({ seconds }) => seconds) ?? [])

const atMost = (must: number, target: number): Goal => ({ sense: 'at most', must, target })

function idleMeasures(group: string, prefix: string): Measure[] {
  const hasGoals = group === 'store'
  return [
    {
      name: `${prefix}CPU, % of a core`,
      of: (one) => one.idle?.[group]?.cpuPercent,
      ...(hasGoals && { goal: atMost(5, 2) }),
    },
    { name: `${prefix}RSS, MiB`, of: (one) => one.idle?.[group]?.rssMiB, ...(hasGoals && { goal: atMost(600, 400) }) },
    { name: `${prefix}PSS, MiB`, of: (one) => one.idle?.[group]?.pssMiB },
  ]
}

function treeMeasures(files: number): Measure[] {
  const of = (pick: (tree: TreePut) => number) => (one: Footprint) =>
    one.trees.filter((tree) => tree.files === files).map(pick)[0]
  return [
    { name: `put -r of ${files} files, a second`, of: of((tree) => tree.filesPerSecond) },
    { name: 'bench put afterwards, a second', of: of((tree) => tree.benchPerSecond) },
    {
      name: `put -r of ${files} files / bench put`,
      of: of((tree) => tree.filesPerSecond / tree.benchPerSecond),
      goal: { sense: 'at least', ...(files <= 5000 && { must: 0.6 }), target: 0.9 },
    },
  ]
}

function measuresOf(all: Footprints, fileCounts: readonly number[]): Measure[] {
  const start = atMost(secondsToPut(all.get('before')) / 2, secondsToPut(all.get('seaweedfs')))
  return [
    { name: 'processes', of: (one) => one.idle?.['store']?.processes },
    ...idleMeasures('store', 'idle '),
    ...idleMeasures('gateway', 'beside it, the gateway: '),
    ...idleMeasures('up', 'beside it, up: '),
    { name: 'disk after 3 bytes, MiB', of: (one) => one.starts[0]?.smallMiB, goal: atMost(150, 50) },
    { name: 'disk after 100 MB, MiB', of: (one) => one.starts[0]?.largeMiB },
    { name: 'start to first put, s', of: secondsToPut, goal: start },
    { name: 'holdfast ls, ms', of: (one) => one.ls?.lsMs },
    { name: 'node -e 0, ms', of: (one) => one.ls?.nodeMs },
    { name: 'holdfast ls / node -e 0', of: ({ ls }) => ls && ls.lsMs / ls.nodeMs, goal: atMost(2.5, 1.8) },
    ...fileCounts.flatMap(treeMeasures),
  ]
}

const isFigure = (value: number | undefined): value is number => value !== undefined && !Number.isNaN(value)

const figure = (value: number | undefined): string =>
  isFigure(value) ? String(rounded(value, value < 10 ? 2 : value < 100 ? 1 : 0)) : '-'

function verdict(value: number, sense: Goal['sense'], bound: number | undefined): string {
  if (bound === undefined) return ''
  if (Number.isNaN(bound)) return 'no figure to compare with'
  return `${sense} ${figure(bound)}: ${(sense === 'at most' ? value <= bound : value >= bound) ? 'met' : 'missed'}`
}

export function showFootprints(all: Footprints, fileCounts: readonly number[]): string {
  const measures = measuresOf(all, fileCounts)
  const stores = [...all.keys()].map((name) => name.toUpperCase())
  const rows = measures.flatMap(({ name, of }) => {
    const values = [...all.values()].map(of)
    return values.some(isFigure) ? [[name, ...values.map(figure)]] : []
  })
  const holdfast = all.get('holdfast')
  const goals = measures.flatMap(({ name, of, goal }) => {
    const value = holdfast && of(holdfast)
    if (goal === undefined || !isFigure(value)) return []
    return [[name, figure(value), verdict(value, goal.sense, goal.must), verdict(value, goal.sense, goal.target)]]
  })
  const ofGoals = goals.length === 0 ? '' : `\n${table(['GOAL', 'HOLDFAST', 'MUST', 'TARGET'], goals, ['HOLDFAST'])}\n`
  return `${table(['', ...stores], rows, stores)}\n${ofGoals}`
}
