/** Lays out `--help` in 80 columns. */

import { type Command, Help, type Option } from 'commander'
import { helpColumns, wrapped } from '../format.ts'
import { firstCommands, mainCommands } from './groups.ts'

/** A longer term gets a line of its own. */
const termMax = 24
const commonNames = ['json', 'timeout', 'meta', 'profile', 'dir', 'ca', 'cert', 'cert-key', 'verbose', 'help']

type Row = readonly [term: string, text: string]

function section(heading: string, rows: readonly Row[]): string[] {
  const width = Math.max(4, ...rows.map(([{ length }]) => length).filter((length) => length <= termMax))
  const newLine = `\n${' '.repeat(width + 4)}`
  const lines = rows.map(([term, text]) => {
    const start = term.length > width ? term + newLine : term.padEnd(width + 2)
    return `  ${start}${wrapped(text.split(/\s+/), helpColumns - width - 4).join(newLine)}`.trimEnd()
  })
  return rows.length === 0 ? [] : [[heading, ...lines].join('\n')]
}

function groupsOf(program: Command): [heading: string, commands: Command[]][] {
  const commands = new Help().visibleCommands(program)
  const headingOf = (command: Command): string => command.helpGroup() || 'Commands:'
  return [...new Set(commands.map(headingOf))].map((heading) => [
    heading,
    commands.filter((one) => headingOf(one) === heading),
  ])
}

/** Every command with its description. */
export function listCommands(program: Command): string {
  const rowOf = (command: Command): Row => [command.name(), command.description()]
  const sections = groupsOf(program).flatMap(([heading, commands]) => section(heading, commands.map(rowOf)))
  return `${sections.join('\n\n')}\n`
}

function overview(program: Command): string[] {
  const groups = groupsOf(program).flatMap(([heading, all]): Row[] => {
    const names = all.map((one) => one.name()).filter((name) => mainCommands.includes(name))
    return names.length === 0 ? [] : [[heading, names.join(' ')]]
  })
  return [
    ...section('Start here:', Object.entries(firstCommands)),
    ...section('Main commands:', groups),
    'Each command has --help. "holdfast help commands" describes these and the rest.\n' +
      '"holdfast help topics" lists the guides. --version prints the version.',
  ]
}

function details(command: Command, help: Help): string[] {
  const options = help.visibleOptions(command)
  // In a node or an offline tool, these names have meanings of their own.
  const isClient = ['--meta', '--profile'].every((flag) => options.some(({ long }) => long === flag))
  const common = options.filter((option) => isClient && commonNames.includes(option.name()))
  const optionRow = (option: Option): Row => [option.flags, help.optionDescription(option)]
  const commandRow = (one: Command): Row => [
    help.subcommandTerm(one).replace(/^([\w-]+)\S*( \[options\])?/, '$1'),
    one.description(),
  ]
  return [
    ...section('Commands:', help.visibleCommands(command).map(commandRow)),
    ...section(
      'Arguments:',
      help.visibleArguments(command).map((one) => [one.name(), help.argumentDescription(one)]),
    ),
    ...section('Options:', options.filter((option) => !common.includes(option)).map(optionRow)),
    ...section('Common options:', common.map(optionRow)),
  ]
}

export function formatHelp(command: Command, help: Help): string {
  const blocks = [
    `Usage: ${wrapped(help.commandUsage(command).split(' '), helpColumns - 7).join('\n       ')}`,
    wrapped(command.description().split(/\s+/), helpColumns).join('\n'),
    ...(command.parent === null ? overview(command) : details(command, help)),
  ]
  return `${blocks.join('\n\n')}\n`
}
