/**
 * Tells a program's steady work from a mistake. A mistake takes away what existed before it began. Steady work, such as
 * lock files or a status that is rewritten, takes away what it has just written.
 *
 * Invariant: a version is steady only if it was short-lived, and the run took away many of about its lifetime.
 */

import { byTime, longLifetime, type Slot, type Timeline } from './timeline.ts'

const pauseMsMax = 60_000
export const steadySlotsMin = 10

export interface SteadyRun {
  /** Each part has one lifetime, and is in order of time. A peak, such as a wrong delete, lies between two parts. */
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

function isSteady(slots: readonly Slot[], startMs: number): boolean {
  const own = slots.filter(({ writtenMs }) => writtenMs >= startMs)
  return slots.length >= steadySlotsMin && 2 * own.length > slots.length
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

function steadyParts(run: readonly Slot[]): Slot[][] {
  return Array.from({ length: longLifetime }, (_, lifetime) => run.filter((slot) => slot.lifetime === lifetime))
    .filter((slots) => isSteady(slots, run[0]?.firstMs ?? 0))
    .flatMap(withoutPeaks)
}

export function findSteadyRuns(timeline: Timeline): SteadyRun[] {
  const slots = byTime(timeline.values()).filter(({ lifetime }) => lifetime < longLifetime)
  return (['delete', 'overwrite'] as const)
    .flatMap((kind) => runsOf(slots.filter((slot) => slot.kind === kind)))
    .map((run) => ({ parts: steadyParts(run) }))
    .filter(({ parts }) => parts.length > 0)
}
