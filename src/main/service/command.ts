/**
 * Makes a command from an option table, for everything that runs until it is stopped. It merges flags, variables and
 * the --config file, and handles stop signals. The code of a service loads only when it runs.
 */

import type { Command, Option } from 'commander'
import { environmentOf, type Surroundings, warn } from '../../cli/context.ts'
import { unknownCommand } from '../../cli/help/guesses.ts'
import type { Environment } from '../../config/environment.ts'
import { loadConfig } from '../../config/load.ts'
import type { ConfigOption } from '../../config/options.ts'
import { type ConfigValues, switchOf } from '../../config/values.ts'
import { endWithStdin, stopSignal, stopWithStdin, surviveHangup } from '../process/stop-signal.ts'

/** What a service gets from the process that runs it. */
export interface Start {
  /** The caller reports `values.warnings`. */
  readonly values: ConfigValues
  readonly environment: Environment
  /** Resolves at the first stop signal. */
  readonly stopped: Promise<NodeJS.Signals>
  /** True if other services run in this process. */
  readonly sharesProcess: boolean
  /** Prints `json` if the option `json` is on, otherwise `text`. */
  ready(json: object, text: string): void
  warn(message: string): void
}

export interface Service {
  readonly options: readonly ConfigOption[]
  /** Options that are accepted but not shown in the help. */
  readonly hidden?: (option: ConfigOption) => boolean
  /** The part of the environment that may set options. Default: all. */
  readonly variables?: (environment: Environment) => Environment
  /** True if SIGHUP ends it only in a terminal. */
  readonly survivesHangup?: boolean
  /** Resolves when the service has stopped. */
  run(start: Start): Promise<void>
}

export function camelCase(name: string): string {
  return name.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase())
}

/** The flag with its placeholder, as the help shows it. */
function flagText({ name, type, value, form }: ConfigOption): string {
  if (type === 'flag') return `--${name}`
  const placeholder = `${value.toLowerCase()}${form === 'words' ? '...' : ''}`
  return form === 'optional' ? `--${name} [${placeholder}]` : `--${name} <${placeholder}>`
}

function flagOf(command: Command, option: ConfigOption): Option {
  const { type, fallback, form, doc } = option
  const shown = fallback === undefined || type === 'flag' ? '' : ` (default: ${fallback})`
  const made = command.createOption(flagText(option), `${doc}${shown}`)
  // The parser would take a placeholder such as "h:p,..." to mean several words.
  made.variadic = form === 'words'
  if (type !== 'list' || form === 'last') return made
  return made.argParser((value: string, earlier: unknown) =>
    typeof earlier === 'string' ? `${earlier},${value}` : value,
  )
}

export function addFlags(command: Command, { options, hidden }: Service): Command {
  for (const option of options) command.addOption(flagOf(command, option).hideHelp(hidden?.(option) === true))
  return command
    .option('--config <file>', 'JSON or YAML file with these options; flags and HOLDFAST_* variables override it')
    .addOption(command.createOption(`--${endWithStdin}`).hideHelp())
}

/** The options of a `command` that has parsed its words. Throws USAGE or IO. */
export function valuesOf(command: Command, { options, variables }: Service, environment: Environment): ConfigValues {
  const given = command.opts<Record<string, unknown> & { config?: string }>()
  const flags = Object.fromEntries(options.map(({ name }) => [name, given[camelCase(name)]]))
  return loadConfig(options, { flags, environment: variables?.(environment) ?? environment, file: given.config })
}

/** Throws USAGE for an unknown subcommand. */
function checkWords(command: Command): void {
  const [word] = command.args
  if (word !== undefined) throw unknownCommand(command, word)
}

/** Gives `command` the flags of `service`, and makes it run the service until SIGTERM or Ctrl-C. */
export function declareService(command: Command, service: Service, surroundings: Surroundings): Command {
  return addFlags(command, service).action(async (given: Record<string, unknown>) => {
    checkWords(command)
    const environment = environmentOf(surroundings)
    const values = valuesOf(command, service, environment)
    const isJson = values.byName['json'] !== undefined && switchOf(values, 'json')
    if (given[camelCase(endWithStdin)] === true) stopWithStdin()
    if (service.survivesHangup === true) surviveHangup()
    await service.run({
      values,
      environment,
      stopped: stopSignal(),
      sharesProcess: false,
      ready: (json, text) => void surroundings.stdout.write(`${isJson ? JSON.stringify(json) : text}\n`),
      warn: (message) => warn(surroundings, message),
    })
  })
}
