/** Leads from words that are no command to the command that was meant. */

import type { Command } from 'commander'
import { closest } from '../../base/suggest.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { destructive, equivalents, pointers, relatedVerbs } from './other-names.ts'

/** The first row whose typed words begin `words`, and how many those are. */
function rowOf(
  rows: Readonly<Record<string, string>>,
  words: readonly string[],
): { readonly length: number; readonly value: string } | undefined {
  for (const [typed, value] of Object.entries(rows)) {
    const wanted = typed.split(' ')
    if (wanted.every((one, at) => one.split('|').includes(words[at] ?? ''))) return { length: wanted.length, value }
  }
  return undefined
}

/** Replaces another name of a command at the start of the arguments. */
export function withOwnName(args: readonly string[]): readonly string[] {
  const row = rowOf(equivalents, args)
  return row === undefined ? args : [...row.value.split(' '), ...args.slice(row.length)]
}

function pathOf(command: Command): string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()]
}

function suggestionFor(parent: Command, word: string, topics: readonly string[]): string | undefined {
  const names = parent.commands.map((one) => one.name())
  const verbs = parent.parent === null ? undefined : relatedVerbs.find((row) => row.includes(word))
  if (verbs !== undefined) return verbs.find((verb) => names.includes(verb))
  const near = closest(word, [...names, ...topics])
  return near === undefined || (destructive.includes(near) && !topics.includes(near)) ? undefined : near
}

/** What to use in place of `word`, if it is a known guess for a subcommand of `parent`. */
export function pointerFor(parent: Command, word: string): string | undefined {
  const words = [...pathOf(parent), word]
  const row = rowOf(pointers, words)
  return row?.length === words.length ? row.value : undefined
}

/** The error for `word`, which is no subcommand of `parent`. `topics` would have been right too. */
export function unknownCommand(parent: Command, word: string, topics: readonly string[] = []): StoreError {
  const path = pathOf(parent)
  const problem = `unknown command ${quote([...path, word].join(' '))}`
  const pointer = pointerFor(parent, word)
  if (pointer !== undefined) return new StoreError('USAGE', `${problem}: ${pointer}`)
  const near = suggestionFor(parent, word, topics)
  const hint = near === undefined ? '' : ` (did you mean ${near}?)`
  const more = topics.length > 0 ? ' and "holdfast help topics"' : ''
  return new StoreError('USAGE', `${problem}${hint}: see "${['holdfast', ...path, '--help'].join(' ')}"${more}`)
}

/** What `backup` and `restore` do not do, although their names suggest it. */
export const metadataOnly = {
  backup: 'backup saves only metadata, and no objects: "holdfast archive add --to DIR" keeps copies of the data',
  restore:
    'restore rebuilds only metadata: "holdfast undo BUCKET" brings back deleted objects, and "holdfast archive get latest BUCKET --into NEW" those of an archive',
} as const
