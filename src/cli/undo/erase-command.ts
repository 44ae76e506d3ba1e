/** Declares `holdfast erase`. Its code loads only when it runs. */

import type { Command } from 'commander'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import type { EraseFlags } from './erase.ts'
import { parseSelection, type SelectionFlags } from './selection.ts'

export function addEraseCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('erase <target>'))
    .description('permanently remove every version of bucket/key, also those that undo keeps')
    .option('-r, --recursive', 'erase everything below bucket[/prefix]')
    .option('--deleted-only', 'erase only what undo keeps; objects and their old versions stay')
    .option('--yes', 'apply the plan; this cannot be undone')
    .option('--dry-run', 'show what would be done, and change nothing')
    .addHelpText('after', examples('holdfast erase site/.env', 'holdfast erase photos/users/42 -r --yes'))
    .action(async (target: string, flags: CommonOptions & SelectionFlags & EraseFlags) => {
      const selection = parseSelection(target, flags)
      const { erase } = await import('./erase.ts')
      await runWithStore(surroundings, flags, (run) => erase(run, selection, flags))
    })
}
