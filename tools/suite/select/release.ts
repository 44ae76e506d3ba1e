/** Plans the long tests of a release: the parts that have not passed for it, or that a later fix selects. */

import { secondsOf } from '../costs.ts'
import {
  longFormParts,
  longParts,
  platformParts,
  releaseSeeds,
  scenarios,
  searchedFileParts,
  swarmParts,
} from '../long-parts.ts'
import { filePart, filesOf, type Inputs, isIn, type Part } from '../part.ts'
import { type Passes, provenCommit } from '../record/passes.ts'
import { type Effect, type Effects, searchedRows } from '../since.ts'
import type { Slice } from '../slices.ts'
import { mutantShards, partOfShard, wholeShard } from './mutants.ts'

export interface Release {
  /** Such as 1.2.3. It chooses the samples, so that they stay the same after a fix, and differ in the next release. */
  readonly version: string
  /** The passes of the runs for this release. */
  readonly own: Passes
  /** Those and all earlier ones. */
  readonly all: Passes
  readonly since: Effects
}

/** A change to one of these after a pass can break any test. */
const foundations = ['package.json', 'package-lock.json', 'tsconfig.json', '.mocharc.json', 'tools/build.sh']
/** A sample has one in this many tests of its file. */
const sampleEvery = 4

function isDue({ own, since }: Release, part: Part, isSelected = (fix: Effect): boolean => fix.selects(part)): boolean {
  const fix = since(provenCommit(own, part.name))
  return fix === undefined || foundations.some((path) => fix.paths.has(path)) || isSelected(fix)
}

/** `whole`: the parts of one file. */
function sampleOf(inputs: Inputs, file: string, whole: readonly Part[], version: string): Part {
  const turn = (version.match(/\d+/g) ?? []).reduce((sum, number) => sum + Number(number), 0)
  const part = whole[turn % whole.length] as Part
  const sample = searchedRows[file]?.sample
  if (whole.length > 1 || sample === undefined) return part
  const [name, seconds] = [`${file}/sample`, Math.ceil(secondsOf(inputs.costs, part) / sampleEvery)]
  if (sample === 'any tests') {
    const shard = `TEST_SHARD=${(turn % sampleEvery) + 1}/${sampleEvery}`
    return { ...part, name, seconds, command: ['env', shard, ...part.command] }
  }
  const mochaArgs = ['--grep', sample.join('|'), ...inputs.mochaArgs]
  return { ...part, ...filePart({ ...inputs, mochaArgs }, name, part.group, [file]), seconds }
}

/** A file runs whole if it or its folders changed since it last passed, or if no pass is known. Otherwise a sample runs. */
function searchedParts(inputs: Inputs, release: Release): Part[] {
  const parts = searchedFileParts(inputs)
  return [...new Set(filesOf(parts))].flatMap((file) => {
    const whole = parts.filter(({ name }) => isIn(name, file))
    const changed = whole.filter((part) => release.since(provenCommit(release.all, part.name))?.selects(part) !== false)
    if (changed.length > 0) return changed
    const sample = sampleOf(inputs, file, whole, release.version)
    return [sample, ...whole].some((part) => !isDue(release, part)) ? [] : [sample]
  })
}

/** A pass of the changed mutants stands for its whole shard, because the others had passed and have not changed. */
function mutantParts({ all, since }: Release, shard: Slice): Part[] {
  const whole = wholeShard(shard)
  const changes = [whole.name, `${whole.name}/changed`].flatMap((name) => since(provenCommit(all, name)) ?? [])
  const [fewest] = changes.sort((a, b) => a.mutants.length - b.mutants.length)
  return fewest === undefined ? [whole] : partOfShard(shard, '/changed', fewest.mutants)
}

export function releaseParts(inputs: Inputs, release: Release): Part[] {
  const tests = [...longParts(inputs), ...platformParts(inputs), ...longFormParts(inputs)]
  const swarms = scenarios.flatMap((scenario) =>
    swarmParts(scenario, releaseSeeds[scenario]).filter((part) =>
      isDue(release, part, (fix) => fix.scenarios.has(scenario)),
    ),
  )
  return [
    ...tests.filter((part) => isDue(release, part)),
    ...searchedParts(inputs, release),
    ...mutantShards.flatMap((shard) => mutantParts(release, shard)),
    ...swarms,
  ]
}

/** The names that only a release gives to parts. */
export function releaseNames(): string[] {
  return [
    ...Object.keys(searchedRows).map((file) => `${file}/sample`),
    ...mutantShards.map((shard) => `${wholeShard(shard).name}/changed`),
  ]
}
