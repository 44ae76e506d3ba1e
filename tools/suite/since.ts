/** Selects the long tests and simulations for a change. A table decides, because most long tests start the whole program. */

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  allLongParts,
  longParts,
  olderReleases,
  platformParts,
  releaseSeeds,
  scenarios,
  swarmParts,
} from './long-parts.ts'
import { filesOf, type Inputs, isIn, type Part, type Scenario } from './part.ts'

interface Row {
  /** Folders, files or parts of `test:long` and `test:platform`. */
  readonly tests: readonly string[]
  readonly scenarios: readonly Scenario[]
}

/** `tests`: names below test/long. */
function row(tests: string, simulated: readonly Scenario[] = [], others: readonly string[] = []): Row {
  return { tests: [...(tests.match(/\S+/g) ?? []).map((name) => `long/${name}`), ...others], scenarios: simulated }
}

const metadata = 'ageing metadata meta-damage stale-metadata backups restore lost-replies slow-hosts'
const data = 'ageing engine disks repair erasure space undo'
const servers = 'ageing server start replacement tasks first-year upgrades/roll'

/** By source folder. The row of the innermost folder applies. */
export const rows: Readonly<Record<string, Row>> = {
  'src/archive': row('ageing archive drills/lose-everything', ['archive', 'undo']),
  'src/base': row('server clients', ['plain', 'recovery']),
  'src/cli': row('clients tasks first-year install/readme-tour install/single', [], ['demo']),
  'src/config': row('start security install/single install/up'),
  'src/console': row('console'),
  'src/core': row(`${metadata} ${data}`, scenarios, olderReleases),
  'src/core/alerts': row('alerts', ['alerts']),
  'src/core/archive': row('archive', ['archive']),
  'src/core/auth': row('security s3'),
  'src/core/migration': row('migration', ['migration']),
  'src/core/raft': row('metadata slow-hosts', ['plain', 'partitions', 'members', 'recovery']),
  'src/core/releases': row('upgrades', ['roll']),
  'src/core/s3': row('s3'),
  'src/core/volume': row('volumes drills/kill-volume-gateway', ['plain']),
  'src/drills': row('drills backups/lose-metadata', [], ['demo']),
  'src/drivers': row('clients security server engine disks slow-hosts'),
  'src/drivers/address': row('address'),
  'src/drivers/archive': row('archive'),
  'src/drivers/erasure': row('erasure', ['erasure']),
  'src/drivers/leveldb': row('ageing metadata meta-damage backups engine'),
  'src/export': row('export ageing', ['recovery']),
  'src/gateway': row('s3 clients endpoint/gateway-readiness endpoint/gateway-status endpoint/public-url'),
  'src/gateway/nbd': row('volumes drills/kill-volume-gateway'),
  'src/main': row(`${servers} security enrollment install/logs install/up install/install-guide`, [], ['demo']),
  'src/main/archiver': row('archive'),
  'src/main/rehearsal': row('ageing archive/rehearsal export'),
  'src/main/export': row('export'),
  'src/main/service': row('package install/install-server install/systemd-setup'),
  'src/meta': row(metadata, ['plain', 'partitions', 'members', 'recovery'], olderReleases),
  'src/meta/control': row('repair erasure space undo disks replacement', [
    'plain',
    'erasure',
    'space',
    'growth',
    'members',
    'undo',
  ]),
  'src/meta/control/rescue': row('ageing export'),
  'src/meta/undo': row('ageing undo drills/wrong-delete', ['undo']),
  'src/model': row('clients server', ['plain'], olderReleases),
  'src/ports': row('server', ['plain', 'recovery']),
  'src/replication': row('replication migration drills/lose-site', ['sites', 'migration']),
  'src/replication/archive': row('archive', ['archive']),
  'src/sdk': row('clients lost-replies erasure volumes undo', ['plain', 'erasure', 'partitions', 'space', 'undo']),
  'src/server': row(`${servers} meta-damage stale-metadata backups restore`, ['recovery', 'growth']),
  'src/server/address': row('address endpoint/address-setting'),
  'src/server/alerts': row('alerts', ['alerts']),
  'src/server/disks': row('disks start replacement', ['recovery']),
  'src/server/enrollment': row('enrollment security'),
  'src/server/releases': row('upgrades', ['roll']),
  'src/sim': row('', scenarios),
  'src/storage': row(data, ['plain', 'erasure', 'space']),
  'src/telemetry': row('alerts tasks'),
  'src/web': row('console'),
  'src/wire': row('clients upgrades', ['plain'], olderReleases),
  bin: row('install package upgrades/roll'),
  deploy: row('package containers endpoint address install'),
  'docs/operating': row('first-year install/install-guide install/install-server server/move-guide'),
  proto: row('clients upgrades', [], olderReleases),
  'tools/bundle': row('install package'),
  'tools/package': row('package'),
}

/** A change gets this share of the seeds of a release. */
const seedShare = 0.1

function git(...args: readonly string[]): string[] {
  return execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean)
}

/** Includes what is not committed. Throws if `revision` names no commit. */
export function changedPaths(revision: string): string[] {
  try {
    git('rev-parse', '--verify', '--end-of-options', `${revision}^{commit}`)
  } catch {
    throw new Error(`--since ${JSON.stringify(revision)} is not a commit`)
  }
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', revision, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

/** The paths, and each file of test/ that imports one of test/ among them, directly or not. */
function withImporters(paths: readonly string[]): Set<string> {
  const importers = new Map<string, string[]>()
  for (const name of readdirSync('test', { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts')) continue
    const path = join('test', name)
    for (const [, relative = ''] of readFileSync(path, 'utf8').matchAll(/ from '(\.[^']*)'/g)) {
      const imported = join(dirname(path), relative)
      if (isIn(imported, 'test')) importers.set(imported, [...(importers.get(imported) ?? []), path])
    }
  }
  const found = new Set(paths)
  for (const path of found) for (const importer of importers.get(path) ?? []) found.add(importer)
  return found
}

function rowOf(path: string): Row[] {
  if (path === '.') return []
  return Object.hasOwn(rows, path) ? [rows[path] as Row] : rowOf(dirname(path))
}

/** A changed test runs whatever its stage. The table selects none of the files of the search. */
export function partsForChange(inputs: Inputs, paths: readonly string[]): Part[] {
  const chosen = paths.flatMap(rowOf)
  const places = chosen.flatMap(({ tests }) => tests)
  const byTable = [...longParts(inputs), ...platformParts(inputs)]
    .map(({ name }) => name)
    .filter((name) => places.some((place) => isIn(name, place)))
  const changed = withImporters(paths)
  const isChanged = (part: Part): boolean => filesOf([part]).some((file) => changed.has(`test/${file}.test.ts`))
  const swarms = [...new Set(chosen.flatMap((one) => one.scenarios))].flatMap((scenario) =>
    swarmParts(scenario, Math.ceil(releaseSeeds[scenario] * seedShare)),
  )
  return [...allLongParts(inputs).filter((part) => byTable.includes(part.name) || isChanged(part)), ...swarms]
}
