/** The fields of a JSON body. As in Go, names have no case, and null is the same as an absent field. */

import { fromUtf8 } from '../../base/bytes.ts'
import { isObject, type Json, readJson } from '../../core/auth/json.ts'
import { refuse } from './errors.ts'

function malformed(place: string, reason: string): never {
  return refuse('XMinioAdminConfigBadJSON', `The body is not valid at ${place}: ${reason}.`)
}

export class Fields {
  readonly #values: ReadonlyMap<string, Json | undefined>

  constructor(body: Uint8Array) {
    const value = readJson(fromUtf8(body) ?? malformed('the top level', 'expected UTF-8'), malformed)
    if (!isObject(value)) malformed('the top level', 'expected an object')
    this.#values = new Map(Object.entries(value).map(([name, one]) => [name.toLowerCase(), one]))
  }

  json(name: string): Json | undefined {
    return this.#values.get(name.toLowerCase()) ?? undefined
  }

  text(name: string): string {
    const value = this.json(name) ?? ''
    return typeof value === 'string' && value.isWellFormed() ? value : malformed(name, 'expected a string')
  }

  /** Without repeats. */
  texts(name: string): string[] {
    const value = this.json(name) ?? []
    if (Array.isArray(value) && value.every((one) => typeof one === 'string')) return [...new Set<string>(value)]
    return malformed(name, 'expected a list of strings')
  }

  flag(name: string): boolean {
    const value = this.json(name) ?? false
    return typeof value === 'boolean' ? value : malformed(name, 'expected true or false')
  }

  count(name: string): number {
    const value = this.json(name) ?? 0
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
    return malformed(name, 'expected a whole number below 2^53')
  }

  /** In milliseconds since 1970. MinIO writes the year 1970 or the year 1 for "never", which is 0 here. */
  time(name: string): number | undefined {
    const text = this.text(name)
    if (text === '') return undefined
    const ms = /^\d{4}-\d\d-\d\dT.+(Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN
    return Number.isNaN(ms) ? malformed(name, 'expected a time such as 2030-01-31T12:00:00Z') : Math.max(0, ms)
  }
}
