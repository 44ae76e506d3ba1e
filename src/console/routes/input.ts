/** The parameters of a request. Each method throws INVALID_ARGUMENT for a missing or malformed value. */

import { StoreError } from '../../model/errors.ts'
import { checkBucketName, quote } from '../../model/names.ts'

export class Input {
  readonly #values: ReadonlyMap<string, unknown>

  constructor(values: Iterable<readonly [string, unknown]>) {
    this.#values = new Map(values)
  }

  /** Parses a JSON object. An empty body has no fields. The error never quotes the body, which may hold a secret. */
  static fromJson(body: Uint8Array): Input {
    try {
      const value: unknown = body.length === 0 ? {} : JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body))
      if (typeof value === 'object' && value !== null && !Array.isArray(value)) return new Input(Object.entries(value))
    } catch {
      // Reported below.
    }
    throw new StoreError('INVALID_ARGUMENT', 'the body of the request is not a JSON object')
  }

  /** Default: empty. */
  optional(name: string): string {
    const value = this.#values.get(name) ?? ''
    if (typeof value === 'string') return value
    throw new StoreError('INVALID_ARGUMENT', `the ${name} parameter is not a string`)
  }

  /** The `bucket` parameter of a request that changes an object. The reserved bucket of volumes is refused. */
  userBucket(): string {
    const name = this.text('bucket')
    checkBucketName(name)
    return name
  }

  text(name: string): string {
    const value = this.optional(name)
    if (value === '') throw new StoreError('INVALID_ARGUMENT', `the request has no ${name} parameter`)
    return value
  }

  #list(name: string, itemsMax: number): readonly unknown[] {
    const items = [this.#values.get(name) ?? []].flat()
    if (items.length <= itemsMax) return items
    throw new StoreError('INVALID_ARGUMENT', `the ${name} parameter has more than ${itemsMax} items`)
  }

  /** A list of non-empty strings, or one such string. Default: none. */
  texts(name: string, itemsMax: number): string[] {
    return this.#list(name, itemsMax).map((item) => new Input([[name, item]]).text(name))
  }

  /** A list of JSON objects. Default: none. */
  records(name: string, itemsMax: number): Input[] {
    return this.#list(name, itemsMax).map((item) => {
      if (typeof item === 'object' && item !== null) return new Input(Object.entries(item))
      throw new StoreError('INVALID_ARGUMENT', `an item of the ${name} parameter is not an object`)
    })
  }

  /** A non-negative integer. Default 0. */
  integer(name: string): number {
    const text = this.#values.has(name) ? this.optional(name) : '0'
    if (/^\d{1,15}$/.test(text)) return Number(text)
    throw new StoreError('INVALID_ARGUMENT', `${name} ${quote(text)} is not a number`)
  }

  /** Default false. */
  flag(name: string): boolean {
    const value = this.#values.get(name) ?? false
    if (value === true || value === 'true') return true
    if (value === false || value === 'false') return false
    throw new StoreError('INVALID_ARGUMENT', `the ${name} parameter is neither true nor false`)
  }

  oneOf<T extends string>(name: string, choices: readonly T[]): T {
    const text = this.text(name)
    const choice = choices.find((one) => one === text)
    if (choice !== undefined) return choice
    throw new StoreError('INVALID_ARGUMENT', `${name} ${quote(text)} is unknown: use one of ${choices.join(', ')}`)
  }
}
