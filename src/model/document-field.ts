/**
 * Reads a parsed JSON or YAML document strictly. Each value knows its path, so that an error can say where it is.
 * No error here repeats a value, which may be a secret in the wrong place.
 */

import { closest } from '../base/suggest.ts'
import { type ErrorCode, isStoreError, StoreError } from './errors.ts'
import { quote } from './names.ts'

export type Path = readonly (string | number)[]

export class Field {
  readonly value: unknown
  readonly #path: Path
  readonly #locate: (path: Path) => string

  /** `locate` names the document in errors, with the line of the path if that is known. */
  constructor(value: unknown, locate: (path: Path) => string, path: Path = []) {
    this.value = value
    this.#locate = locate
    this.#path = path
  }

  /** Such as `team.yaml, line 3: buckets.photos`. */
  get place(): string {
    const steps = this.#path.map((step) =>
      typeof step === 'number' ? `[${step}]` : `.${/^[\w@+=.:-]{1,64}$/.test(step) ? step : quote(step)}`,
    )
    return this.#locate(this.#path) + (steps.length === 0 ? '' : `: ${steps.join('').replace(/^\./, '')}`)
  }

  get isMapping(): boolean {
    return typeof this.value === 'object' && this.value !== null && !Array.isArray(this.value)
  }

  fail(reason: string, code: ErrorCode = 'INVALID_ARGUMENT'): never {
    throw new StoreError(code, `${this.place}: ${reason}`, { outcome: 'definite' })
  }

  /** Adds this place to the error of a check that knows none. */
  check<T>(work: () => T): T {
    try {
      return work()
    } catch (error) {
      if (isStoreError(error)) this.fail(error.message)
      throw error
    }
  }

  /** Undefined unless this is a mapping or a list with that member. */
  at(step: string | number): Field | undefined {
    const { value } = this
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, step)) return undefined
    return this.#child(step, (value as Record<string | number, unknown>)[step])
  }

  /** The member, or else this field, as the place for a message. */
  near(step: string | number): Field {
    return this.at(step) ?? this
  }

  #child(step: string | number, value: unknown): Field {
    return new Field(value, this.#locate, [...this.#path, step])
  }

  entries(): [string, Field][] {
    if (!this.isMapping) this.fail('expected a mapping of names to values')
    const present = Object.entries(this.value as object).filter(([, value]) => value !== undefined)
    return present.map(([name, value]) => [name, this.#child(name, value)])
  }

  /** Refuses any other name. */
  members<Name extends string>(names: readonly Name[]): Partial<Record<Name, Field>> {
    const entries = this.entries()
    const allowed = new Set<string>(names)
    for (const [name, field] of entries) {
      if (allowed.has(name)) continue
      const similar = names.find((known) => known.toLowerCase() === name.toLowerCase()) ?? closest(name, names)
      field.fail(`unknown field: ${similar === undefined ? `use ${names.join(', ')}` : `did you mean ${similar}?`}`)
    }
    return Object.fromEntries(entries) as Partial<Record<Name, Field>>
  }

  items(): Field[] {
    if (!Array.isArray(this.value)) this.fail('expected a list')
    return this.value.map((item: unknown, at) => this.#child(at, item))
  }

  /** A text, number or boolean, as text. */
  text(): string {
    const { value } = this
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value)
    return this.fail(value === null ? 'the value is missing' : 'expected a single value')
  }

  /** Ignores case. */
  choice<Choice extends string>(choices: readonly Choice[]): Choice {
    const text = this.text().toLowerCase()
    return choices.find((one) => one.toLowerCase() === text) ?? this.fail(`use one of ${choices.join(', ')}`)
  }
}
