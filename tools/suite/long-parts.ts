/** The long tests, divided among `test:long`, `test:platform` and `test:search`. A release runs all three. */

import { basename } from 'node:path'
import { filePart, filesIn, type Inputs, isIn, mocha, type Part, type Scenario, scriptPart, swarmPart } from './part.ts'
import { mutantShards, wholeShard } from './select/mutants.ts'

/** Files outside test/long that count as long tests. */
export const olderReleases: readonly string[] = ['0-2', '0-3', '0-4'].map((name) => `real/compatibility-${name}`)

/** Packages, containers, installers, balancers and upgrades from old releases. */
const platform = [
  'long/package',
  'long/containers',
  ...['install', 'install-server', 'systemd-setup'].map((name) => `long/install/${name}`),
  ...['acme', 'cuts', 'haproxy', 'nginx', 'servers'].map((name) => `long/endpoint/endpoint-${name}`),
  ...['commands-0-4', 'extent-names', 'kept-digests', 'roll-0-4'].map((name) => `long/upgrades/${name}`),
  ...['s3-requests-0-3', 'servers-0-4', 'spread-upgrade', 'upgrade'].map((name) => `long/upgrades/${name}`),
]

/** Tests that try many seeds or crash states, or that restart a server for each case. `test:long` keeps a file of each subject. */
const searched = [
  ...['crash', 'crash-points', 'faults', 'kill'].map((name) => `long/engine/disk-${name}`),
  ...['rot', 'server-damaged-files', 'server-hung-disk'].map((name) => `long/disks/${name}`),
  ...['single', 'two-servers', 'worse-cases'].map((name) => `long/meta-damage/${name}`),
  'long/enrollment/clocks',
  'long/enrollment/damaged-files',
  'long/drills/drills',
  'long/drills/live-servers',
  'long/metadata/history',
  'long/server/soak',
]

/** Unit test files of which the gate runs a short form: see test/support/form.ts. */
export const twoForms: readonly string[] = [
  'archive/refill/lost',
  'bench/run.slow',
  'cli/lost-replies/commands.slow',
  'core/meta/apply-property.slow',
  'meta/keys/crashes.slow',
  'replication/offsite/simulation',
  'sdk/undo/model',
  'storage/engine/crash-points.slow',
]

/** The files that `platform` and `searched` name. */
export const placedFiles: readonly string[] = [...platform, ...searched]

/** A release runs the seeds from 1 to this number. */
export const releaseSeeds: Readonly<Record<Scenario, number>> = {
  plain: 1000,
  erasure: 60,
  sites: 1000,
  partitions: 25,
  growth: 25,
  members: 25,
  migration: 50,
  space: 14,
  recovery: 500,
  alerts: 100,
  roll: 50,
  archive: 50,
  undo: 30,
  claims: 54,
  pair: 90,
}
export const scenarios = Object.keys(releaseSeeds) as readonly Scenario[]

const seedsPerPart = 100
/** As one part, each of these files would take too long for a short search. */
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
  'arm64',
  'backup',
  'bare-debian',
  'compose',
  'compose-secure',
  'disk-full',
  'disk-kill',
  'drain',
  'drills',
  'endpoint-cuts',
  'growing-container',
  'history',
  'kubernetes-kubelet',
  'large',
  'server-container',
  'soak',
  'starved-servers',
  'upgrade',
]
/** The soak lowers the priority of its servers' sessions, so Linux would prefer a background part to them. */
const onIdleHost = ['soak']
/** Long tests that only compute. */
const simulated = ['disk-crash', 'disk-crash-points', 'disk-random-crashes', 'disk-rebuilds', 'large-coded-object']

/** The simulator's seeds from 1 to `count`. */
export function swarmParts(scenario: Scenario, count: number): Part[] {
  return Array.from({ length: Math.ceil(count / seedsPerPart) }, (_, i) => {
    const from = i * seedsPerPart + 1
    const seeds = Math.min(seedsPerPart, count - from + 1)
    const name = `${scenario === 'plain' ? '' : `${scenario}-`}${from}-${from + seeds - 1}`
    return swarmPart(name, 'background', [{ scenario, from, seeds }])
  })
}

/** Divides the tests of a file: see test/support/shard.ts. */
function shardsOf(part: Part, count: number): Part[] {
  return Array.from({ length: count }, (_, i) => ({
    ...part,
    name: `${part.name}/${i + 1}`,
    command: ['env', `TEST_SHARD=${i + 1}/${count}`, ...part.command],
  }))
}

function partsOf(inputs: Inputs, files: readonly string[]): Part[] {
  return files.flatMap((file) => {
    const name = basename(file)
    const group = simulated.includes(name) ? 'background' : alone.includes(name) ? 'alone' : 'pairs'
    const part = { ...filePart(inputs, file, group), ...(onIdleHost.includes(name) && { needsIdleHost: true }) }
    const shards = shardCounts[name]
    return shards === undefined ? [part] : shardsOf(part, shards)
  })
}

/** It is defined by subtraction, so that a new file needs no entry. */
export function longParts(inputs: Inputs): Part[] {
  const isPlaced = (file: string): boolean => placedFiles.some((place) => isIn(file, place))
  const files = filesIn(inputs, 'long', ...olderReleases).filter((file) => !isPlaced(file))
  return [...partsOf(inputs, files), scriptPart('demo', 'alone')]
}

export function platformParts(inputs: Inputs): Part[] {
  return partsOf(inputs, filesIn(inputs, ...platform))
}

export function searchedFileParts(inputs: Inputs): Part[] {
  return partsOf(inputs, filesIn(inputs, ...searched))
}

export function longFormParts(inputs: Inputs): Part[] {
  return filesIn(inputs, ...twoForms).map((file) => ({
    name: `long-form/${file}`,
    group: 'pairs',
    command: ['env', 'TEST_FORM=long', ...mocha(inputs, 'unit', [file], '--exit')],
  }))
}

/** The files, the long forms and the mutants of the search. */
export function searchedParts(inputs: Inputs): Part[] {
  return [...searchedFileParts(inputs), ...longFormParts(inputs), ...mutantShards.map(wholeShard)]
}

/** Every long test, every mutant, and fixed seeds. */
export function allLongParts(inputs: Inputs): Part[] {
  const swarms = scenarios.flatMap((scenario) => swarmParts(scenario, releaseSeeds[scenario]))
  return [...longParts(inputs), ...platformParts(inputs), ...searchedParts(inputs), ...swarms]
}
