/**
 * A strict JSON reader for policy documents. Unlike `JSON.parse`, it refuses a repeated member, which would silently
 * drop a statement or a condition. Its errors give a line and a column, and never quote the text: a file given by
 * mistake may hold a secret.
 */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

export type Json = string | number | boolean | null | readonly Json[] | JsonObject
export interface JsonObject {
  readonly [name: string]: Json | undefined
}

/** A policy needs six levels. */
const depthMax = 16
const space = /[ \t\r\n]*/y
const quoted = /"(?:[^"\\]|\\.)*"/y
const scalar = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y

/** Refuses a policy. `place` is a position or a path such as `Statement[1].Action`. */
export function refusePolicy(place: string, reason: string): never {
  throw new StoreError('INVALID_ARGUMENT', `the policy is not valid at ${place}: ${reason}`)
}

export function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** The grammar allows one value in place of a list. Returns each value with its place, and refuses an empty list. */
export function itemsOf(value: Json, place: string): (readonly [Json, string])[] {
  if (!Array.isArray(value)) return [[value, place]]
  if (value.length === 0) refusePolicy(place, 'the list is empty: give at least one value')
  return value.map((item: Json, i) => [item, `${place}[${i}]`] as const)
}

export function readJson(text: string, refuse: typeof refusePolicy = refusePolicy): Json {
  // Windows editors write a byte order mark.
  return new Reader(text.replace(/^\uFEFF/, ''), refuse).document()
}

class Reader {
  readonly #text: string
  readonly #refuse: typeof refusePolicy
  #at = 0

  constructor(text: string, refuse: typeof refusePolicy) {
    this.#refuse = refuse
    this.#text = text
  }

  document(): Json {
    const value = this.#value(0)
    this.#take(space)
    if (this.#at < this.#text.length) this.#fail('text follows the end of the JSON document')
    return value
  }

  #value(depth: number): Json {
    if (depth > depthMax) this.#fail(`the JSON is nested more than ${depthMax} levels deep`)
    if (this.#accept('{')) return this.#object(depth + 1)
    if (this.#accept('[')) return this.#array(depth + 1)
    if (this.#text[this.#at] === '"') return this.#string()
    return JSON.parse(this.#take(scalar) ?? this.#fail('expected a JSON value')) as Json
  }

  #object(depth: number): JsonObject {
    const object = Object.create(null) as Record<string, Json>
    if (this.#accept('}')) return object
    do {
      this.#take(space)
      const start = this.#at
      const name = this.#string()
      if (name in object) this.#fail(`${quote(name)} appears twice in one object: merge the two`, start)
      if (!this.#accept(':')) this.#fail('expected ":" after a JSON name')
      object[name] = this.#value(depth)
    } while (this.#accept(','))
    if (!this.#accept('}')) this.#fail('expected "," or "}" in a JSON object')
    return object
  }

  #array(depth: number): Json[] {
    const items: Json[] = []
    if (this.#accept(']')) return items
    do items.push(this.#value(depth))
    while (this.#accept(','))
    if (!this.#accept(']')) this.#fail('expected "," or "]" in a JSON list')
    return items
  }

  #string(): string {
    const start = this.#at
    const token = this.#take(quoted) ?? this.#fail('expected a JSON string in double quotes')
    let value: string
    try {
      value = JSON.parse(token) as string
    } catch {
      return this.#fail('the JSON string has a line break, a control character or an invalid escape', start)
    }
    return value.isWellFormed() ? value : this.#fail('the JSON string has half a surrogate pair', start)
  }

  #accept(character: string): boolean {
    this.#take(space)
    if (this.#text[this.#at] !== character) return false
    this.#at++
    return true
  }

  #take(token: RegExp): string | undefined {
    token.lastIndex = this.#at
    const found = token.exec(this.#text)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #fail(reason: string, at: number = this.#at): never {
    const lines = this.#text.slice(0, at).split('\n')
    return this.#refuse(`line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}`, reason)
  }
}
