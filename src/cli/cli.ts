/**
 * The command line: parses the arguments, runs one command and returns its exit code.
 * src/main supplies what this layer may not import (node commands, drivers) through `Surroundings` and `extend`.
 */

import { Command, CommanderError } from 'commander'
import { unknownVariableWarnings } from '../config/environment.ts'
import { StoreError } from '../model/errors.ts'
import { environmentOf, reportError, type Surroundings, warn } from './context.ts'
import { joinTimes } from './data/rewind/given-time.ts'
import { measureTablesWith } from './format.ts'
import { addAliases } from './help/aliases.ts'
import { groupCommands } from './help/groups.ts'
import { metadataOnly, pointerFor, unknownCommand, withOwnName } from './help/guesses.ts'
import { subcommandOf } from './help/help-command.ts'
import { formatHelp } from './help/layout.ts'
import { withHelpCommands } from './help/topics.ts'
import { isObjectCommand } from './object-commands.ts'
import { answerCompletion, completionRequest } from './shell/completion-command.ts'
import { loadDisplayWidth } from './shell/display-width.ts'

export interface CliOptions {
  readonly version: string
  /** Adds further commands. */
  readonly extend?: (program: Command) => void | Promise<void>
  /** Adds the command `name`, if it can run without the others. Otherwise it resolves to false. */
  readonly addAlone?: (program: Command, name: string) => Promise<boolean>
}

/** These print the cluster's health messages. Other commands print names of objects and files, which must stay as they are. */
const healthCommands = ['status', 'doctor', 'node', 'incident', 'repair', 'scrub']
/** These run a node, whose stderr is a JSON log. They log their warnings themselves. */
const nodeCommands = ['meta ', 'witness ', 'storage ']

/** The deepest command that the arguments name. */
interface Named {
  readonly command: Command
  /** The command path with a space after each word, such as `repair pause `. Empty for the root command. */
  readonly words: string
  /** The first word that should be a subcommand but is not. */
  readonly unknown: string | undefined
}

function namedCommand(program: Command, args: readonly string[]): Named {
  const end = args.indexOf('--')
  let command = program
  let words = ''
  let isValue = false
  for (const word of end < 0 ? args : args.slice(0, end)) {
    if (command.commands.length === 0) break
    const skip = isValue || word === 'help' || word.startsWith('-')
    isValue = !isValue && command.options.some((option) => option.required && option.long === word)
    if (skip) continue
    const next = subcommandOf(command, word)
    if (next === undefined) return { command, words, unknown: word }
    command = next
    words += `${next.name()} `
  }
  return { command, words, unknown: undefined }
}

function usageError(error: CommanderError, { command, words, unknown }: Named): StoreError {
  // A command that also runs by itself reports an unknown subcommand as an argument too many.
  const isExcess = error.code === 'commander.excessArguments' && command.registeredArguments.length === 0
  if (unknown !== undefined && (isExcess || error.code === 'commander.unknownCommand'))
    return unknownCommand(command, unknown)
  const [first = ''] = command.args
  if (isExcess && pointerFor(command, first) !== undefined) return unknownCommand(command, first)
  const scope =
    words === 'backup ' ? `; ${metadataOnly.backup}` : words === 'restore ' ? `; ${metadataOnly.restore}` : ''
  const message = error.message
    .replace(/^error: /, '')
    // An argument too many may be a secret.
    .replace(/(^too many arguments.*? but got \d+): .*/s, '$1')
    .replace(/\n\(Did you mean (.*?)\)/s, ' (did you mean $1)')
    .replace(/'([^']{77})[^']{4,}'/g, "'$1...'")
    .trim()
  return new StoreError('USAGE', `${message}: see "holdfast ${words}--help"${scope}`)
}

/**
 * Throws USAGE if help is requested for an unknown command. The parser would print the parent's help and exit with 0,
 * and a script would conclude that the command exists.
 */
function checkHelpTarget(args: readonly string[], { command, unknown }: Named): void {
  const end = args.indexOf('--')
  const before = end < 0 ? args : args.slice(0, end)
  if (before[0] === 'help' || !(before.includes('--help') || before.includes('-h'))) return
  if (unknown !== undefined) throw unknownCommand(command, unknown)
}

/** Makes messages name `holdfast help TOPIC` in place of the path of a runbook. JSON keeps the path. */
function surroundingsFor(args: readonly string[], surroundings: Surroundings): Surroundings {
  if (!healthCommands.includes(args[0] ?? '')) return surroundings
  const stdout = args.includes('--json') ? surroundings.stdout : withHelpCommands(surroundings.stdout)
  return { ...surroundings, stdout, stderr: withHelpCommands(surroundings.stderr) }
}

/** Has all commands, unless `first`, the first argument, names an object command or one that `addAlone` adds. */
export async function createProgram(surroundings: Surroundings, options: CliOptions, first = ''): Promise<Command> {
  const program = new Command('holdfast')
    .description('a replicated object store that verifies every read and repairs itself')
    .version(options.version, '--version', 'print the version')
    .showSuggestionAfterError(true)
    // Options after a command's name belong to that command, also for subcommands ("meta recover --data").
    .enablePositionalOptions()
    .exitOverride()
    .configureHelp({ formatHelp })
    .configureOutput({
      writeOut: (text) => {
        surroundings.stdout.write(text)
      },
      writeErr: (text) => {
        surroundings.stderr.write(text)
      },
      // `reportError` prints the error instead, as one line.
      outputError: () => undefined,
    })
  if (!isObjectCommand(first) && (await options.addAlone?.(program, first)) === true) return addAliases(program)
  const { addObjectCommands } = await import('./data/objects.ts')
  const { addSyncCommand } = await import('./data/sync.ts')
  addObjectCommands(program, surroundings)
  addSyncCommand(program, surroundings)
  if (isObjectCommand(first)) return addAliases(program)
  const { addOtherCommands } = await import('./other-commands.ts')
  addOtherCommands(program, surroundings)
  await options.extend?.(program)
  groupCommands(program)
  return addAliases(program)
}

/** Runs `typed` (without node and script); resolves to the exit code and never rejects. */
export async function runCli(typed: readonly string[], given: Surroundings, options: CliOptions): Promise<number> {
  const args = withOwnName(typed)
  measureTablesWith(await loadDisplayWidth())
  const surroundings = surroundingsFor(args, given)
  const program = await createProgram(surroundings, options, args[0])
  const verbose = args.includes('--verbose')
  const named = namedCommand(program, args)
  program.hook('preAction', () => {
    if (nodeCommands.includes(named.words)) return
    for (const warning of unknownVariableWarnings(environmentOf(surroundings))) warn(surroundings, warning)
  })
  try {
    if (args[0] === completionRequest) {
      await answerCompletion(program, args.slice(1), surroundings)
      return 0
    }
    checkHelpTarget(args, named)
    await program.parseAsync(joinTimes(args), { from: 'user' })
    return 0
  } catch (error) {
    if (!(error instanceof CommanderError)) return reportError(surroundings, error, verbose)
    if (error.exitCode === 0) return 0
    // `holdfast` or `holdfast chunk` alone: the help was printed.
    if (error.code === 'commander.help') return 2
    return reportError(surroundings, usageError(error, named), verbose)
  }
}
