/** Declares `holdfast undo`. Its code loads only when it runs. */

import { type Command, Option } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples } from '../format.ts'
import type { UndoFlags } from './undo.ts'

function checkChoice(target: string | undefined, id: string | undefined, flags: UndoFlags & { at?: string }): void {
  const refuse = (message: string): never => {
    throw new StoreError('USAGE', message)
  }
  if (flags.at !== undefined) refuse('undo needs no time: leave out --at, or use "holdfast revert TARGET --at TIME"')
  if (target === undefined && (flags.last ?? flags.all ?? flags.yes ?? flags.into) !== undefined)
    refuse('name a bucket, a folder or a key')
  if (id === undefined) return
  if ((flags.last ?? flags.all) !== undefined) refuse('give only one of an id, --last and --all')
  if (!/^[0-9a-f]{8}$/.test(id))
    refuse(
      `${quote(id)} is not an id from the list: a time needs "holdfast revert TARGET --at TIME", and a period "holdfast bucket undo BUCKET PERIOD"`,
    )
}

export function addUndoCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('undo [target] [id]'))
    .description('list the recent deletes and overwrites in bucket[/folder or key], and undo the chosen burst')
    .addOption(new Option('--last', 'choose the latest burst').conflicts('all'))
    .option('--all', 'choose every deleted object, whenever it was deleted')
    .option('--yes', 'apply the plan')
    .option('--into <bucket>', 'bring a removed bucket back under this name')
    .option('--dry-run', 'show what would be done, and change nothing')
    .addOption(new Option('--at <time>').hideHelp())
    .addHelpText(
      'after',
      examples(
        'holdfast undo photos',
        'holdfast undo photos 3fa2c1d0 --yes',
        'holdfast undo photos/2026 --last --yes',
        'holdfast undo photos/2026/cat.jpg --yes',
      ),
    )
    .action(async (target: string | undefined, id: string | undefined, flags: UndoFlags) => {
      checkChoice(target, id, flags)
      const { undo } = await import('./undo.ts')
      await runWithStore(surroundings, flags, (run) => undo(run, target, id, flags))
    })
}
