/** Plans a search for failures with new seeds. The same seed and recorded times give the same plan. */

import { Prng } from '../../src/base/prng.ts'
import { secondsOf } from './costs.ts'
import { scenarios, searchedParts } from './long-parts.ts'
import { type Inputs, type Group, type Part, type Swarm, swarmPart } from './part.ts'

/** The variables from which tests read a seed. */
const seedVariables = ['HOLDFAST_SEED', 'DISK_SEED', 'HISTORY_SEED', 'ROT_SEED']
/** Above every fixed seed. */
const firstSeed = 1_000_000
const seedsMax = 1_000_000_000
/** More swarms instead of longer ones, because run-part.ts limits the time of a part. */
const swarmSecondsMax = 600

const swarmAdvice =
  'To pin it, run the command after "repeat with" with --shrink. Add the result to test/sim/seeds.json, to the ' +
  'files of test/sim/raft/seeds, or to the test of its scenario in test/sim.'

function withSeed(part: Part, seed: number): Part {
  const variables = seedVariables.map((name) => `${name}=${seed}`)
  const repeat = `${variables.join(' ')} npm run test:long -- ${part.name}`
  return {
    name: `${part.name}@${seed}`,
    // A part in the background would get too little of the time that the plan gives it.
    group: part.group === 'background' ? 'pairs' : part.group,
    command: ['env', ...variables, ...part.command],
    advice: `Repeat with: ${repeat}\nTo pin it, add the seed or the case to a test that the gate runs.`,
  }
}

/** A swarm that begins at a random seed. */
export function newSwarm(random: Prng, group: Group, swarm: Omit<Swarm, 'from'>): Part {
  const from = firstSeed + random.below(seedsMax)
  return { ...swarmPart(`${swarm.scenario}@${from}`, group, [{ ...swarm, from }]), advice: swarmAdvice }
}

/** One core simulates, with equal time for each scenario. */
function swarms(random: Prng, seconds: number): Part[] {
  const rounds = Math.ceil(seconds / scenarios.length / swarmSecondsMax)
  const budgetSeconds = Math.max(1, Math.floor(seconds / scenarios.length / rounds))
  return Array.from({ length: rounds }, () => scenarios)
    .flat()
    .map((scenario) => newSwarm(random, 'pairs', { scenario, seeds: firstSeed, budgetSeconds }))
}

/** The other core runs test files and mutants in random order, as long as their recorded times fit. */
function drawnParts(inputs: Inputs, random: Prng, seconds: number): Part[] {
  const weightOf = (part: Part): number => secondsOf(inputs.costs, part) * (part.group === 'alone' ? 2 : 1)
  const drawn: Part[] = []
  let secondsLeft = seconds
  let unused: Part[] = []
  for (;;) {
    if (unused.length === 0) unused = searchedParts(inputs)
    const fitting = unused.filter((part) => weightOf(part) <= secondsLeft)
    if (fitting.length === 0) return drawn
    const part = fitting[random.below(fitting.length)] as Part
    unused = unused.filter((other) => other !== part)
    secondsLeft -= weightOf(part)
    drawn.push(withSeed(part, firstSeed + random.below(seedsMax)))
  }
}

export function searchParts(inputs: Inputs, minutes: number, seed: number): Part[] {
  const random = new Prng(seed)
  return [...swarms(random, minutes * 60), ...drawnParts(inputs, random, minutes * 60)]
}
