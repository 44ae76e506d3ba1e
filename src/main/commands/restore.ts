/** The offline backup commands: `holdfast backup --verify` and `holdfast restore`. */

import { readdir, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { utf8 } from '../../base/bytes.ts'
import { environmentOf, type Surroundings, warn } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { plural, showSeconds, showTime } from '../../cli/format.ts'
import { metadataOnly } from '../../cli/help/guesses.ts'
import { loadConfig } from '../../config/load.ts'
import { nodeAddresses } from '../../config/node-config.ts'
import { metaOptions } from '../../config/options.ts'
import { readMasterKeys } from '../../config/secrets.ts'
import { quoted } from '../../drills/schedule.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { type RestoreReport, restoreMeta } from '../../meta/recovery/restore.ts'
import { StoreError } from '../../model/errors.ts'
import { incarnationMax } from '../../model/fence.ts'
import { incompleteRestore } from '../../model/history/restore-commands.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import { type RestoredNode, restoreNode } from '../../server/restore/restore-node.ts'
import { doing } from '../../server/restore/survey.ts'
import { equipCopy } from '../backups/restore-copy.ts'
import { restoreEnv } from '../backups/restore-env.ts'
import { backupDisks, namedSource, readBackupFile } from '../backups/restore-sources.ts'
import type { NodeFiles } from '../certs/directory.ts'
import { findPorts } from '../local/ports.ts'
import { metaStores } from '../node/meta-stores.ts'
import { verifyBytes } from '../../server/backups/verify.ts'
import { showBackup } from './backup-summary.ts'
import { RecoveredSecurity } from './recovered-security.ts'
import { WorkReporter } from '../../cli/tasks/work.ts'
import { byteCounter, type OnWork } from '../../server/restore/progress.ts'
import { counted } from '../../base/async/counted.ts'

/** The first port that a copy tries. It is above those of a server. */
const copyPort = 7600

export interface RestoreFlags {
  readonly fromDisk?: readonly string[]
  readonly data?: string
  readonly id?: string
  readonly listen?: string
  readonly advertise?: string
  readonly seen?: string
  readonly replay?: string
  readonly copy?: boolean
  readonly masterKeyFile?: string
  readonly json?: boolean
}

async function* readBackup(file: string, stdin: Surroundings['stdin']): AsyncGenerator<Uint8Array> {
  if (file !== '-') return yield* readBackupFile(file)
  for await (const piece of stdin) yield typeof piece === 'string' ? utf8(piece) : piece
}

/** Returns the summary of a backup. Throws CORRUPT unless it is complete and intact. */
export async function verifyBackup(file: string, stdin: Surroundings['stdin']): Promise<BackupSummary> {
  return verifyBytes(await createXxHasher(), readBackup(file, stdin))
}

/** The command that starts the restored node. `addresses` are its advertised addresses. */
export function startCommand(node: string, flags: RestoreFlags, addresses: readonly string[]): string {
  const { data = '', listen = '', advertise } = flags
  const place = ['--listen', listen, ...(advertise === undefined ? [] : ['--advertise', advertise])]
  return quoted(['holdfast', 'meta', '--id', node, ...place, '--data', data, '--peers', `${node}=${addresses[0]}`])
}

function showRestored(
  report: RestoreReport,
  flags: RestoreFlags,
  addresses: readonly string[],
  security: RecoveredSecurity,
  certificate: NodeFiles | undefined,
): string {
  const { node, clusterId, clusterIncarnation, backup } = report
  const start = startCommand(node, flags, addresses) + security.startFlags(certificate)
  const about = `restored as cluster ${clusterId}, incarnation ${clusterIncarnation}\n\n${showBackup(backup)}${security.show('reachedMs' in report ? 'the last restored change' : 'the backup')}`
  const dir = quoted(['--dir', flags.data ?? ''])
  const read = `While that runs:\n  holdfast ls ${dir}\n  holdfast sync BUCKET ./FOLDER ${dir}\nThen stop it and delete its directory, which holds keys of the cluster.`
  if (certificate !== undefined) return `${about}\n\nNext:\n  ${start}\n${read}`
  if (flags.copy === true) return `${about}\n\nNext:\n  ${start}`
  return `${about}

Storage nodes join automatically if they know ${addresses[0]} as a meta node, and report what they hold.
Nothing is deleted until "holdfast deletes resume".

Next:
  ${start}
  holdfast status
  holdfast meta add ID=HOST:PORT     # for each further node, started with an empty directory
  holdfast deletes status            # chunks that are newer than the backup, disk by disk
  holdfast deletes resume --yes      # permanently deletes those chunks`
}

/** The addresses that the node advertises. Throws USAGE. */
function advertisedOf(listen: string, advertise: string | undefined): readonly string[] {
  const options = metaOptions.filter(({ name }) => name === 'listen' || name === 'advertise')
  return nodeAddresses(loadConfig(options, { flags: { listen, advertise }, environment: {} })).advertise
}

/** Resolves to false if the directory is missing. */
async function checkEmpty(dir: string): Promise<boolean> {
  let names: string[]
  try {
    names = await readdir(dir)
  } catch (error) {
    if ((error as { code?: string }).code === 'ENOENT') return false
    throw fileError(error, `read ${quote(dir)}`)
  }
  // A fresh filesystem has lost+found. The restore checks a directory with an identity file itself.
  if (names.includes('raft-identity') || names.every((name) => name === 'lost+found')) return true
  throw new StoreError('CONDITION_FAILED', `${doing}: ${quote(dir)} is not empty: give an empty directory`)
}

type CheckedFlags = RestoreFlags & Required<Pick<RestoreFlags, 'data' | 'id' | 'listen'>>

/** Adds the defaults of a copy. Throws USAGE. */
async function checkFlags(file: string | undefined, flags: RestoreFlags): Promise<CheckedFlags> {
  const { fromDisk, data, seen, copy, replay = 'on', id = copy ? 'copy' : undefined } = flags
  const listen = flags.listen ?? (copy ? `127.0.0.1:${(await findPorts('127.0.0.1', copyPort, 1))[0]}` : undefined)
  if ((file === undefined) === (fromDisk === undefined)) {
    throw new StoreError(
      'USAGE',
      `${metadataOnly.restore}. For the metadata, restore needs one source: a backup file, or --from-disk DIR`,
    )
  }
  if (data === undefined || id === undefined || listen === undefined) {
    throw new StoreError(
      'USAGE',
      `${metadataOnly.restore}. For the metadata, restore needs a new meta node: --data DIR --id M --listen HOST:PORT`,
    )
  }
  if (!isNodeId(id)) throw new StoreError('USAGE', `--id ${quote(id)} is not a node name`)
  if (replay !== 'on' && replay !== 'off') throw new StoreError('USAGE', `--replay ${quote(replay)} is not on or off`)
  if (seen !== undefined && !(/^[1-9]\d{0,6}$/.test(seen) && Number(seen) < incarnationMax)) {
    throw new StoreError(
      'USAGE',
      `--seen ${quote(seen)} is not an incarnation: use the number that the storage node reports`,
    )
  }
  return { ...flags, data, id, listen }
}

async function restore(
  file: string | undefined,
  flags: CheckedFlags,
  { security, masterKeys }: { readonly security: RecoveredSecurity; readonly masterKeys: readonly Uint8Array[] },
  { stdin, stderr }: Surroundings,
  onWork: OnWork,
): Promise<RestoreReport | RestoredNode> {
  const { fromDisk = [], copy = false } = flags
  const dir = resolve(flags.data)
  const existed = await checkEmpty(dir)
  const env = await restoreEnv((line) => stderr.write(`${line}\n`), 'restore')
  const named = file === undefined || file === '-' ? undefined : await namedSource(file)
  const disks = backupDisks(env, fromDisk, named)
  const member = { node: flags.id, addresses: advertisedOf(flags.listen, flags.advertise) }
  const options = { copy, seen: Number(flags.seen ?? 1), checkAccess: security.check.bind(security) }
  if (disks.length > 0 || named?.kind === 'directory') {
    // The copy of a backup serves to undo a delete, which a replay would repeat.
    const replays = flags.replay === undefined ? !copy || (named?.kind ?? 'backup') !== 'backup' : flags.replay === 'on'
    const memberOf = async (): Promise<typeof member> => member
    return restoreNode(env, metaStores(dir), { ...options, disks, named, replays, masterKeys, memberOf, onWork }).catch(
      async (error: unknown) => {
        if (!existed && (error as StoreError).code !== 'LOCKED') await rm(dir, { recursive: true, force: true })
        throw error
      },
    )
  }
  const checkStopped: typeof env.checkStopped = async (...given) => (copy ? undefined : env.checkStopped(...given))
  const count = byteCounter(onWork, 'load the backup', named?.kind === 'backup' ? named.bytes : undefined)
  return restoreMeta(metaStores(dir), env.hasher, counted(readBackup(file ?? '-', stdin), count), {
    ...options,
    ...member,
    check: ({ clusterId, members }) =>
      checkStopped(
        clusterId,
        members.flatMap(({ id, addresses }) => addresses.map((address) => ({ id, address }))),
        [],
      ),
    checkStorage: (storage, clusterId) => checkStopped(clusterId, [], storage),
  })
}

function showReached({ file, ageMs, reachedIndex, reachedMs, objects }: RestoredNode): string {
  const reached = `the metadata is that of ${showTime(reachedMs)} UTC (entry ${reachedIndex}), with ${plural(objects, 'object')}`
  return `the backup is ${showSeconds(ageMs / 1000)} old: ${file}\n${reached}\n`
}

/** Throws USAGE, UNAUTHENTICATED for a wrong master key, or as `restoreNode` does. Throws DATA_LOST after a restore with a gap. */
export async function runRestore(
  file: string | undefined,
  given: RestoreFlags,
  surroundings: Surroundings,
): Promise<void> {
  const flags = await checkFlags(file, given)
  const dir = resolve(flags.data)
  const addresses = advertisedOf(flags.listen, flags.advertise)
  const masterKeys = readMasterKeys(flags.masterKeyFile, environmentOf(surroundings))
  const security = new RecoveredSecurity(flags.masterKeyFile, {}, masterKeys)
  const reporter = new WorkReporter(surroundings.stderr, flags.json === true)
  const report = await restore(file, flags, { security, masterKeys }, surroundings, reporter.count).finally(
    reporter.end,
  )
  await security.keepMode(dir)
  const certificate = flags.copy ? await equipCopy(dir, report, addresses[0] ?? '', masterKeys) : undefined
  const found = 'file' in report ? report : undefined
  for (const warning of [...(found?.warnings ?? []), ...security.warnings()]) warn(surroundings, warning)
  const text =
    flags.json === true
      ? JSON.stringify({ ...report, skipped: found?.warnings, ...security.fields() })
      : (found ? showReached(found) : '') + showRestored(report, flags, addresses, security, certificate)
  surroundings.stdout.write(`${text}\n`)
  if (found !== undefined && found.gaps.length > 0 && flags.copy !== true) throw incompleteRestore(found.gaps)
}
