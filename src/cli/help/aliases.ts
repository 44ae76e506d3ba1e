/** Words that mean the same in every command. A command that has one of them accepts the others too. */

import type { Command } from 'commander'
import { subcommandOf } from './help-command.ts'

export const synonyms: readonly (readonly string[])[] = [
  ['rm', 'remove'],
  ['ls', 'list'],
  ['add', 'create'],
  ['show', 'info'],
  ['maintain', 'maintenance'],
]

export function addAliases(parent: Command): Command {
  for (const command of parent.commands) {
    const words = synonyms.find((one) => one.includes(command.name())) ?? []
    command.aliases(words.filter((word) => subcommandOf(parent, word) === undefined))
    addAliases(command)
  }
  return parent
}
