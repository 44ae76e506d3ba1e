/** Divides the mutants into parts, and finds those that a change concerns. */

import { existsSync, readFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { mutants } from '../../mutants/list.ts'
import type { Mutant } from '../../mutants/mutant.ts'
import { isIn, mutantPart, type Part } from '../part.ts'
import type { Slice } from '../slices.ts'

export const mutantShards: readonly Slice[] = Array.from({ length: 8 }, (_, i) => ({ index: i + 1, count: 8 }))
/** An estimate for a busy machine. */
const secondsPerMutant = 6

/** By the name, so that a new mutant moves no other one into a shard that has already passed. */
export function isInShard({ name }: Mutant, { index, count }: Slice): boolean {
  return crc32(name) % count === index - 1
}

/** Mutants stay out of the background: a test that timed out for lack of a core would count as a find. */
export function wholeShard({ index, count }: Slice): Part {
  return mutantPart(String(index), 'pairs', ['--shard', `${index}/${count}`])
}

function filesOf({ file, finder, also }: Mutant): string[] {
  const own = [`src/${file}`, ...(finder.by === 'test' ? [finder.file] : [])].map((path) => path.replace(/js$/, 'ts'))
  const scenario = finder.by === 'raft' && finder.scenario !== undefined ? [finder.scenario] : []
  return [...own, ...scenario, ...(also === undefined ? [] : filesOf(also))]
}

/** The mutants whose source, test or definition is among the paths. */
export function changedMutants(paths: ReadonlySet<string>): Mutant[] {
  const lists = [...paths].filter((path) => isIn(path, 'tools/mutants') && existsSync(path))
  const definitions = lists.map((path) => readFileSync(path, 'utf8')).join('\n')
  // A list can add a common prefix to its names.
  const isDefined = ({ name }: Mutant): boolean => definitions.includes(name.replace(/^[^:]*: /, ''))
  return mutants.filter((one) => isDefined(one) || filesOf(one).some((path) => paths.has(path)))
}

/** A part for those of `chosen` that are in the shard, if there are any. */
export function partOfShard(shard: Slice, suffix: string, chosen: readonly Mutant[]): Part[] {
  const names = chosen.filter((one) => isInShard(one, shard)).map(({ name }) => name)
  if (names.length === 0) return []
  const flags = names.flatMap((name) => ['--only', name])
  return [{ ...mutantPart(`${shard.index}${suffix}`, 'pairs', flags), seconds: 5 + names.length * secondsPerMutant }]
}
