/**
 * `holdfast help`: the usage of a command, a runbook, or the list of runbooks.
 *
 * A name such as `repair` is both a command and a topic. Then the usage is printed, followed by the runbook.
 */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import type { Surroundings } from '../context.ts'
import { examples } from '../format.ts'
import { unknownCommand, withOwnName } from './guesses.ts'
import { listCommands } from './layout.ts'
import { commandSectionOf, readTopic, topicGroups, topicNames } from './topics.ts'

export function subcommandOf(command: Command, word: string): Command | undefined {
  return command.commands.find((one) => one.name() === word || one.aliases().includes(word))
}

function listTopics(): string {
  const groups = topicGroups()
  if (groups.length === 0) throw new StoreError('NOT_FOUND', 'no help topics are installed: docs/operating is missing')
  const width = Math.max(...groups.flatMap(({ topics }) => topics.map(({ length }) => length)))
  const line = (name: string): string =>
    `  ${name.padEnd(width)}  ${/^# (.*)/.exec(readTopic(name) ?? '')?.[1] ?? ''}\n`
  const lists = groups.map(({ title, topics }) => `${title}:\n${topics.map(line).join('')}\n`)
  return `${lists.join('')}Read one with "holdfast help TOPIC".\n`
}

/** The command that the words name. Words after a command without subcommands are its arguments. Throws USAGE. */
function findCommand(program: Command, words: readonly string[]): Command {
  let command = program
  for (const [at, word] of words.entries()) {
    if (command.commands.length === 0) break
    const next = subcommandOf(command, word)
    if (next === undefined) throw unknownCommand(command, word, at === 0 ? ['commands', 'topics', ...topicNames()] : [])
    command = next
  }
  return command
}

/** The command of an anchor such as `bucket-show-bucket`: its words, and then any arguments, as in the reference of 0.3.0. */
function commandOfAnchor(parent: Command, anchor: string): Command | undefined {
  const candidates = parent.commands.filter((one) => `${anchor}-`.startsWith(`${one.name()}-`))
  const [command] = candidates.sort((a, b) => b.name().length - a.name().length)
  return command && (commandOfAnchor(command, anchor.slice(command.name().length + 1)) ?? command)
}

function showHelp(program: Command, words: readonly string[], { stdout }: Surroundings): void {
  const [name = ''] = words
  if (name === 'commands') return void stdout.write(listCommands(program))
  const command = commandOfAnchor(program, commandSectionOf(name) ?? '')
  if (command !== undefined) return command.outputHelp()
  const page = words.length !== 1 ? undefined : name === 'topics' ? listTopics() : readTopic(name)
  const showsUsage = page === undefined || subcommandOf(program, name) !== undefined
  if (showsUsage) findCommand(program, withOwnName(words)).outputHelp()
  if (page !== undefined) stdout.write(showsUsage ? `\n${page}` : page)
}

/** Adds `help` in place of Commander's own. */
export function addHelpCommand(program: Command, surroundings: Surroundings): void {
  program.helpCommand(false)
  program
    .command('help [topic...]')
    .description('show the usage of a command, or a runbook; "help topics" lists the runbooks')
    .allowUnknownOption()
    .addHelpText('after', examples('holdfast help put', 'holdfast help topics', 'holdfast help nodes/drain'))
    .action((words: string[]) => {
      const names = words.filter((word) => !word.startsWith('-'))
      showHelp(program, names, surroundings)
    })
}
