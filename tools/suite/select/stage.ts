/** Turns a stage and its options into parts, and into the rules of their schedule. */

import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Inputs, Part } from '../part.ts'
import { leftOutLines, stages } from '../parts.ts'
import { cachedChanges, changedPaths } from '../record/git.ts'
import { committedPassesPath, type Passes, readPasses, withMeasured } from '../record/passes.ts'
import { searchParts } from '../search.ts'
import { effectOf, effectsOf } from '../since.ts'
import { byOldestPass, partsForChange } from './change.ts'
import { releaseParts } from './release.ts'

export const searchMinutes = 30
export const stageNames: readonly string[] = [...Object.keys(stages), 'search', 'release']

/** The share of two cores that more than the usual number of parts may use together. A flaky gate stops all work. */
const shares = { gate: 0.5, long: 0.75 }

export interface Options {
  readonly since: string | undefined
  readonly minutes: number | undefined
  readonly seed: number | undefined
  /** The file of passes that this run appends to. */
  readonly passesPath: string
}

export interface Selection {
  readonly parts: readonly Part[]
  /** Printed before the totals. */
  readonly notes: readonly string[]
  /** The passes whose times the schedule uses. */
  readonly passes: Passes
  readonly share: number
  readonly budgetSeconds?: number
  readonly isByPriority?: boolean
}

function isLong(stage: string): boolean {
  return /^(long|platform$|release$)/.test(stage)
}

function selectLong(inputs: Inputs, stage: string, { since, minutes, passesPath }: Options, seed: number): Selection {
  const passes = readPasses(committedPassesPath, passesPath)
  const timed = { ...inputs, costs: withMeasured(inputs.costs, passes) }
  const common = {
    notes: [],
    passes,
    share: shares.long,
    ...(minutes !== undefined && { budgetSeconds: minutes * 60 }),
  }
  if (stage === 'release') {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
    const release = { version, own: readPasses(passesPath), all: passes, since: effectsOf(cachedChanges()) }
    return { ...common, parts: releaseParts(timed, release) }
  }
  const isByPriority = minutes !== undefined
  if (since === undefined) {
    const parts = stages[stage as keyof typeof stages](inputs)
    return { ...common, isByPriority, parts: isByPriority ? byOldestPass(timed, parts, passes) : parts }
  }
  const parts = partsForChange(timed, effectOf(changedPaths(since)), passes, effectsOf(cachedChanges()), seed)
  return { ...common, isByPriority, parts, notes: [`for the same seeds, add --seed ${seed}`] }
}

/** Throws when the options do not suit the stage. */
export function select(inputs: Inputs, stage: string, options: Options): Selection {
  if (!stageNames.includes(stage)) throw new Error(`${JSON.stringify(stage)} is not a stage`)
  if (options.since !== undefined && stage !== 'long') throw new Error('--since needs the stage long')
  if (options.seed !== undefined && stage !== 'search' && options.since === undefined)
    throw new Error('--seed needs --since or the stage search')
  const seed = options.seed ?? randomInt(1, 2 ** 31)
  if (isLong(stage)) return selectLong(inputs, stage, options, seed)
  // Local passes must not make one checkout behave unlike another.
  const passes = readPasses(committedPassesPath)
  if (stage === 'search') {
    const minutes = options.minutes ?? searchMinutes
    const parts = searchParts({ ...inputs, costs: withMeasured(inputs.costs, passes) }, minutes, seed)
    const notes = [`this search: npm run test:search -- --minutes ${minutes} --seed ${seed}`]
    return { parts, notes, passes, share: shares.long }
  }
  if (options.minutes !== undefined)
    throw new Error('--minutes needs a long stage, or the stage platform, release or search')
  const notes = stage === 'test' ? leftOutLines(inputs) : []
  return { parts: stages[stage as keyof typeof stages](inputs), notes, passes, share: shares.gate }
}
