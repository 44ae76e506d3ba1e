/** `disk`: lists, adds, replaces and removes the disks of any machine. */

import type { Command } from 'commander'
import type { DiskAction } from '../../model/disks/changes.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import { showDirected, showDisks } from './text.ts'
import { followWork, isCheck, isDrain, tellWork } from '../tasks/work.ts'

interface DiskFlags extends CommonOptions {
  readonly yes?: boolean
  readonly with?: string
  readonly sharedFilesystem?: boolean
}

const shared = ['--shared-filesystem', 'accept a directory on the filesystem of the system or of another disk'] as const
const restarts = ['--yes', 'restart the storage node even if a read-only disk has the only copy of a chunk'] as const

export function addDiskCommands(program: Command, surroundings: Surroundings): void {
  const disk = program.command('disk').description('disks: list, add, replace, remove')
  withCommon(disk.command('ls'))
    .description('list disks by machine, path and serial number, with their SMART state')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const disks = await run.store.admin.disks.list(run.limits)
        run.result(disks, showDisks(disks))
        if (disks.some(({ draining }) => draining)) await tellWork(run, isDrain)
      }),
    )
  const add = (action: DiskAction, description: string, ...lines: readonly string[]): Command =>
    withCommon(disk.command(`${action} <disk>`))
      .description(description)
      .addHelpText('after', examples(...lines))
      .action((name: string, flags: DiskFlags) =>
        runWithStore(surroundings, flags, async (run) => {
          const options = {
            ...run.limits,
            force: flags.yes,
            newPath: flags.with,
            sharedFilesystem: flags.sharedFilesystem,
          }
          const done = await followWork(run, isCheck, () => run.store.admin.disks[action](name, options))
          run.result(done, showDirected(action, done))
        }),
      )
  add('add', 'use an empty directory, or a former disk of that machine', 'holdfast disk add b:/disks/c')
    .option(...shared)
    .option(...restarts)
  add(
    'replace',
    'use a new drive and remove the old disk, given by number, serial number or MACHINE:PATH',
    'holdfast disk replace b:/disks/a         # the new drive is mounted there',
    'holdfast disk replace 3 --with /disks/c  # a working disk is drained',
  )
    .option('--with <path>', 'where the new drive is mounted (default: the path of the old one)')
    .option(...shared)
    .option('--yes', 'give up the chunks whose only copy is on a disk that does not work')
  add('remove', 'go on without a disk; one that works is drained first', 'holdfast disk remove b:/disks/a').option(
    '--yes',
    'accept less redundancy, and the loss of last replicas on a disk that does not work',
  )
  add('activate', 'open a failed or read-only disk again, or end its drain', 'holdfast disk activate 3').option(
    ...restarts,
  )
}
