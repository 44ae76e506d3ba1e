/** The offline backup commands: `holdfast backup --verify` and `holdfast restore`. */

import { utf8 } from '../../base/bytes.ts'
import { environmentOf, type Surroundings, warn } from '../../cli/context.ts'
import { showSeconds } from '../../cli/format.ts'
import { quoted } from '../../drills/schedule.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import type { RestoreReport } from '../../meta/recovery/restore.ts'
import { StoreError } from '../../model/errors.ts'
import { incarnationMax } from '../../model/fence.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import { findBackup } from '../backups/find-backup.ts'
import { advertisedOf, readBackupFile, restoreNode } from '../backups/restore-node.ts'
import { verifyBytes } from '../../server/backups/verify.ts'
import { showBackup } from './backup-summary.ts'
import { RecoveredSecurity } from './recovered-security.ts'

export interface RestoreFlags {
  readonly fromDisk?: readonly string[]
  readonly data?: string
  readonly id?: string
  readonly listen?: string
  readonly advertise?: string
  readonly seen?: string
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
): string {
  const { node, clusterId, clusterIncarnation, backup } = report
  const start = startCommand(node, flags, addresses) + security.startFlags()
  const about = `restored as cluster ${clusterId}, incarnation ${clusterIncarnation}\n\n${showBackup(backup)}${security.show('the backup')}`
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

/** Throws USAGE, or as `findBackup` and `restoreNode` do. */
export async function runRestore(
  file: string | undefined,
  flags: RestoreFlags,
  surroundings: Surroundings,
): Promise<void> {
  const { fromDisk, data, id, listen, advertise, seen, copy = false } = flags
  if ((file === undefined) === (fromDisk === undefined)) {
    throw new StoreError('USAGE', 'restore needs one source: a backup file, or --from-disk DIR')
  }
  if (data === undefined || id === undefined || listen === undefined) {
    throw new StoreError('USAGE', 'restore needs a new meta node: --data DIR --id M --listen HOST:PORT')
  }
  if (!isNodeId(id)) throw new StoreError('USAGE', `--id ${quote(id)} is not a node name`)
  if (seen !== undefined && !(/^[1-9]\d{0,6}$/.test(seen) && Number(seen) < incarnationMax)) {
    throw new StoreError(
      'USAGE',
      `--seen ${quote(seen)} is not an incarnation: use the number that the storage node reports`,
    )
  }
  const addresses = advertisedOf(listen, advertise)
  const security = new RecoveredSecurity(flags.masterKeyFile, environmentOf(surroundings))
  const found = fromDisk && (await findBackup(fromDisk))
  for (const line of found?.skipped ?? []) warn(surroundings, line)
  const report = await restoreNode(found ?? readBackup(file ?? '-', surroundings.stdin), {
    dataDir: data,
    id,
    addresses,
    seen: seen === undefined ? undefined : Number(seen),
    copy,
    security,
    tell: (line) => surroundings.stderr.write(`${line}\n`),
  })
  for (const warning of security.warnings()) warn(surroundings, warning)
  const source = found && { file: found.file, ageMs: found.ageMs, skipped: found.skipped }
  const age = found === undefined ? '' : `the backup is ${showSeconds(found.ageMs / 1000)} old: ${found.file}\n`
  const text =
    flags.json === true
      ? JSON.stringify({ ...report, ...source, ...security.fields() })
      : age + showRestored(report, flags, addresses, security)
  surroundings.stdout.write(`${text}\n`)
}
