/** Lets a cluster with undo and its control take turns, because the speed of a shared host drifts. */

import type { Store } from '../../src/main/index.ts'
import type { Figures } from '../large-cluster/events.ts'
import { rounded, say } from '../lib/figures.ts'

export const sides = ['control', 'undo'] as const
export type Side = (typeof sides)[number]
/** For each figure and side, the value of each round. */
export type Results = Record<string, Record<Side, number[]>>

export async function takeTurns(
  rounds: number,
  steps: Readonly<Record<string, (side: Side, round: number) => Promise<Figures>>>,
): Promise<Results> {
  const results: Results = {}
  for (let round = 0; round < rounds; round++) {
    for (const [step, run] of Object.entries(steps)) {
      for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
        const figures = Object.entries(await run(side, round))
        for (const [name, value] of figures)
          (results[`${step}: ${name}`] ??= { control: [], undo: [] })[side].push(rounded(value, 3))
        say(`${step}, ${side}: ${figures.map(([name, value]) => `${name} ${rounded(value, 2)}`).join('; ')}`)
      }
    }
  }
  return results
}

/** A cluster that has given up kept objects would measure too well. */
export async function checkKept({ admin }: Store, expected: number): Promise<void> {
  const kept = (await admin.undo.get()).buckets.reduce((sum, { objects }) => sum + objects, 0)
  if (kept !== expected) throw new Error(`undo keeps ${kept} objects instead of ${expected}`)
}
