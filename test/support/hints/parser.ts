/** Judges a command line with the CLI's own parser. No command runs. */

import { type Command, CommanderError } from 'commander'
import { subcommandOf } from '../../../src/cli/help/help-command.ts'
import { headingsOf, readTopic } from '../../../src/cli/help/topics.ts'
import { hole, type Mention } from './mentions.ts'
import { unmetNeed } from './needs.ts'

/** Ends a parse before the command's action. */
class Accepted extends Error {
  readonly command: Command

  constructor(command: Command) {
    super('accepted')
    this.command = command
  }
}

const everyCommand = (command: Command): Command[] => [command, ...command.commands.flatMap(everyCommand)]
const isPlaceholder = (word: string): boolean => word.includes(hole) || /^[A-Z]+$/.test(word)

export class Parser {
  readonly #program: Command
  readonly #flags: ReadonlySet<string | undefined>

  constructor(program: Command) {
    this.#program = program
    this.#flags = new Set([
      '--help',
      ...everyCommand(program).flatMap(({ options }) => options.map(({ long }) => long)),
    ])
    for (const command of everyCommand(program)) command.showSuggestionAfterError(false)
    program.hook('preAction', (_, command) => {
      throw new Accepted(command)
    })
  }

  /** The deepest command that the words name, and the words after its name. */
  #find(words: readonly string[]): { readonly command: Command; readonly rest: readonly string[] } {
    let command = this.#program
    let depth = 0
    for (let next; (next = subcommandOf(command, words[depth] ?? '')) !== undefined; depth++) command = next
    return { command, rest: words.slice(depth) }
  }

  /** A first word such as `get` is not enough: a subcommand or a flag must follow. */
  readonly isCommand = (words: readonly string[]): boolean => {
    const depth = words.length - this.#find(words).rest.length
    return depth > 1 || (depth === 1 && words.some((word) => word.startsWith('--')))
  }

  /** Undefined if the CLI accepts what is mentioned. A flag alone must belong to the command `only`, if that is given. */
  problemOf({ words, kind }: Pick<Mention, 'words' | 'kind'>, only?: string): string | undefined {
    if (kind === 'flag') return this.#flagProblem(words[0], only)
    const { command, rest } = this.#find(words)
    const [next] = rest
    if (command.name() === 'help') return this.#helpProblem(rest.filter((word, at) => at === 0 || word !== hole))
    if (command.commands.length > 0 && next !== undefined && !next.startsWith('-')) {
      if (isPlaceholder(next)) return undefined
      if (command.registeredArguments.length === 0) return `unknown command '${next}'`
    }
    if (rest.includes('--help') || next === '--version') return undefined
    if (next === undefined && (kind !== 'line' || command.commands.length > 0)) return undefined
    const isOpen = rest.includes(hole)
    const known = words.filter((word) => !(word.startsWith('-') && word.split('=')[0]?.includes(hole)))
    return this.#parse(known, { mayLack: kind === 'name' || known.length < words.length, mayExceed: isOpen })
  }

  #flagProblem(flag: string | undefined, only: string | undefined): string | undefined {
    if (only === undefined) return this.#flags.has(flag) ? undefined : 'no command has this flag'
    const { options } = this.#find([only]).command
    return options.some(({ long }) => long === flag) ? undefined : `${only} does not have this flag`
  }

  #parse(words: readonly string[], leeway: { mayLack: boolean; mayExceed: boolean }): string | undefined {
    try {
      this.#program.parse(words, { from: 'user' })
      return undefined
    } catch (error) {
      if (error instanceof Accepted) return leeway.mayLack ? undefined : unmetNeed(error.command, words)
      if (!(error instanceof CommanderError)) throw error
      const code = error.code.replace('commander.', '')
      if (code === 'excessArguments' && leeway.mayExceed) return undefined
      if (code === 'invalidArgument' && words.some(isPlaceholder)) return undefined
      if (leeway.mayLack && (code === 'missingArgument' || code === 'optionMissingArgument')) {
        return this.#parse([...words, hole], leeway)
      }
      // The parser reports a missing option before an unknown one.
      const missing = code === 'missingMandatoryOptionValue' ? /--[\w-]+/.exec(error.message)?.[0] : undefined
      if (leeway.mayLack && missing !== undefined) return this.#parse([...words, missing, hole], leeway)
      return error.message.replace('error: ', '')
    }
  }

  #helpProblem([topic, ...more]: readonly string[]): string | undefined {
    if (topic === undefined || ['topics', 'commands'].includes(topic) || topic.split('/').some(isPlaceholder))
      return undefined
    if (this.#find([topic, ...more]).rest.length === 0) return undefined
    const [name = '', anchor] = topic.split('/')
    const page = readTopic(name)
    const exists = page !== undefined && (anchor === undefined || headingsOf(page).some((one) => one.anchor === anchor))
    return exists && more.length === 0 ? undefined : 'there is no such help topic'
  }
}
