/** Plans `test:long --since`: what a change selects, with the most important parts first. */

import { Prng } from '../../../src/base/prng.ts'
import { secondsOf } from '../costs.ts'
import { allLongParts, releaseSeeds, swarmParts } from '../long-parts.ts'
import { filesOf, type Inputs, type Part, type Scenario } from '../part.ts'
import { type Passes, provenCommit } from '../record/passes.ts'
import { newSwarm } from '../search.ts'
import type { Effect, Effects } from '../since.ts'
import { mutantShards, partOfShard } from './mutants.ts'

/** A change gets this share of the seeds of a release. */
const seedShare = 0.1
/** An estimate of the time to load and optimize a cluster's code. */
const warmUpSeconds = 15

function newSeeds({ costs }: Inputs, scenario: Scenario, random: Prng): Part {
  const releaseSeconds = swarmParts(scenario, releaseSeeds[scenario]).map((part) => secondsOf(costs, part))
  const seeds = Math.ceil(releaseSeeds[scenario] * seedShare)
  const seconds = (releaseSeconds.reduce((sum, one) => sum + one, 0) * seeds) / releaseSeeds[scenario]
  return { ...newSwarm(random, 'background', { scenario, seeds }), seconds: warmUpSeconds + Math.ceil(seconds) }
}

/**
 * The order is: changed test files, new seeds of the affected scenarios, the tests whose helpers changed, and then the
 * others by the age of their pass. A part whose pass no later change concerns comes last, so a second run continues the first.
 */
export function partsForChange(inputs: Inputs, change: Effect, passes: Passes, since: Effects, seed: number): Part[] {
  const random = new Prng(seed)
  const swarms = [...change.scenarios].map((scenario) => newSeeds(inputs, scenario, random))
  const mutants = mutantShards.flatMap((shard) => partOfShard(shard, '@changed', change.mutants))
  const tests = allLongParts(inputs).filter((part) => change.selects(part))
  const rankOf = (part: Part): number => {
    if (swarms.includes(part)) return 1
    if (mutants.includes(part)) return 3
    if (since(provenCommit(passes, part.name))?.selects(part) === false) return 4
    if (filesOf([part]).some((file) => change.paths.has(`test/${file}.test.ts`))) return 0
    return change.changesTest(part) ? 2 : 3
  }
  const parts = byOldestPass(inputs, [...tests, ...swarms, ...mutants], passes)
  return parts.sort((a, b) => rankOf(a) - rankOf(b))
}

/** Of the parts without a pass, the short ones come first. Those that run alone stay together, because each stops the others. */
export function byOldestPass({ costs }: Inputs, parts: readonly Part[], passes: Passes): Part[] {
  const dateOf = ({ name }: Part): string => passes.get(name)?.date ?? ''
  const isAlone = ({ group }: Part): number => Number(group === 'alone')
  return parts.toSorted(
    (a, b) =>
      dateOf(a).localeCompare(dateOf(b)) || isAlone(a) - isAlone(b) || secondsOf(costs, a) - secondsOf(costs, b),
  )
}
