/**
 * `holdfast backup` and `holdfast restore`: the metadata as a file, and a first meta node out of it.
 *
 * A backup is asked of the running cluster; to verify one, or to restore it, none is needed.
 */

import { open, stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { beginsAsBackup } from '../../core/meta/schema/backup-format.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../../cli/context.ts'
import { fileError, writeTarget } from '../../cli/data/local/files.ts'
import { examples, showBytes } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { showBackup } from './backup-summary.ts'
import type { RestoreFlags } from './restore.ts'

/** Refuses a file that is there and is no backup: with a mistaken name it would be lost. A backup is whole when it has its name. */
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
    `back up the metadata: ${quote(file)} is there and is no backup: name another file, or give --overwrite`,
  )
}

async function backUp(run: Run, file: string): Promise<void> {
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
        'back up the metadata: a meta node failed in the middle: throw the output away and try again',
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
    const summary = await run.store.admin.backup(file === '-' ? print : toFile, run.limits)
    progress.end()
    if (file === '-') return
    run.result({ file, ...summary }, `${file}  ${showBytes(summary.fileBytes)}\n\n${showBackup(summary)}`)
  } finally {
    progress.end()
  }
}

/** Adds `backup` and `restore`. */
export function addBackupCommands(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('backup <file>'))
    .description('write the metadata as of now into a file (or - for stdout), while the cluster serves')
    .option('--verify', 'make none, but say whether the file is a whole backup and of what; needs no cluster')
    .option('--overwrite', 'replace the file also when it is no backup')
    .addHelpText(
      'after',
      examples('holdfast backup /backups/meta.hfb', 'holdfast backup --verify /backups/meta.hfb') +
        '\n\nA backup has names and places, not the bytes of objects: those are on the storage nodes.\nExit codes of --verify: 0 whole, 6 damaged or no backup.',
    )
    .action(async (file: string, flags: CommonOptions & { verify?: boolean; overwrite?: boolean }) => {
      if (flags.verify !== true) {
        if (flags.overwrite !== true) await checkTarget(file)
        return runWithStore(surroundings, flags, (run) => backUp(run, file))
      }
      const { verifyBackup } = await import('./restore.ts')
      const summary = await verifyBackup(file, surroundings.stdin)
      const text = `whole: ${showBytes(summary.fileBytes)}\n\n${showBackup(summary)}`
      surroundings.stdout.write(`${flags.json === true ? JSON.stringify({ file, whole: true, ...summary }) : text}\n`)
    })
  program
    .command('restore <file>')
    .description('make a first meta node out of a backup, when all meta nodes are gone and the storage nodes are not')
    .option('--data <dir>', 'its directory, which is empty')
    .option('--id <m>', 'its name')
    .option('--listen <h:p>', 'where it will listen: an address that the storage nodes know as one of a meta node')
    .option('--advertise <h:p,...>', 'where others reach it (default: the listen address)')
    .option('--seen <n>', 'incarnation of the cluster that storage nodes have seen, when they say that it is higher')
    .option('--copy', 'a copy to look into: a cluster of its own, which no storage node will join')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show what caused an error')
    .addHelpText(
      'after',
      examples('holdfast restore /backups/meta.hfb --data /var/lib/holdfast/meta --id m1 --listen 10.0.0.1:7400'),
    )
    .action(async (file: string, flags: RestoreFlags) => {
      const { runRestore } = await import('./restore.ts')
      await runRestore(file, flags, surroundings)
    })
}
