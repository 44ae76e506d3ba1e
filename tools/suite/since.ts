/** Selects the long tests and simulations for a change. A table decides, because most long tests start the whole program. */

import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Mutant } from '../mutants/mutant.ts'
import { olderReleases, scenarios } from './long-parts.ts'
import { filesOf, isIn, type Part, type Scenario } from './part.ts'
import type { Changes } from './record/git.ts'
import { changedMutants } from './select/mutants.ts'

interface Row {
  /** Folders, files or parts of `test:long` and `test:platform`. */
  readonly tests: readonly string[]
  readonly scenarios: readonly Scenario[]
}

/** `tests`: names below test/long. */
function row(tests: string, simulated: readonly Scenario[] = [], others: readonly string[] = []): Row {
  return { tests: [...(tests.match(/\S+/g) ?? []).map((name) => `long/${name}`), ...others], scenarios: simulated }
}

const metadata = 'ageing metadata meta-damage stale-metadata backups restore lost-replies slow-hosts witness'
const data = 'ageing engine disks repair erasure space undo'
const servers = 'ageing server start replacement tasks first-year upgrades/roll witness'

/** By source folder or file. The row of the innermost folder applies. */
export const rows: Readonly<Record<string, Row>> = {
  'src/archive': row('ageing archive drills/lose-everything', ['archive', 'undo', 'claims']),
  'src/base': row('server clients', ['plain', 'recovery']),
  'src/cli': row('clients tasks first-year install/readme-tour install/single', [], ['demo']),
  'src/cli/summary': row('clients tasks first-year install/readme-tour install/single', ['claims'], ['demo']),
  'src/config': row('start security install/single install/up'),
  'src/console': row('console'),
  'src/core': row(`${metadata} ${data}`, scenarios, olderReleases),
  'src/core/alerts': row('alerts', ['alerts']),
  'src/core/archive': row('archive', ['archive']),
  'src/core/auth': row('security s3'),
  'src/core/migration': row('migration', ['migration']),
  'src/core/raft': row('metadata slow-hosts', ['plain', 'partitions', 'members', 'recovery', 'pair']),
  'src/core/releases': row('upgrades', ['roll']),
  'src/core/s3': row('s3'),
  'src/core/volume': row('volumes drills/kill-volume-gateway', ['plain']),
  'src/drills': row('drills backups/lose-metadata', [], ['demo']),
  'src/drivers': row('clients security server engine disks slow-hosts'),
  'src/drivers/address': row('address'),
  'src/drivers/archive': row('archive'),
  'src/drivers/erasure': row('erasure', ['erasure']),
  'src/drivers/leveldb': row('ageing metadata meta-damage backups engine'),
  'src/export': row('export ageing', ['recovery', 'claims']),
  'src/gateway': row('s3 clients endpoint/gateway-readiness endpoint/gateway-status endpoint/public-url'),
  'src/gateway/nbd': row('volumes drills/kill-volume-gateway'),
  'src/main': row(`${servers} security enrollment install/logs install/up install/install-guide`, [], ['demo']),
  'src/main/archiver': row('archive'),
  'src/main/rehearsal': row('ageing archive/rehearsal export'),
  'src/main/export': row('export'),
  'src/main/gateway': row(`${servers} security s3 endpoint containers/growing-container`),
  'src/main/nbd': row('volumes'),
  'src/main/service': row('package install/install-server install/systemd-setup'),
  'src/meta': row(metadata, ['plain', 'partitions', 'members', 'recovery', 'pair'], olderReleases),
  'src/meta/control': row('repair erasure space undo disks replacement', [
    'plain',
    'erasure',
    'space',
    'growth',
    'members',
    'undo',
    'claims',
    'pair',
  ]),
  'src/meta/control/alone': row('address/two-servers drills/live-pair ageing/ageing-witness', ['claims']),
  'src/meta/control/rescue': row('ageing export'),
  'src/meta/control/volumes': row('volumes undo ageing', ['space', 'undo']),
  'src/meta/undo': row('ageing undo drills/wrong-delete', ['undo', 'claims']),
  'src/model': row('clients server', ['plain'], olderReleases),
  'src/ports': row('server', ['plain', 'recovery']),
  'src/replication': row('replication migration drills/lose-site', ['sites', 'migration']),
  'src/replication/archive': row('archive', ['archive']),
  'src/sdk': row('clients lost-replies erasure volumes undo', [
    'plain',
    'erasure',
    'partitions',
    'space',
    'undo',
    'pair',
  ]),
  'src/server': row(`${servers} meta-damage stale-metadata backups restore`, ['recovery', 'growth', 'claims', 'pair']),
  'src/server/address': row('address endpoint/address-setting'),
  'src/server/alerts': row('alerts', ['alerts']),
  'src/server/disks': row('disks start replacement', ['recovery', 'claims']),
  'src/server/enrollment': row('enrollment security witness'),
  'src/server/releases': row('upgrades', ['roll']),
  'src/server/volumes': row('volumes'),
  'src/sim': row('', scenarios),
  'src/storage': row(data, ['plain', 'erasure', 'space']),
  'src/telemetry': row('alerts tasks'),
  'src/web': row('console'),
  'src/wire': row('clients upgrades', ['plain'], olderReleases),
  bin: row('install package upgrades/roll'),
  deploy: row('package containers endpoint address install volumes'),
  'docs/operating': row('first-year install/install-guide install/install-server server/move-guide'),
  proto: row('clients upgrades', [], olderReleases),
  'test/ageing': row('ageing'),
  'test/fixtures': row('upgrades first-year export/releases', [], olderReleases),
  'test/foreign': row('clients/python engine/python-disk metadata/porcupine s3 migration archive package/ten-commands'),
  'tools/build-package.sh': row('package'),
  'tools/bundle': row('install package'),
  'tools/package': row('package'),
  'tools/package.ts': row('package'),
  'tools/prepare.sh': row('install'),
  'tools/sim-runner.ts': row('', scenarios),
  'tools/sim-tasks.ts': row('', scenarios),
  'tools/sim.ts': row('', scenarios),
}

interface SearchedRow {
  /** A change anywhere in one of these selects the whole file. */
  readonly folders: readonly string[]
  /**
   * What a release runs otherwise: a quarter of the tests if they are independent, or those with one of the texts in their
   * title. Without it, a file in several parts runs one of them, and another file runs whole.
   */
  readonly sample?: 'any tests' | readonly string[]
}

const engine = ['src/storage/engine', 'src/core/chunk', 'src/drivers/fs', 'src/drivers/leveldb']
const disks = [...engine, 'src/server/disks', 'src/meta/control/disks']
const metaFiles = ['src/meta/wal', 'src/meta/state', 'src/meta/recovery', 'src/server/metadata', 'src/drivers/leveldb']
const enrollment = ['server', 'meta', 'main', 'drivers'].map((layer) => `src/${layer}/enrollment`)
const drills = ['src/drills', 'src/core/drills', 'src/meta/drills', 'src/server/drills', 'src/main/drill']

/** By file of the search. `rows` selects none of them. */
export const searchedRows: Readonly<Record<string, SearchedRow>> = {
  'long/disks/rot': { folders: engine, sample: 'any tests' },
  'long/disks/server-damaged-files': { folders: disks, sample: ['flipped'] },
  'long/disks/server-hung-disk': { folders: [...disks, 'src/storage/heartbeat'], sample: ['one process'] },
  'long/drills/drills': { folders: drills },
  'long/drills/live-servers': { folders: drills, sample: 'any tests' },
  'long/engine/disk-crash': { folders: engine },
  'long/engine/disk-crash-points': { folders: engine, sample: 'any tests' },
  'long/engine/disk-faults': { folders: engine, sample: 'any tests' },
  'long/engine/disk-kill': { folders: engine },
  'long/enrollment/clocks': {
    folders: [...enrollment, 'src/core/time', 'src/meta/time', 'src/drivers/tls'],
    sample: ['whose cluster time stays ahead', 'keeps its CA file after'],
  },
  'long/enrollment/damaged-files': {
    folders: [...enrollment, 'src/meta/keys', 'src/main/master-key'],
    sample: [
      'whose data directory is rolled back',
      'gets the master key from the leader',
      'joins again when all copies',
    ],
  },
  'long/meta-damage/single': { folders: metaFiles },
  'long/meta-damage/two-servers': { folders: metaFiles },
  'long/meta-damage/worse-cases': { folders: metaFiles },
  'long/metadata/history': { folders: ['src/core/raft', 'src/meta/raft', 'src/meta/replica', 'src/meta/batch'] },
  'long/server/soak': { folders: ['test/soak', 'src/main/supervisor'], sample: ['leaves no process and no file'] },
}

/** For each file of test/, those that import or start it. */
function readImporters(): ReadonlyMap<string, readonly string[]> {
  const importers = new Map<string, string[]>()
  for (const name of readdirSync('test', { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts')) continue
    const path = join('test', name)
    for (const [, relative = ''] of readFileSync(path, 'utf8').matchAll(/'(\.\.?\/[^']*)\.[jt]s'/g)) {
      const imported = join(dirname(path), `${relative}.ts`)
      if (isIn(imported, 'test')) importers.set(imported, [...(importers.get(imported) ?? []), path])
    }
  }
  return importers
}

function rowOf(path: string): Row[] {
  if (path === '.') return []
  return Object.hasOwn(rows, path) ? [rows[path] as Row] : rowOf(dirname(path))
}

/** What a set of changed paths concerns. */
export interface Effect {
  readonly paths: ReadonlySet<string>
  readonly scenarios: ReadonlySet<Scenario>
  readonly mutants: readonly Mutant[]
  /** Whether a test file of the part changed, or a file of test/ that it uses. */
  readonly changesTest: (part: Part) => boolean
  /** Whether its test changed, or a row names it. It is false for swarms and mutants. */
  readonly selects: (part: Part) => boolean
}

export function effectOf(paths: readonly string[], importers = readImporters()): Effect {
  const chosen = paths.flatMap(rowOf)
  const places = [...new Set(chosen.flatMap(({ tests }) => tests))]
  const reached = new Set(paths)
  for (const path of reached) for (const importer of importers.get(path) ?? []) reached.add(importer)
  const changesTest = (part: Part): boolean => filesOf([part]).some((file) => reached.has(`test/${file}.test.ts`))
  const hasRow = (part: Part): boolean => {
    const [file = ''] = filesOf([part])
    // The folders of unit tests mirror those of the sources.
    const mirrored = isIn(part.name, 'long-form')
      ? [file.replace(/\/.*/, '')].flatMap((top) => [top, `src/${top}`])
      : undefined
    const folders = mirrored ?? searchedRows[file]?.folders
    if (folders === undefined) return places.some((place) => isIn(part.name, place))
    return paths.some((path) => folders.some((folder) => isIn(path, folder)))
  }
  return {
    paths: new Set(paths),
    scenarios: new Set(chosen.flatMap((one) => one.scenarios)),
    mutants: changedMutants(reached),
    changesTest,
    selects: (part) => changesTest(part) || hasRow(part),
  }
}

/** The effect of the changes since a commit, or undefined if that commit is unknown. */
export type Effects = (commit: string | undefined) => Effect | undefined

export function effectsOf(changes: Changes): Effects {
  const importers = readImporters()
  const known = new Map<string, Effect>()
  return (commit) => {
    const paths = commit === undefined ? undefined : changes(commit)
    if (commit === undefined || paths === undefined) return undefined
    if (!known.has(commit)) known.set(commit, effectOf(paths, importers))
    return known.get(commit)
  }
}
