/**
 * Tells a program's steady work from a mistake. A mistake takes away what existed before it began. Steady work, such as
 * lock files or a status that is rewritten, mostly takes away what it has written itself.
 */

import { byTime, type Slot, type Timeline } from './timeline.ts'

const pauseMsMax = 60_000
export const steadySlotsMin = 10

export interface SteadyRun {
  /** In order of time. A peak, such as a wrong delete in the same folder, lies between two parts. */
  readonly parts: readonly (readonly Slot[])[]
}

function runsOf(slots: readonly Slot[]): Slot[][] {
  const runs: Slot[][] = []
  for (const slot of slots) {
    const run = runs.at(-1)
    const last = run?.at(-1)
    if (last !== undefined && slot.firstMs - last.lastMs <= pauseMsMax) run?.push(slot)
    else runs.push([slot])
  }
  return runs
}

function isSteady(run: readonly Slot[]): boolean {
  const startMs = run[0]?.firstMs ?? 0
  return run.length >= steadySlotsMin && 2 * run.filter(({ writtenMs }) => writtenMs >= startMs).length > run.length
}

function withoutPeaks(run: readonly Slot[]): Slot[][] {
  const usual = new Map<number, number>()
  for (const level of new Set(run.map((slot) => slot.level))) {
    const counts = run.flatMap((slot) => (slot.level === level ? [slot.count] : [])).sort((a, b) => a - b)
    usual.set(level, counts[(counts.length - 1) >> 1] ?? 0)
  }
  const parts: Slot[][] = [[]]
  for (const slot of run) {
    if (slot.count > 4 + 3 * (usual.get(slot.level) ?? 0)) parts.push([])
    else parts.at(-1)?.push(slot)
  }
  return parts.filter((part) => part.length > 0)
}

export function findSteadyRuns(timeline: Timeline): SteadyRun[] {
  const slots = byTime(timeline.values())
  return (['delete', 'overwrite'] as const)
    .flatMap((kind) => runsOf(slots.filter((slot) => slot.kind === kind)))
    .filter(isSteady)
    .map((run) => ({ parts: withoutPeaks(run) }))
}
