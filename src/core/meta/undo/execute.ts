/** Runs the commands of undo that have no result. */

import { markKept, unmarkRestored } from '../kept/marks.ts'
import { trimKept } from '../kept/trim.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { setUndo } from './period.ts'
import { forgetKept } from './queue.ts'
import { dropSnapshot } from './snapshots.ts'
import { noteWiped, requestWipe } from './wipes.ts'

const kinds = [
  'setUndo',
  'forgetKept',
  'markKept',
  'unmarkRestored',
  'trimKept',
  'requestWipe',
  'noteWiped',
  'dropSnapshot',
] as const

export type UndoCommand = Extract<Command, { kind: (typeof kinds)[number] }>

export function isUndoCommand(command: Command): command is UndoCommand {
  return kinds.some((kind) => kind === command.kind)
}

export function executeUndoCommand(tx: Transaction, command: UndoCommand): void {
  switch (command.kind) {
    case 'setUndo':
      return setUndo(tx, command)
    case 'forgetKept':
      return forgetKept(tx, command)
    case 'dropSnapshot':
      return dropSnapshot(tx, command)
    case 'markKept':
      return markKept(tx, command.bucket)
    case 'unmarkRestored':
      return unmarkRestored(tx, command.manifests)
    case 'trimKept':
      return trimKept(tx, command)
    case 'requestWipe':
      return requestWipe(tx, command)
    case 'noteWiped':
      return noteWiped(tx, command)
  }
}
