/** A part of the test suite, and the command lines of its kinds. */

import type { Costs } from './costs.ts'
import { compilerFlags, languageFlags, v8Flags } from './v8-flags.ts'

/**
 * What a part may run beside. The groups run in this order, except for `background`, which runs all the time at low
 * priority. Only parts that do not depend on real time belong there: they use the cores while clusters wait.
 */
export type Group = 'static' | 'unit' | 'real' | 'pairs' | 'alone' | 'background'

/** One process with one result. */
export interface Part {
  readonly name: string
  readonly group: Group
  readonly command: readonly [program: string, ...args: string[]]
  /** It runs before all other parts, with no background part beside it. */
  readonly needsIdleHost?: boolean
  /** It reports no tests, and counts as one. */
  readonly isCheck?: boolean
  /** A skipped test fails it. */
  readonly isRequired?: boolean
  /** It ends each step that hangs, so the runner sets no limit for the whole. */
  readonly hasOwnTimeout?: boolean
  /** The expected time of a part whose content differs from run to run. */
  readonly seconds?: number
  /** Printed after a failure. */
  readonly advice?: string
}

/** What the parts are made from. */
export interface Inputs {
  /** Test files, named by their path below test/ without `.test.ts`. */
  readonly files: readonly string[]
  readonly costs: Costs
  /** Further arguments of every mocha process. */
  readonly mochaArgs: readonly string[]
}

/** A test of real processes may measure its own memory, and a long one its speed. */
const flagsByGroup: Partial<Record<Group, readonly string[]>> = {
  unit: v8Flags,
  background: v8Flags,
  real: compilerFlags,
}

function node(group: Group, ...args: readonly string[]): Part['command'] {
  return [process.execPath, ...languageFlags, ...(flagsByGroup[group] ?? []), ...args]
}

export function mocha(
  inputs: Inputs,
  group: Group,
  files: readonly string[],
  ...flags: readonly string[]
): Part['command'] {
  // bin/mocha.js would start this file as a second process with source maps: see source-positions.ts.
  const paths = files.map((file) => `dist/test/${file}.test.js`)
  return node(group, 'node_modules/mocha/lib/cli/cli.js', ...flags, ...inputs.mochaArgs, ...paths)
}

export function filePart(inputs: Inputs, name: string, group: Group, files: readonly string[] = [name]): Part {
  // With --exit, a failed test that leaves a cluster running does not keep the process alive.
  // A background part can wait long for a core, so only the limit of run-part.ts ends it.
  const timeout = group === 'background' ? '0' : '900000'
  return { name, group, command: mocha(inputs, group, files, '--exit', '--timeout', timeout) }
}

export function scriptPart(script: string, group: Group): Part {
  return { name: script, group, command: ['npm', 'run', '-s', script], isCheck: true }
}

export function mutantPart(name: string, group: Group, flags: readonly string[]): Part {
  return { name: `mutants/${name}`, group, command: node(group, 'dist/tools/mutants.js', '--workers', '1', ...flags) }
}

/** `plain` is the Raft simulator for every seed, and the cluster simulator for every eighth. */
export type Scenario =
  | 'plain'
  | 'erasure'
  | 'sites'
  | 'partitions'
  | 'growth'
  | 'members'
  | 'migration'
  | 'space'
  | 'recovery'
  | 'alerts'
  | 'roll'
  | 'archive'
  | 'undo'
  | 'claims'
  | 'pair'

export interface Swarm {
  readonly scenario: Scenario
  readonly from: number
  readonly seeds: number
  /** No seed starts after this time. */
  readonly budgetSeconds?: number
}

/** Several swarms share a process, because loading and compiling a cluster's code costs as much as several seeds. */
export function swarmPart(name: string, group: Group, swarms: readonly Swarm[]): Part {
  // The limit of a seed is in real time, and a background process can wait long for a core.
  const limit = group === 'background' ? '2400' : '600'
  const flags = swarms.flatMap(({ scenario, from, seeds, budgetSeconds }) => [
    ...`--then --from ${from} --swarm ${seeds} --workers 1 --limit ${limit}`.split(' '),
    ...(budgetSeconds === undefined ? [] : ['--budget', String(budgetSeconds)]),
    ...(scenario === 'plain' ? [] : ['--level', 'cluster', `--${scenario}`]),
  ])
  const command = node('background', 'dist/tools/sim.js', ...flags.slice(1))
  return { name: `swarm/${name}`, group, command, hasOwnTimeout: true }
}

/** Whether `name` is `place` or lies in that folder. */
export function isIn(name: string, place: string): boolean {
  return name === place || name.startsWith(`${place}/`)
}

export function filesIn({ files }: Inputs, ...places: readonly string[]): string[] {
  return files.filter((file) => places.some((place) => isIn(file, place)))
}

/** The test files that these parts run. */
export function filesOf(parts: readonly Part[]): string[] {
  return parts.flatMap(({ command }) => command.flatMap((arg) => /^dist\/test\/(.*)\.test\.js$/.exec(arg)?.[1] ?? []))
}
