/** Divides the long tests into slices of about equal run time. CI runs one slice, chosen by the commit. */

import { type Costs, secondsOf } from './costs.ts'
import type { Part } from './parts.ts'

/** Number `index` of `count`, from 1. */
export interface Slice {
  readonly index: number
  readonly count: number
}

/** The run time that the rotating parts of a CI slice aim at. More long tests make more slices, not longer ones. */
const sliceSeconds = 180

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

/**
 * Any commit can break the installation, a real S3 client or the move from MinIO, and no faster test would notice.
 * The first shard of `install` is `npm pack`. The others build the same package again from git, so they rotate.
 */
function isInEverySlice({ name }: Part): boolean {
  return (
    /^long\/install\/install(-|\/1$)/.test(name) || name === 'long/s3/s3-clients' || name === 'long/migration/migrate'
  )
}

/** What a part adds to the run time of a slice: most parts share the machine with another one. */
function weightOf(costs: Costs, part: Part): number {
  return secondsOf(costs, part) / (part.group === 'alone' ? 1 : 2)
}

/** The parts of one slice. Each part, heaviest first, goes to the slice that is lightest so far. */
export function partsOfSlice(parts: readonly Part[], costs: Costs, { index, count }: Slice): Part[] {
  const weights = Array.from({ length: count }, () => 0)
  const chosen = parts.filter(isInEverySlice)
  const rotating = parts.filter((part) => !isInEverySlice(part))
  for (const part of rotating.sort((a, b) => weightOf(costs, b) - weightOf(costs, a))) {
    const least = Math.min(...weights)
    const lightest = weights.indexOf(least)
    weights[lightest] = least + weightOf(costs, part)
    if (lightest === index - 1) chosen.push(part)
  }
  return chosen
}

/** The slice that CI runs for a commit hash. */
export function sliceOfCommit(parts: readonly Part[], costs: Costs, commit: string): Slice {
  if (!/^[0-9a-f]{7,64}$/.test(commit)) throw new Error(`${JSON.stringify(commit)} is not a commit hash`)
  const total = parts.reduce((sum, part) => sum + (isInEverySlice(part) ? 0 : weightOf(costs, part)), 0)
  const count = Math.max(1, Math.ceil(total / sliceSeconds))
  // Seven digits, so that an abbreviated hash gives the same slice.
  return { index: (Number.parseInt(commit.slice(0, 7), 16) % count) + 1, count }
}
