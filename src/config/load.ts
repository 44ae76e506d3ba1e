/**
 * Merges the configuration of a node or service. Flags win over the environment, the environment over the file, and the file over
 * the defaults. Each value is checked against its row in options/.
 *
 * Invariant: an unknown or repeated key in the file is an error, because a setting must never silently do nothing.
 */

import { closest } from '../base/suggest.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { readConfigFile } from './config-file.ts'
import { type Environment, environmentName, isServiceLink } from './environment.ts'
import type { ConfigOption } from './options.ts'
import { type ConfigValues, parseOption, unitWarning } from './values.ts'

/** Values allowed only as flags. If `empty-disk: accept` persisted, a later start could format an empty mount point. */
const flagOnlyValues: Readonly<Record<string, string>> = { 'empty-disk': 'accept' }

export interface ConfigSources {
  /** Flags that were given, by option name. */
  readonly flags: Readonly<Record<string, unknown>>
  readonly environment: Environment
  /** Path of the --config file, when given. */
  readonly file?: string | undefined
}

function missingMessage(missing: readonly ConfigOption[]): string {
  const names = missing.map(({ name }) => name).join(', ')
  const flags = missing.map(({ name, value }) => `--${name} ${value}`).join(' ')
  const variables = missing.map(({ name }) => environmentName(name)).join(', ')
  return `${names} ${missing.length === 1 ? 'is' : 'are'} missing: give ${flags}, or use ${variables} or the --config file`
}

/** `gc-grace`, `gc_grace` and `gcGrace` are one key. */
function foldKey(key: string): string {
  return key.replace(/(?<=.)[-_]/g, '').toLowerCase()
}

/** What the file sets. Throws USAGE for an unknown or repeated key. */
function fileValues(options: readonly ConfigOption[], path: string): Map<ConfigOption, unknown> {
  const values = new Map<ConfigOption, unknown>()
  for (const [key, written] of readConfigFile(path)) {
    const option = options.find(({ name }) => foldKey(name) === foldKey(key))
    if (option === undefined) {
      const near = closest(
        key,
        options.map(({ name }) => name),
      )
      const hint = near === undefined ? '' : `: did you mean ${near}?`
      throw new StoreError('USAGE', `${path}: unknown key ${quote(key)}${hint}`)
    }
    if (values.has(option)) {
      throw new StoreError('USAGE', `${path}: duplicate key ${quote(key)}: set ${option.name} only once`)
    }
    if (option.flagOnly) {
      throw new StoreError(
        'USAGE',
        `${path}: ${option.name} is only allowed as a flag: remove it, and give --${option.name}`,
      )
    }
    values.set(option, written)
  }
  return values
}

/** All values of the options, in base units. Throws USAGE for unknown keys and bad values, IO for an unreadable file. */
export function loadConfig(options: readonly ConfigOption[], sources: ConfigSources): ConfigValues {
  const values: Record<string, string | number | readonly string[]> = {}
  const places: Record<string, string> = {}
  const warnings = new Map<string, string>()
  const set = (option: ConfigOption, written: unknown, source: string): void => {
    const { name } = option
    values[name] = parseOption(option, written, source, option.verbatim === true && source !== sources.file)
    if (values[name] === flagOnlyValues[name] && source !== `--${name}`) {
      const advice = `remove it and start the node once with --${name} ${flagOnlyValues[name]}`
      throw new StoreError(
        'USAGE',
        `${source}: ${name}: ${quote(String(written))} is only allowed as a flag: ${advice}`,
      )
    }
    places[name] = source === sources.file ? `${source}: ${name}` : source
    const warning = unitWarning(option, String(written))
    if (warning === undefined) warnings.delete(name)
    else warnings.set(name, `${places[name]}: ${warning}`)
  }
  for (const option of options) {
    if (option.fallback !== undefined) values[option.name] = parseOption(option, option.fallback, 'default')
  }
  if (sources.file !== undefined) {
    for (const [option, written] of fileValues(options, sources.file)) set(option, written, sources.file)
  }
  for (const option of options) {
    const variable = environmentName(option.name)
    const inherited = sources.environment[variable] ?? ''
    if (inherited !== '' && !option.flagOnly && !isServiceLink(variable, inherited)) set(option, inherited, variable)
    const flag = sources.flags[option.name]
    if (flag !== undefined) set(option, flag, `--${option.name}`)
  }
  const missing = options.filter((option) => option.required === true && values[option.name] === undefined)
  if (missing.length > 0) throw new StoreError('USAGE', missingMessage(missing))
  return { byName: values, places, warnings: [...warnings.values()] }
}
