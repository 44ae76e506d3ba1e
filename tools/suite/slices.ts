/** Divides a stage into slices of about equal run time, for several machines. */

import { type Costs, secondsOf } from './costs.ts'
import type { Part } from './part.ts'

/** Number `index` of `count`, from 1. */
export interface Slice {
  readonly index: number
  readonly count: number
}

/** Reads `K/N`; throws when it is not that. */
export function parseSlice(text: string): Slice {
  const [, index = 0, count = 0] = (/^(\d{1,3})\/(\d{1,3})$/.exec(text) ?? []).map(Number)
  if (index < 1 || index > count) throw new Error(`${JSON.stringify(text)} is not K/N with K from 1 to N`)
  return { index, count }
}

/** Every `count`-th item, for items of about equal cost. */
export function shardOf<T>(items: readonly T[], { index, count }: Slice): T[] {
  return items.filter((_, i) => i % count === index - 1)
}

/** What a part adds to the run time of a slice: most parts share the machine with another one. */
function weightOf(costs: Costs, part: Part): number {
  return secondsOf(costs, part) / (part.group === 'alone' ? 1 : 2)
}

/** The parts of one slice. Each part, heaviest first, goes to the slice that is lightest so far. */
export function partsOfSlice(parts: readonly Part[], costs: Costs, { index, count }: Slice): Part[] {
  const weights = Array.from({ length: count }, () => 0)
  const chosen: Part[] = []
  for (const part of parts.toSorted((a, b) => weightOf(costs, b) - weightOf(costs, a))) {
    const least = Math.min(...weights)
    const lightest = weights.indexOf(least)
    weights[lightest] = least + weightOf(costs, part)
    if (lightest === index - 1) chosen.push(part)
  }
  return chosen
}
