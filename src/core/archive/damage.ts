/** Marks the damaged points. The job's state is small, and a file serves consecutive points, so it stores ranges. */

import type { ArchivePoint, DamagedPoints } from '../../model/archive/state.ts'

type Sequenced = Pick<ArchivePoint, 'sequence'>

const rangesMax = 200

/** Both lists are in the order of the points. Of too many ranges, the oldest are joined. */
export function damagedPointsOf(all: readonly Sequenced[], damaged: readonly Sequenced[]): DamagedPoints {
  const marked = new Set(damaged)
  const ranges: [number, number][] = []
  let open: [number, number] | undefined
  for (const point of all) {
    if (!marked.has(point)) open = undefined
    else if (open === undefined) ranges.push((open = [point.sequence, point.sequence]))
    else open[1] = point.sequence
  }
  const joined = ranges.splice(0, Math.max(1, ranges.length - rangesMax))
  const oldest = joined.slice(0, 1).map(([first, last]) => [first, joined.at(-1)?.[1] ?? last] as const)
  return { count: damaged.length, ranges: [...oldest, ...ranges] }
}

export function isDamaged({ sequence }: Sequenced, damaged: DamagedPoints | undefined): boolean {
  return damaged?.ranges.some(([first, last]) => first <= sequence && sequence <= last) ?? false
}

export function withDamage(point: ArchivePoint, damaged: DamagedPoints | undefined): ArchivePoint {
  return isDamaged(point, damaged) ? { ...point, state: 'damaged' } : point
}
