/** `holdfast backup` and `holdfast restore`. A backup needs a running cluster; verify and restore work offline. */

import { open, stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { beginsAsBackup } from '../../core/meta/schema/backup-format.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  withCommon,
} from '../../cli/context.ts'
import { fileError, writeTarget } from '../../cli/data/local/files.ts'
import { examples, showBytes } from '../../cli/format.ts'
import { metadataOnly } from '../../cli/help/guesses.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { backupClaimLimits } from '../../model/objects/claim-limits.ts'
import { parseDuration } from '../../config/units.ts'
import { showBackup } from './backup-summary.ts'
import type { RestoreFlags } from './restore.ts'
import { showBackupClaim } from '../../cli/admin/space.ts'

/** Refuses to overwrite a file that is not a backup, in case the name is a typo. */
async function checkTarget(file: string): Promise<void> {
  const there = file === '-' ? undefined : await stat(file).catch(() => undefined)
  if (there === undefined || !there.isFile() || there.size === 0) return
  const begin = new Uint8Array(8)
  try {
    const handle = await open(file, 'r')
    try {
      await handle.read(begin)
    } finally {
      await handle.close()
    }
  } catch (error) {
    throw fileError(error, `read ${quote(file)}`)
  }
  if (beginsAsBackup(begin)) return
  throw new StoreError(
    'CONDITION_FAILED',
    `back up the metadata: ${quote(file)} exists and is not a backup: name another file, or give --overwrite; ${metadataOnly.backup}`,
  )
}

function keepMsOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  return text === '0' || parseDuration(text) === 0 ? 0 : parseTime(text, '--keep', backupClaimLimits.keepMsMax)
}

async function backUp(run: Run, file: string, keepMs: number | undefined): Promise<void> {
  const progress = run.progress('backup', undefined)
  async function* counted(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of bytes) {
      yield piece
      progress.add(piece.length)
    }
  }
  let printed = false
  const print = async (bytes: AsyncIterable<Uint8Array>): Promise<void> => {
    if (printed) {
      throw new StoreError(
        'UNAVAILABLE',
        'back up the metadata: a meta node failed during the backup: discard the output and try again',
      )
    }
    for await (const piece of bytes) {
      printed = true
      await run.surroundings.writeOut(piece)
    }
  }
  try {
    const toFile = (bytes: AsyncIterable<Uint8Array>): Promise<void> =>
      writeTarget(file, counted(bytes), { ...run.limits, durable: true })
    const summary = await run.store.admin.backup(file === '-' ? print : toFile, { ...run.limits, keepMs })
    progress.end()
    if (file === '-') return
    const kept = summary.claim
      ? `Its data ${showBackupClaim(summary.claim)}.`
      : 'The cluster keeps no deleted data for this backup.'
    run.result(
      { file, ...summary },
      `${file}  ${showBytes(summary.fileBytes)}\n\n${showBackup(summary)}\n\n${kept}\nNote: ${metadataOnly.backup}.`,
    )
  } finally {
    progress.end()
  }
}

export function addBackupCommands(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('backup <file>'))
    .description('save only the metadata to a file (- for stdout); "archive add" keeps copies of the data')
    .option('--verify', 'check an existing backup and show its summary; needs no cluster')
    .option('--keep <time>', 'how long the cluster keeps deleted data that the backup needs, or 0 (default: 48h)')
    .option('--overwrite', 'replace the file even if it is not a backup')
    .addHelpText(
      'after',
      examples('holdfast backup /backups/meta.hfb', 'holdfast backup --verify /backups/meta.hfb') +
        '\n\nA backup holds object names and chunk locations.\nIt holds no object data: use "holdfast archive add --to DIR" for that.\nExit codes of --verify: 0 intact, 6 damaged or not a backup.',
    )
    .action(async (file: string, flags: CommonOptions & { verify?: boolean; overwrite?: boolean; keep?: string }) => {
      if (flags.verify !== true) {
        if (flags.overwrite !== true) await checkTarget(file)
        return runWithStore(surroundings, flags, (run) => backUp(run, file, keepMsOf(flags.keep)))
      }
      const { verifyBackup } = await import('./restore.ts')
      const summary = await verifyBackup(file, surroundings.stdin)
      const text = `intact: ${showBytes(summary.fileBytes)}\n\n${showBackup(summary)}`
      surroundings.stdout.write(`${flags.json === true ? JSON.stringify({ file, whole: true, ...summary }) : text}\n`)
    })
  program
    .command('restore [file]')
    .description(
      'rebuild only the metadata from a backup, after all meta nodes are lost; "undo" and "archive get" bring back objects',
    )
    .option('--from-disk <dir...>', 'use the backups and journals on these data disks, in place of a file')
    .option('--data <dir>', 'empty data directory for the new node')
    .option('--id <m>', 'name of the new node')
    .option('--listen <h:p>', 'listen address; must be one of the meta addresses that the storage nodes know')
    .option('--advertise <h:p,...>', 'addresses at which others reach the node (default: the listen address)')
    .option('--seen <n>', 'cluster incarnation that the storage nodes report, if higher than that of the backup')
    .option('--replay <on|off>', 'replay the journal of an automatic backup (default: on, but off with --copy)')
    .option('--copy', 'restore as a separate cluster for inspection; no storage node will join it')
    .option('--master-key-file <file>', 'check this master key against the backup (default: HOLDFAST_MASTER_KEY)')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      examples(
        'holdfast restore /backups/meta.hfb --data /var/lib/holdfast/meta --id m1 --listen 10.0.0.1:7400',
        'holdfast restore --from-disk /disks/a /disks/b --data /var/lib/holdfast/meta --id m1 --listen 10.0.0.1:7400',
      ),
    )
    .action(async (file: string | undefined, flags: RestoreFlags) => {
      const { runRestore } = await import('./restore.ts')
      await runRestore(file, flags, surroundings)
    })
}
