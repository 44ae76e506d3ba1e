/** `holdfast master-key`. */

import type { Command } from 'commander'
import { type CommonOptions, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'

export function addMasterKeyCommands(program: Command, surroundings: Surroundings): void {
  const masterKey = program.command('master-key').description('save or rotate the master key, which a restore needs')
  withCommon(masterKey.command('export [file]'))
    .description('write the master key of the machine in --dir to a new file or to stdout, and record the export')
    .addHelpText('after', examples('holdfast master-key export --dir /var/lib/holdfast master.key'))
    .action(async (file: string | undefined, flags: CommonOptions) =>
      (await import('../enrollment/key-transfer.ts')).runExport(file, flags, surroundings),
    )
  withCommon(masterKey.command('rotate <file>'))
    .description('make the key in this file the master key; a missing file is created with a new key first')
    .option('--no-wait', 'return once the rotation has begun')
    .addHelpText('after', examples('holdfast master-key rotate --dir /var/lib/holdfast master-2.key'))
    .action(async (file: string, flags: CommonOptions & { readonly wait: boolean }) =>
      (await import('./rotate.ts')).runRotate(file, flags, surroundings),
    )
  const others = [
    ['status', 'show the check values of the master keys, and the progress of a rotation'],
    ['cancel', 'end a rotation that still waits for a meta node'],
    ['retire', 'stop accepting the older master keys now, which ends temporary keys from before the rotation'],
  ] as const
  for (const [name, description] of others) {
    withCommon(masterKey.command(name))
      .description(description)
      .addHelpText('after', examples(`holdfast master-key ${name}`))
      .action(async (flags: CommonOptions) => (await import('./rotate.ts')).runAndShow(name, flags, surroundings))
  }
}
