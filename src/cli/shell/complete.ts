/**
 * Works out what can follow on a command line, from the Commander tree. No cluster is contacted.
 */

import type { Command, Option } from 'commander'
import type { Environment } from '../../config/environment.ts'
import { Profiles } from '../../config/profiles.ts'
import { repairPresets, writeConcerns } from '../../model/states.ts'
import { subcommandOf } from '../help/help-command.ts'
import { topicNames } from '../help/topics.ts'

export interface Candidate {
  readonly word: string
  readonly description?: string
}

/** The shell completes local paths itself, because it knows how to quote them. */
export type Completion = readonly Candidate[] | 'files' | 'directories'

const commonSchemes = ['2+2', '4+2', '6+3', '8+4']

/** Their arguments can be local paths or objects. */
const transferCommands = ['put', 'get', 'cp', 'mv', 'sync']

interface Position {
  readonly command: Command
  /** The arguments that the command has so far. */
  readonly operands: readonly string[]
  /** The option whose value comes next. */
  readonly pending: Option | undefined
  /** False after `--`. */
  readonly takesOptions: boolean
}

function optionOf(command: Command, word: string): Option | undefined {
  return command.options.find((option) => option.long === word || option.short === word)
}

function locate(program: Command, words: readonly string[]): Position {
  let command = program
  const operands: string[] = []
  let pending: Option | undefined
  let takesOptions = true
  for (const word of words) {
    const isOption = takesOptions && /^-./.test(word)
    if (pending !== undefined && (pending.required || !isOption)) pending = undefined
    else if (isOption) {
      const option = optionOf(command, word)
      pending = option !== undefined && (option.required || option.optional) ? option : undefined
      takesOptions = word !== '--'
    } else {
      const next = operands.length === 0 ? subcommandOf(command, word) : undefined
      if (next === undefined) operands.push(word)
      else command = next
    }
  }
  return { command, operands, pending, takesOptions }
}

function plain(words: readonly string[]): Candidate[] {
  return words.map((word) => ({ word }))
}

function subcommands(command: Command): Candidate[] {
  const visible = command.createHelp().visibleCommands(command)
  return visible.map((one) => ({ word: one.name(), description: one.description() }))
}

/** The values of an option or argument, by the placeholder that its usage shows. */
async function valuesOf(placeholder: string, environment: Environment): Promise<Completion> {
  if (/^[a-z]+(\|[a-z]+)+$/.test(placeholder)) return plain(placeholder.split('|'))
  switch (/^[a-z]*/.exec(placeholder)?.[0]) {
    case 'file':
      return 'files'
    case 'dir':
      return 'directories'
    case 'profile':
      return plain(new Profiles(environment).names())
    case 'concern':
      return plain(writeConcerns)
    case 'preset':
      return plain(repairPresets)
    case 'scheme':
      return plain(commonSchemes)
    case 'scenario':
      return plain((await import('../../drills/scenarios.ts')).allDrills.map(({ name }) => name))
    default:
      return []
  }
}

async function optionValues(option: Option, environment: Environment): Promise<Completion> {
  if (option.argChoices !== undefined) return plain(option.argChoices)
  const placeholder = /[<[](.*)[>\]]/.exec(option.flags)?.[1] ?? ''
  return valuesOf(placeholder === 'name' ? option.name() : placeholder, environment)
}

async function operandValues({ command, operands }: Position, environment: Environment): Promise<Completion> {
  const { parent, registeredArguments } = command
  const isTopLevel = parent !== null && parent.parent === null
  if (isTopLevel && command.name() === 'help') {
    if (operands.length === 0) return [...subcommands(parent), ...plain(['commands', 'topics', ...topicNames()])]
    const target = locate(parent, operands)
    return target.operands.length === 0 ? subcommands(target.command) : []
  }
  if (isTopLevel && transferCommands.includes(command.name())) return 'files'
  const last = registeredArguments.at(-1)
  const argument = registeredArguments[operands.length] ?? (last?.variadic === true ? last : undefined)
  const choices = argument?.argChoices
  const values = choices === undefined ? await valuesOf(argument?.name() ?? '', environment) : plain(choices)
  return typeof values === 'string' || operands.length > 0 ? values : [...subcommands(command), ...values]
}

/**
 * `words` are those after `holdfast`; the last is the one under the cursor and may be empty. For `--option=value`, the
 * candidates are values without the option.
 */
export async function complete(
  program: Command,
  words: readonly string[],
  environment: Environment,
): Promise<Completion> {
  const current = words.at(-1) ?? ''
  const position = locate(program, words.slice(0, -1))
  const { command, pending } = position
  const isOption = position.takesOptions && current.startsWith('-') && pending?.required !== true
  const [, flag, value = current] = (isOption ? /^(--[^=]+)=(.*)$/s.exec(current) : null) ?? []
  let all: Completion
  if (flag !== undefined) {
    const option = optionOf(command, flag)
    all = option === undefined ? [] : await optionValues(option, environment)
  } else if (isOption) {
    const options = command.createHelp().visibleOptions(command)
    all = options.map(({ long, short, description }) => ({ word: long ?? short ?? '', description }))
  } else if (pending !== undefined) all = await optionValues(pending, environment)
  else all = await operandValues(position, environment)
  if (typeof all === 'string') return all
  return all.filter(({ word }, at) => word.startsWith(value) && all.findIndex((one) => one.word === word) === at)
}
