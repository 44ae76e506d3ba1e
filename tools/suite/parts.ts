/** The gate, and the parts that each npm script runs. docs/TESTING.md describes the stages. */

import { readdirSync } from 'node:fs'
import { secondsOf } from './costs.ts'
import { allLongParts, longParts, olderReleases, platformParts, scenarios, swarmParts } from './long-parts.ts'
import {
  filePart,
  filesIn,
  filesOf,
  type Inputs,
  mocha,
  mutantPart,
  type Part,
  type Scenario,
  scriptPart,
  swarmPart,
} from './part.ts'
import { shardOf } from './slices.ts'

/** For each guarantee of docs/GUARANTEES.md, its tests on real processes. The gate fails if one of them is skipped. */
export const guarantees: Readonly<Record<string, readonly string[]>> = {
  Durability: ['real/write-concerns', 'real/disk-kill'],
  Integrity: ['real/corruption'],
  Consistency: ['real/history', 'real/server-history'],
  'Machine failure': ['long/address/three-servers'],
  'Two servers': ['real/server-witness'],
  'Metadata loss': ['long/backups/lose-metadata'],
  'Old or damaged metadata': ['real/server-rollback', 'real/server-meta-damage'],
  'Wrong delete': ['long/drills/wrong-delete'],
  'Loss of all machines': ['long/drills/lose-everything'],
  'Site failure': ['long/drills/lose-site'],
  Clocks: ['long/metadata/wrong-clock'],
  Volumes: ['long/drills/kill-volume-gateway'],
  'Full data disks': ['long/space/space'],
  Access: ['real/permissions'],
  Upgrades: ['long/upgrades/roll'],
}

/** Any commit can break an old cluster, the installation or the move from MinIO, and no faster test would notice. */
const alsoRequired = [
  'long/ageing/ageing',
  'long/install/install',
  'long/install/install-server',
  'long/migration/migrate',
]
/** It skips the clients that .ci/install does not provide. */
const s3Clients = 'long/s3/s3-clients'

/** Of these long files, the gate runs only the tests whose title contains one of the texts. */
export const mainCases: Readonly<Record<string, readonly string[]>> = {
  'long/address/three-servers': ['takes the address once that is repaired', 'silent-machine'],
  'long/drills/lose-site': ['fails over and back'],
  'long/drills/wrong-delete': ['asks first, and then passes'],
  'long/install/install': ['npm pack of this build'],
  'long/install/install-server': ['makes a cluster under systemd', 'serves S3 on every machine'],
  'long/migration/migrate': ['keeps versions, markers'],
  'long/space/space': ['are refused only when', 'after half were deleted', 'are intact afterwards'],
  'long/upgrades/roll': ['starts a good release', 'a release that crashes'],
}

/** A unit test file that is recorded with this many seconds is left out of `npm run check`, like a `*.slow.test.ts`. */
const slowSeconds = 1
/** The same for `npm test`. */
const restSeconds = 2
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
/** The tests on real processes that `npm test` runs. */
const essentialReal = ['real/server', 'real/server-single', 'real/failures', 'real/disk-kill', 'real/corruption']
/** The seeds of `npm test`, for the scenarios that take about a second each. The gate adds one seed of the others. */
const firstSeeds: Partial<Record<Scenario, number>> = { plain: 8, recovery: 1, sites: 1 }
/** The seeds of `npm run test:sim` for each scenario but the plain one. */
const sampleSeeds = 3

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

function staticParts(): Part[] {
  return ['dead', 'lint', 'format:check', 'tidy'].map((script) => scriptPart(script, 'static'))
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
    const command = mocha(inputs, 'unit', own, '--exit', '--reporter', 'dot')
    return { name, group: 'unit', command: ['env', 'TEST_FORM=short', ...command] }
  })
}

/** The first `seeds` seeds of each scenario. */
function scenarioPart(name: string, chosen: readonly Scenario[], seeds: number): Part {
  return swarmPart(
    name,
    'background',
    chosen.map((scenario) => ({ scenario, from: 1, seeds })),
  )
}

/** Several parts, so that both cores have work when the other groups have ended. */
function simParts(inputs: Inputs): Part[] {
  // The simulator's command line gives each seed a limit in real time.
  const [timed, cluster] = ['sim/command-line', 'sim/cluster']
  const stores = filesIn(inputs, 'sim/raft', 'sim/disk')
  const others = filesIn(without(inputs, [timed, cluster, ...stores]), 'sim')
  return [
    filePart(inputs, timed, 'real'),
    filePart(inputs, cluster, 'background'),
    filePart(inputs, 'sim/stores', 'background', stores),
    filePart(inputs, 'sim/others', 'background', others),
  ]
}

function realParts(inputs: Inputs): Part[] {
  const seconds = (name: string): number => secondsOf(inputs.costs, { name })
  const others = filesIn(inputs, 'real', 'foreign')
    .filter((file) => !onSharedCluster.includes(file) && !olderReleases.includes(file))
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

function fastParts(inputs: Inputs): Part[] {
  return unitParts(inputs, 'fast', unitFilesUnder(inputs, slowSeconds))
}

/** No part runs in the background, where another busy process could starve it. */
function testParts(inputs: Inputs): Part[] {
  const swarms = scenarios.flatMap((scenario) => {
    const seeds = firstSeeds[scenario]
    return seeds === undefined ? [] : [{ scenario, from: 1, seeds }]
  })
  return [
    ...unitParts(inputs, 'unit', unitFilesUnder(inputs, restSeconds)),
    swarmPart('first', 'unit', swarms),
    ...essentialReal.map((file) => filePart(inputs, file, 'real')),
  ]
}

/** What `npm run test:full` adds to `npm test`. It is defined by subtraction, so that no file can be forgotten. */
function restParts(inputs: Inputs): Part[] {
  const rest = without(inputs, filesOf(testParts(inputs)))
  const sample = sampleMutants.flatMap((name) => ['--only', name])
  return [
    ...staticParts(),
    ...unitParts(rest, 'rest'),
    ...simParts(rest),
    scenarioPart(
      'scenarios',
      scenarios.filter((scenario) => !(scenario in firstSeeds)),
      1,
    ),
    mutantPart('sample', 'real', ['--tested', ...sample]),
    ...realParts(rest),
  ]
}

function requiredPart(inputs: Inputs, file: string): Part {
  const titles = mainCases[file]
  const group = file.startsWith('long/') ? 'pairs' : 'real'
  if (titles === undefined) return { ...filePart(inputs, file, group), isRequired: true }
  // Mocha uses the last --grep, so that of the command line wins.
  const main = { ...inputs, mochaArgs: ['--grep', titles.join('|'), ...inputs.mochaArgs] }
  return { ...filePart(main, `${file}/main`, group, [file]), isRequired: true }
}

/** What the gate adds to `npm test`. */
function gateRestParts(inputs: Inputs): Part[] {
  const required = [...Object.values(guarantees).flat(), ...alsoRequired].filter(
    (file) => !essentialReal.includes(file),
  )
  return [
    ...restParts(without(inputs, required)),
    ...required.map((file) => requiredPart(inputs, file)),
    filePart(inputs, s3Clients, 'pairs'),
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
    `left out: ${counts.join(', ')}, further seeds, the mutants and the static checks`,
    `"npm run test:full" adds them, and docs/TESTING.md describes the gate and the ${filesIn(inputs, 'long').length} files of test/long`,
  ]
}

export const stages = {
  check: (inputs: Inputs): Part[] => [...staticParts(), ...fastParts(inputs)],
  unit: fastParts,
  'unit:slow': (inputs: Inputs): Part[] => unitParts(without(inputs, filesOf(fastParts(inputs))), 'slow'),
  sim: (inputs: Inputs): Part[] => [
    ...simParts(inputs),
    scenarioPart(
      'sample',
      scenarios.filter((scenario) => scenario !== 'plain'),
      sampleSeeds,
    ),
    ...swarmParts('plain', 500),
  ],
  real: realParts,
  test: testParts,
  rest: restParts,
  full: (inputs: Inputs): Part[] => [...testParts(inputs), ...restParts(inputs)],
  'gate:rest': gateRestParts,
  gate: (inputs: Inputs): Part[] => [...testParts(inputs), ...gateRestParts(inputs)],
  long: longParts,
  'long:pairs': (inputs: Inputs): Part[] => longParts(inputs).filter(({ group }) => group !== 'alone'),
  'long:alone': (inputs: Inputs): Part[] => longParts(inputs).filter(({ group }) => group === 'alone'),
  platform: platformParts,
  'long:all': allLongParts,
} as const
