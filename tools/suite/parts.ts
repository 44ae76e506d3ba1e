/** The parts of the test suite, and which of them each npm script runs. docs/TESTING.md describes the stages. */

import { readdirSync } from 'node:fs'
import { basename } from 'node:path'
import { type Costs, secondsOf } from './costs.ts'
import { shardOf } from './slices.ts'
import { compilerFlags, v8Flags } from './v8-flags.ts'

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
}

/** What the parts are made from. */
export interface Inputs {
  /** Test files, named by their path below test/ without `.test.ts`. */
  readonly files: readonly string[]
  readonly costs: Costs
  /** Further arguments of every mocha process. */
  readonly mochaArgs: readonly string[]
}

/** A unit test file that is recorded with this many seconds is left out of `npm run check`, like a `*.slow.test.ts`. */
const slowSeconds = 1
/** The same for `npm test`. */
const restSeconds = 3
/** Each top folder of unit tests is a part, and so is each of these. */
const largeFolders = ['meta/control', 'storage/engine']
/** Folders that run mostly the same code share a part. Each would take seconds to load and optimize it again. */
const joinedFolders = [
  ['meta', 'replication'],
  ['sdk', 'cli', 'gateway', 'console'],
]
/** Shorter files of real tests share `shortParts` processes, because each process loads and optimizes the client again. */
const shortSeconds = 25
const shortParts = 5
/** The users of test/support/shared-cluster.ts. */
const onSharedCluster = ['foreign/foreign', 'foreign/grpcurl', 'real/metrics', 'real/store']
/** The other tests on real processes that `npm test` runs. */
const essentialReal = ['real/server', 'real/server-single', 'real/failures', 'real/disk-kill', 'real/corruption']
const seedsPerPart = 100
/** The seeds of `npm run test:full`. */
const sampleSeeds = 40
/** The seeds of `npm run test:full` for each scenario. `npm test` runs the first. */
const scenarioSeeds = {
  sites: 6,
  partitions: 2,
  growth: 4,
  members: 2,
  migration: 4,
  space: 3,
  recovery: 6,
  alerts: 6,
  roll: 2,
  archive: 2,
} as const
const mutantShards = 8
/** As one part, each of these long tests would take longer than a whole slice. */
const shardCounts: Readonly<Record<string, number>> = {
  'disk-crash': 8,
  'disk-kill': 3,
  drills: 3,
  history: 2,
  install: 3,
  large: 2,
}

/** Long tests that load the whole machine, or that look at its temporary directory. */
const alone = [
  'backup',
  'compose',
  'compose-secure',
  'disk-full',
  'disk-kill',
  'drain',
  'drills',
  'endpoint-cuts',
  'history',
  'kubernetes-kubelet',
  'large',
  'server-container',
  'soak',
  'starved-servers',
  'upgrade',
]
/** Long tests that only compute. */
const simulated = ['disk-crash', 'disk-crash-points', 'disk-random-crashes', 'disk-rebuilds', 'large-coded-object']

/** The mutants of `npm run test:full`: each kind of finder, on Raft, the metadata, the disk engine and repair. */
export const sampleMutants: readonly string[] = [
  'a vote is told before it is on the disk',
  'if-match is not looked at',
  'engine: chunks are acknowledged before the log is synced',
  'repair: the storm brake holds last copies',
]

/** The test files below `root`/test. */
export function findTestFiles(root: string): string[] {
  return readdirSync(`${root}/test`, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .map((path) => path.slice(0, -'.test.ts'.length))
    .sort()
}

/** A test of real processes may measure its own memory, and a long one its speed. */
const flagsByGroup: Partial<Record<Group, readonly string[]>> = {
  unit: v8Flags,
  background: v8Flags,
  real: compilerFlags,
}

function node(group: Group, ...args: readonly string[]): Part['command'] {
  return [process.execPath, ...(flagsByGroup[group] ?? []), ...args]
}

function mocha(inputs: Inputs, group: Group, files: readonly string[], ...flags: readonly string[]): Part['command'] {
  // bin/mocha.js would start this file as a second process with source maps: see source-positions.ts.
  const paths = files.map((file) => `dist/test/${file}.test.js`)
  return node(group, 'node_modules/mocha/lib/cli/cli.js', ...flags, ...inputs.mochaArgs, ...paths)
}

function filePart(inputs: Inputs, name: string, group: Group, files: readonly string[] = [name]): Part {
  // With --exit, a failed test that leaves a cluster running does not keep the process alive.
  // A background part can wait long for a core, so only the limit of run-part.ts ends it.
  const timeout = group === 'background' ? '0' : '900000'
  return { name, group, command: mocha(inputs, group, files, '--exit', '--timeout', timeout) }
}

function filesIn({ files }: Inputs, ...folders: readonly string[]): string[] {
  return files.filter((file) => folders.some((folder) => file.startsWith(`${folder}/`)))
}

function staticParts(): Part[] {
  const scripts = ['dead', 'lint', 'format:check', 'tidy']
  return scripts.map((name) => ({ name, group: 'static', command: ['npm', 'run', '-s', name] }))
}

function without(inputs: Inputs, files: readonly string[]): Inputs {
  return { ...inputs, files: inputs.files.filter((file) => !files.includes(file)) }
}

function unitFiles(inputs: Inputs): readonly string[] {
  return without(inputs, filesIn(inputs, 'real', 'foreign', 'long', 'sim')).files
}

/** A file without a recorded time counts as fast. */
function unitFilesUnder(inputs: Inputs, seconds: number): string[] {
  return unitFiles(inputs).filter((file) => !file.endsWith('.slow') && (inputs.costs[file] ?? 0) < seconds)
}

/**
 * The unit tests of a folder share a process, which loads and optimizes their code once. A process for more folders would
 * have a larger heap, and V8 marks all of it after every 64 MiB of buffers.
 */
function unitParts(inputs: Inputs, prefix: string, files: readonly string[] = unitFiles(inputs)): Part[] {
  const partOf = (file: string): string => {
    const folder = largeFolders.find((large) => file.startsWith(`${large}/`)) ?? file.replace(/\/.*/, '')
    const folders = joinedFolders.find((joined) => joined.includes(folder)) ?? [folder]
    return folders.map((one) => `${prefix}/${one}`).join('+')
  }
  return [...new Set(files.map(partOf))].map((name) => {
    const own = files.filter((file) => partOf(file) === name)
    return { name, group: 'unit', command: mocha(inputs, 'unit', own, '--exit', '--reporter', 'dot') }
  })
}

/** No seed selects a scenario by itself. */
function swarmFlags(from: number, seeds: number, scenario?: string): string[] {
  // The limit is in real time, and a background process can wait long for a core.
  const flags = ['--from', String(from), '--swarm', String(seeds), '--workers', '1', '--limit', '600']
  return scenario === undefined ? flags : [...flags, '--level', 'cluster', `--${scenario}`]
}

/** The simulator's seeds from 1 to `count`. */
function swarmParts(count: number, scenario?: 'erasure' | keyof typeof scenarioSeeds): Part[] {
  return Array.from({ length: Math.ceil(count / seedsPerPart) }, (_, i) => {
    const from = i * seedsPerPart + 1
    const seeds = Math.min(seedsPerPart, count - from + 1)
    const name = `swarm/${scenario === undefined ? '' : `${scenario}-`}${from}-${from + seeds - 1}`
    return {
      name,
      group: 'background',
      command: node('background', 'dist/tools/sim.js', ...swarmFlags(from, seeds, scenario)),
    }
  })
}

/** Short simulations share processes, because loading and compiling a cluster's code costs as much as several seeds. */
function samplePart(name: string, from: number, to: number = sampleSeeds): Part {
  const flags = (count: number, scenario?: string): string[] =>
    swarmFlags(from, Math.min(count, to) - from + 1, scenario)
  const scenarios = Object.entries(scenarioSeeds).flatMap(([scenario, count]) => ['--then', ...flags(count, scenario)])
  const command = node('background', 'dist/tools/sim.js', ...flags(sampleSeeds), ...scenarios)
  return { name: `swarm/${name}`, group: 'background', command }
}

function simParts(inputs: Inputs): Part[] {
  // The simulator's command line gives each seed a limit in real time.
  const timed = 'sim/command-line'
  const files = filesIn(inputs, 'sim').filter((file) => file !== timed)
  return [filePart(inputs, timed, 'real'), filePart(inputs, 'sim/all', 'background', files)]
}

function realParts(inputs: Inputs): Part[] {
  const seconds = (name: string): number => secondsOf(inputs.costs, { name })
  const others = filesIn(inputs, 'real', 'foreign')
    .filter((file) => !onSharedCluster.includes(file))
    .sort((a, b) => seconds(b) - seconds(a))
  const short = others.filter((file) => seconds(file) < shortSeconds)
  const batches = [
    ['real/shared-cluster', onSharedCluster.filter((file) => inputs.files.includes(file))] as const,
    ...Array.from(
      { length: shortParts },
      (_, i) => [`real/short/${i + 1}`, shardOf(short, { index: i + 1, count: shortParts })] as const,
    ),
  ]
  return [
    ...others.filter((file) => !short.includes(file)).map((file) => filePart(inputs, file, 'real')),
    ...batches.filter(([, files]) => files.length > 0).map(([name, files]) => filePart(inputs, name, 'real', files)),
  ]
}

function mutantPart(name: string, group: Group, flags: readonly string[]): Part {
  return { name: `mutants/${name}`, group, command: node(group, 'dist/tools/mutants.js', '--workers', '1', ...flags) }
}

/** Divides the tests of a file: see test/support/shard.ts. */
function shardsOf({ name, group, command }: Part, count: number): Part[] {
  return Array.from({ length: count }, (_, i) => ({
    name: `${name}/${i + 1}`,
    group,
    command: ['env', `TEST_SHARD=${i + 1}/${count}`, ...command],
  }))
}

function longFileParts(inputs: Inputs): Part[] {
  return filesIn(inputs, 'long').flatMap((file) => {
    const name = basename(file)
    const group = simulated.includes(name) ? 'background' : alone.includes(name) ? 'alone' : 'pairs'
    const part = filePart(inputs, file, group)
    const shards = shardCounts[name]
    return shards === undefined ? [part] : shardsOf(part, shards)
  })
}

/** The test files that these parts run. */
function filesOf(parts: readonly Part[]): string[] {
  return parts.flatMap(({ command }) => command.flatMap((arg) => /^dist\/test\/(.*)\.test\.js$/.exec(arg)?.[1] ?? []))
}

function fastParts(inputs: Inputs): Part[] {
  return unitParts(inputs, 'fast', unitFilesUnder(inputs, slowSeconds))
}

function testParts(inputs: Inputs): Part[] {
  return [
    ...staticParts(),
    ...unitParts(inputs, 'unit', unitFilesUnder(inputs, restSeconds)),
    samplePart('first', 1, 1),
    filePart(inputs, 'real/shared-cluster', 'real', onSharedCluster),
    ...essentialReal.map((file) => filePart(inputs, file, 'real')),
  ]
}

/** What `npm run test:full` adds to `npm test`. It is defined by subtraction, so that no file can be forgotten. */
function restParts(inputs: Inputs): Part[] {
  const rest = without(inputs, filesOf(testParts(inputs)))
  const sample = sampleMutants.flatMap((name) => ['--only', name])
  return [
    ...unitParts(rest, 'rest'),
    ...simParts(rest),
    samplePart('sample', 2),
    mutantPart('sample', 'real', ['--tested', ...sample]),
    ...realParts(rest),
  ]
}

/** What `npm test` says about the tests that it does not run. */
export function leftOutLines(inputs: Inputs): string[] {
  const rest = { ...inputs, files: filesOf(restParts(inputs)) }
  const counts = [
    `${unitFiles(rest).length} files of slow unit tests`,
    `${filesIn(rest, 'real', 'foreign').length} on real processes`,
    `${filesIn(rest, 'sim').length} of the simulator`,
  ]
  return [
    `left out: ${counts.join(', ')}, further seeds and the mutants`,
    `"npm run test:full" adds them, and "npm run test:long" runs the ${filesIn(inputs, 'long').length} files of test/long`,
  ]
}

function longParts(inputs: Inputs): Part[] {
  // Mutants stay out of the background: a test that timed out for lack of a core would count as a find.
  const shards = Array.from({ length: mutantShards }, (_, i) =>
    mutantPart(String(i + 1), 'pairs', ['--shard', `${i + 1}/${mutantShards}`]),
  )
  return [
    ...longFileParts(inputs),
    ...shards,
    ...swarmParts(1000),
    ...swarmParts(60, 'erasure'),
    ...swarmParts(1000, 'sites'),
    ...swarmParts(25, 'partitions'),
    ...swarmParts(25, 'growth'),
    ...swarmParts(25, 'members'),
    ...swarmParts(50, 'migration'),
    ...swarmParts(14, 'space'),
    ...swarmParts(500, 'recovery'),
    ...swarmParts(100, 'alerts'),
    ...swarmParts(50, 'roll'),
    ...swarmParts(50, 'archive'),
  ]
}

export const stages = {
  check: (inputs: Inputs): Part[] => [...staticParts(), ...fastParts(inputs)],
  unit: fastParts,
  'unit:slow': (inputs: Inputs): Part[] => unitParts(without(inputs, filesOf(fastParts(inputs))), 'slow'),
  sim: (inputs: Inputs): Part[] => [...simParts(inputs), samplePart('sample', 1), ...swarmParts(500)],
  real: realParts,
  test: testParts,
  rest: restParts,
  full: (inputs: Inputs): Part[] => [...testParts(inputs), ...restParts(inputs)],
  long: longParts,
  'long:pairs': (inputs: Inputs): Part[] => longFileParts(inputs).filter(({ group }) => group !== 'alone'),
  'long:alone': (inputs: Inputs): Part[] => longFileParts(inputs).filter(({ group }) => group === 'alone'),
} as const
