/**
 * The expected run times. They decide which unit test files count as slow, and which files share a process. For a part,
 * the time is an estimate until the record of passes has a measured one.
 */

import { readFileSync, writeFileSync } from 'node:fs'

/** Seconds by the name of a part or of a test file. */
export type Costs = Readonly<Record<string, number>>

export const costsPath = 'test/costs.json'
/** Shorter times change no decision, and would make every recording a large diff. */
const recordedSecondsMin = 0.5
/** A part without a record is assumed to be fairly long, so that it starts early. */
const unknownSeconds = 60
const unknownLongSeconds = 180

export function readCosts(path: string = costsPath): Costs {
  return JSON.parse(readFileSync(path, 'utf8')) as Costs
}

export function secondsOf(costs: Costs, part: { readonly name: string; readonly seconds?: number }): number {
  return part.seconds ?? costs[part.name] ?? (part.name.startsWith('long/') ? unknownLongSeconds : unknownSeconds)
}

/** Replaces the records of what was measured, and drops those whose name is not in `known`. */
export function recordCosts(measured: Costs, known: ReadonlySet<string>, path: string): void {
  const entries = Object.entries({ ...readCosts(path), ...measured })
    .filter(([name, seconds]) => known.has(name) && seconds >= recordedSecondsMin)
    .map(([name, seconds]) => [name, Number(seconds.toFixed(seconds < 10 ? 1 : 0))] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  writeFileSync(path, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`)
}
