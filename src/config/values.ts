/**
 * Parses single option values into base units, and looks them up by option name.
 *
 * Invariant: an out-of-range value is rejected with the option's name and range, never clamped.
 */

import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { ConfigOption } from './options.ts'
import {
  bareDurationWarning,
  bareSizeWarning,
  parseBareNumber,
  parseBoolean,
  parseBytes,
  parseDuration,
} from './units.ts'

/** Values of one kind of node, in base units. */
export interface ConfigValues {
  readonly byName: Readonly<Record<string, string | number | readonly string[]>>
  /** The source (flag, variable or file) of each value that is not a default, for error messages. */
  readonly places: Readonly<Record<string, string>>
  /** How numbers without a unit were read. */
  readonly warnings: readonly string[]
}

/** A number without a unit is in the base unit. */
const numberTypes = {
  duration: { parse: parseDuration, example: '500ms, 5s or 1h30m', unit: ' ms' },
  bytes: { parse: parseBytes, example: '64MiB or 10GB', unit: ' bytes' },
  count: { parse: parseBareNumber, example: 'a whole number', unit: '' },
} as const

function usage(source: string, message: string): StoreError {
  return new StoreError('USAGE', `${source}: ${message}`)
}

/** A USAGE error that names the source of the value. */
export function invalidValue({ places }: ConfigValues, name: string, message: string): StoreError {
  return usage(places[name] ?? `--${name}`, message)
}

function parseNumber(option: ConfigOption, type: 'count' | 'duration' | 'bytes', text: string, source: string): number {
  const { parse, example, unit } = numberTypes[type]
  const value = parseBareNumber(text) ?? parse(option.name.includes('-rate') ? text.replace(/\/s$/, '') : text)
  if (value === undefined)
    throw usage(source, `${quote(text)} is not a valid value of ${option.name}: write ${example}`)
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = option
  if (!Number.isInteger(value) || value < min || value > max) {
    const shown = text.length > 40 ? quote(text) : text
    throw usage(source, `${option.name} ${shown} is out of bounds: use ${min} to ${max}${unit}`)
  }
  return value
}

/** One value as written by a user, in base units. `source` says where it was written. Throws USAGE. */
export function parseOption(
  option: ConfigOption,
  written: unknown,
  source: string,
  isVerbatim = false,
): string | number | string[] {
  if (written === null) throw usage(source, `${option.name} has no value: give ${option.value}`)
  if (isVerbatim && typeof written === 'string') return option.type === 'list' ? written.split(',') : written
  if (option.form === 'optional' && written === true) return []
  if (option.type === 'list') {
    const parts = Array.isArray(written) ? written : typeof written === 'string' ? written.split(',') : undefined
    const list = parts?.map((part: unknown) => (typeof part === 'string' ? part.trim() : ''))
    if (list === undefined || list.length === 0 || list.includes('')) {
      throw usage(source, `${option.name} must be a list without empty parts: ${option.value}`)
    }
    return list
  }
  const isBoolean = option.type === 'switch' || option.type === 'flag'
  if (isBoolean && typeof written === 'boolean') return written ? 'on' : 'off'
  if (typeof written !== 'string' && typeof written !== 'number') {
    const hint = Array.isArray(written) ? ', not a list: put a value that starts with "[" in quotes' : ''
    throw usage(source, `${option.name} must be text or a number${hint}`)
  }
  // Trim, so that a Windows line ending does not become part of a directory name.
  const text = String(written).trim()
  if (option.type === 'text' || isBoolean) {
    if (text === '') throw usage(source, `${option.name} is empty: give ${option.value}`)
    return text
  }
  return parseNumber(option, option.type, text, source)
}

/** A warning if `text` has no unit and the user may have meant another one. */
export function unitWarning({ type }: ConfigOption, text: string): string | undefined {
  if (type === 'duration') return bareDurationWarning(text)
  return type === 'bytes' ? bareSizeWarning(text) : undefined
}

export function textOf(values: ConfigValues, name: string): string {
  const value = values.byName[name]
  if (typeof value !== 'string') throw usage('configuration', `${name} is missing: give --${name}`)
  return value
}

export function numberOf(values: ConfigValues, name: string): number {
  const value = values.byName[name]
  if (typeof value !== 'number') throw usage('configuration', `${name} is missing: give --${name}`)
  return value
}

export function listOf(values: ConfigValues, name: string): readonly string[] {
  const value = values.byName[name]
  if (typeof value === 'string' || typeof value === 'number' || value === undefined) {
    throw usage('configuration', `${name} is missing: give --${name}`)
  }
  return value
}

/** A boolean in any of its usual spellings. */
export function switchOf(values: ConfigValues, name: string): boolean {
  const text = textOf(values, name)
  const value = parseBoolean(text)
  if (value === undefined) throw invalidValue(values, name, `${quote(text)} is neither on nor off`)
  return value
}

/** True for the first of two words, false for the second; anything else is refused. */
export function choiceOf(values: ConfigValues, name: string, [yes, no]: readonly [string, string]): boolean {
  const value = textOf(values, name)
  if (value !== yes && value !== no) throw invalidValue(values, name, `${quote(value)} is neither ${yes} nor ${no}`)
  return value === yes
}
