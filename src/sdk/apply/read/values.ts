/** Reads the kinds of values that all sections of the file have. */

import { bareSizeWarning, parseBoolean, parseBytes, parseDuration } from '../../../config/units.ts'
import { type Policy, policyWarnings } from '../../../core/auth/policy.ts'
import type { Field } from '../../../model/document-field.ts'
import type { ApplyFile } from '../types.ts'

export type References = Pick<ApplyFile, 'resolve'>

/** Something that the file names. A property that is undefined stays as it is. */
export interface Named {
  readonly name: string
  readonly field: Field
}

/** A name without a value has no members. */
export function membersOf<Name extends string>(
  field: Field | undefined,
  names: readonly Name[],
): Partial<Record<Name, Field>> {
  return field === undefined || field.value === null ? {} : field.members(names)
}

export function required(parent: Field, name: string): Field {
  return parent.at(name) ?? parent.fail(`${name} is missing`)
}

/** One value counts as a list of one. */
export function listOf(field: Field): Field[] {
  if (field.value === null) field.fail('the value is missing: write [] for an empty list')
  return Array.isArray(field.value) ? field.items() : [field]
}

function switchOf(field: Field): boolean | undefined {
  return typeof field.value === 'object' ? undefined : parseBoolean(field.text())
}

export function flagOf(field: Field): boolean {
  return switchOf(field) ?? field.fail('use on or off')
}

/** Null for `none` or `off`. A missing value is refused, because a file that was cut short must not remove a setting. */
export function unlessOff<T>(field: Field | undefined, read: (field: Field) => T): T | null | undefined {
  if (field === undefined) return undefined
  const { value } = field
  if (value === null) field.fail('the value is missing: write none to remove the setting')
  // A limit of 0 reads as "nothing is allowed".
  if (value === 0 || value === '0') field.fail('0 is not allowed: write none to remove the setting')
  const isNone = Array.isArray(value) ? value.length === 0 : typeof value === 'string' && value.toLowerCase() === 'none'
  return isNone || switchOf(field) === false ? null : read(field)
}

/** For a setting that is `on`, or a mapping of options. */
export function optionsOf<Name extends string>(field: Field, names: readonly Name[]): Partial<Record<Name, Field>> {
  if (field.isMapping) return field.members(names)
  return switchOf(field) === true ? {} : field.fail(`use on, off, or a mapping of ${names.join(', ')}`)
}

export function countOf(field: Field): number {
  const text = field.text().replace(/(?<=\d)_(?=\d)/g, '')
  return /^[1-9]\d{0,14}$/.test(text) ? Number(text) : field.fail('expected a whole number above 0')
}

export function bytesOf(field: Field): number {
  const bytes = parseBytes(field.text()) ?? 0
  if (bytes > 0 && Number.isSafeInteger(bytes) && bareSizeWarning(field.text()) === undefined) return bytes
  return field.fail('expected a size above 0 with its unit, such as 500GB or 2TiB')
}

export function durationOf(field: Field): number {
  const ms = parseDuration(field.text())
  return ms !== undefined && Number.isSafeInteger(ms)
    ? ms
    : field.fail('expected a time with its unit, such as 12h or 7d')
}

/** The text of a document that is given as `file: PATH` or as JSON text. Undefined if it is written as YAML. */
export function documentText(field: Field, { resolve }: References): string | undefined {
  if (typeof field.value === 'string') {
    return /^\s*[[{]/.test(field.value) ? field.value : field.fail('expected a document, or { file: PATH }')
  }
  const path = field.at('file') && field.members(['file']).file?.text()
  return path === undefined ? undefined : field.check(() => resolve('file', path))
}

export function secretOf(field: Field, { resolve }: References): string {
  const [first, second] = field.isMapping ? field.entries() : []
  const [kind, value] = first ?? []
  if (value === undefined || second !== undefined || (kind !== 'env' && kind !== 'file')) {
    return field.fail('a secret is given only by reference: write { env: VARIABLE } or { file: PATH }')
  }
  const name = value.text()
  return field.check(() => resolve(kind, name).trim())
}

export interface PolicyText {
  readonly text: string
  readonly warnings: readonly string[]
}

export function policyOf(field: Field, references: References, parse: (text: string) => Policy): PolicyText {
  const text = documentText(field, references) ?? JSON.stringify(field.value)
  try {
    return { text, warnings: policyWarnings(parse(text)) }
  } catch (error) {
    // The parser names a place such as `Statement[1].Action`, whose line is known if the policy is written as YAML.
    const steps = / at ([A-Z][\w.[\]]*)/.exec((error as Error).message)?.[1]?.match(/\w+/g) ?? []
    const nearest = steps.reduce((at, step) => at.near(/^\d+$/.test(step) ? Number(step) : step), field)
    return nearest.check(() => {
      throw error
    })
  }
}
