/** The definition of `holdfast export`. */

import type { Command } from 'commander'
import { withStoreFlags } from '../../cli/archive/store-flags.ts'
import type { Surroundings } from '../../cli/context.ts'
import { atOption } from '../../cli/data/rewind/past.ts'
import { examples } from '../../cli/format.ts'
import type { ExportFlags } from './flags.ts'

export function addExportCommand(program: Command, surroundings: Surroundings): void {
  const command = program
    .command('export [bucket/prefix...]')
    .description('turn data disks or an archive into ordinary files, without a cluster')
    .option('--disk <dir...>', 'data disks of any machines of one cluster; they are only read')
    .option('--from <archive>', 'an archive, in place of disks')
    .option('--into <dir>', 'new or empty directory for the files, or that of an earlier export')
    .option('--check', 'read and verify all, and write no file')
    .addOption(atOption('the state at this time'))
    .option('--backup <file>', 'with --disk: start from this backup of the metadata')
    .option('--point <id>', 'with --from: this point (default: the newest)')
    .option('--master-key-file <file>', 'for encrypted objects and for an archive (default: HOLDFAST_MASTER_KEY)')
    .option('--scratch <dir>', 'directory for a temporary copy of the metadata (default: TMPDIR, then /tmp)')
  withStoreFlags(command)
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      `${examples(
        'holdfast export --disk /mnt/a /mnt/b --into ./out',
        'holdfast export photos/2026/ --disk /mnt/a --into ./out --at 3h',
        'holdfast export --from https://s3.example/vault --master-key-file master.key --into ./out',
        'holdfast export --disk /mnt/a /mnt/b --check',
      )}\n\nRepeat the command to continue. Volumes are in the bucket _volumes.\nExit code 6: an object failed, the metadata is incomplete or the target is full.`,
    )
    .action(async (wanted: string[], flags: ExportFlags) =>
      (await import('./run.ts')).runExport(wanted, flags, surroundings),
    )
}
