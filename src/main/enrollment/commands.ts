/** `holdfast cert import` and `holdfast master-key export`. */

import type { Command } from 'commander'
import { type CommonOptions, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'

export interface ImportFlags extends CommonOptions {
  readonly lifetime?: string
}

export function addImportCommand(cert: Command, surroundings: Surroundings): void {
  withCommon(cert.command('import [cert-dir]'))
    .description('store the CA and its key in the cluster, so that machines can join (default: ./holdfast-certs)')
    .option('--lifetime <time>', 'validity of the certificates of machines (default: unchanged, at first 365d)')
    .addHelpText('after', examples('holdfast cert import holdfast-certs'))
    .action(async (dir: string | undefined, flags: ImportFlags) =>
      (await import('./key-transfer.ts')).runImport(dir ?? './holdfast-certs', flags, surroundings),
    )
}

export function addMasterKeyCommands(program: Command, surroundings: Surroundings): void {
  const masterKey = program.command('master-key').description('save the master key, which a restore needs')
  withCommon(masterKey.command('export [file]'))
    .description('write the master key of the machine in --dir to a new file or to stdout, and record the export')
    .addHelpText('after', examples('holdfast master-key export --dir /var/lib/holdfast master.key'))
    .action(async (file: string | undefined, flags: CommonOptions) =>
      (await import('./key-transfer.ts')).runExport(file, flags, surroundings),
    )
}
