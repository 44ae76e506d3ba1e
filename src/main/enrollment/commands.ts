/** `holdfast cert import`. */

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
