/** What commands demand beyond their parser's rules. Their actions check it, mostly because there is a choice. */

import type { Command } from 'commander'

const argument = 'an argument'
const bucketOrAll = [[argument, '--all']]

/** A command needs one of each list. */
const needs: Readonly<Record<string, readonly (readonly string[])[]>> = {
  'archive get': [['--into', '--cancel']],
  export: [
    ['--disk', '--from'],
    ['--into', '--check'],
  ],
  'meta recover': [['--data'], ['--id']],
  'migrate cancel': bucketOrAll,
  'migrate finish': bucketOrAll,
  'migrate plan': bucketOrAll,
  'migrate start': bucketOrAll,
  'migrate verify': bucketOrAll,
  'profile add': [['--meta']],
  'quota set': [
    [argument, '--cluster'],
    ['--bytes', '--objects'],
  ],
  'repair set': [['--preset', '--rate']],
  restore: [[argument, '--from-disk'], ['--data'], ['--id', '--copy'], ['--listen', '--copy']],
  revert: [['--at', '--version-id']],
}

function pathOf(command: Command): string {
  return command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()
}

/** `command` has just parsed `words`. */
export function unmetNeed(command: Command, words: readonly string[]): string | undefined {
  const isGiven = (name: string): boolean =>
    name === argument ? command.args.length > 0 : words.some((word) => word.split('=')[0] === name)
  const unmet = needs[pathOf(command)]?.find((choices) => !choices.some(isGiven))
  return unmet && `the command needs ${unmet.join(' or ')}`
}
