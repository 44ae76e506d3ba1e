/**
 * Combinators for compact binary codecs, used for all records, commands and disk headers. For example, `struct({ id:
 * uint, name: text })` is a schema for `encode` and `decode`, with the type `TypeOf<typeof schema>`. Integers are
 * LEB128 varints below 2^53. Text and bytes are length-prefixed.
 *
 * Protobuf is not used because cores may not import the wire layer, and replicated state needs a deterministic
 * encoding. Formats evolve by a version field, a new union tag or `extended`.
 *
 * Invariants: encode(decode(b)) equals b, up to varint padding. Invalid bytes give `SchemaError`, never a hang or an
 * allocation larger than the input. Decoded `bytes` are views on the input: copy them to keep them longer.
 */

import { allocateBytes, equalBytes, fromUtf8, putHex, putUtf8, toHex, viewOf } from './bytes.ts'

/** Bytes that do not match the schema. Callers convert it to CORRUPT or INVALID_ARGUMENT. */
export class SchemaError extends Error {
  override readonly name = 'SchemaError'
}

function varintBytes(value: number): number {
  let bytes = 1
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++
  return bytes
}

/** Appends to a growing buffer. */
export class ByteWriter {
  #buffer: Uint8Array
  #length = 0

  constructor(capacity = 256) {
    this.#buffer = new Uint8Array(capacity)
  }

  get length(): number {
    return this.#length
  }

  truncate(length: number): void {
    this.#length = length
  }

  get capacity(): number {
    return this.#buffer.length
  }

  #reserve(extra: number): void {
    const needed = this.#length + extra
    if (needed <= this.#buffer.length) return
    const grown = new Uint8Array(Math.max(needed, this.#buffer.length * 2))
    grown.set(this.#buffer.subarray(0, this.#length))
    this.#buffer = grown
  }

  byte(value: number): void {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
  }

  varint(value: number): void {
    if (!Number.isSafeInteger(value) || value < 0) throw new SchemaError(`not an unsigned safe integer: ${value}`)
    this.#reserve(8)
    let rest = value
    while (rest > 0x7fff_ffff) {
      this.#buffer[this.#length++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    this.#buffer[this.#length++] = rest
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** Writes length-prefixed UTF-8. */
  text(value: string): void {
    const units = value.length
    this.#reserve(8 + units * 3)
    // Size the length prefix as if the text were ASCII, and move the bytes if that was wrong.
    const guess = varintBytes(units)
    const start = this.#length + guess
    const written = putUtf8(this.#buffer, start, value)
    const needed = varintBytes(written)
    if (needed !== guess) this.#buffer.copyWithin(this.#length + needed, start, start + written)
    this.varint(written)
    this.#length += written
  }

  /** Writes `count * 2` hex digits as bytes; false when `value` is anything else. */
  hex(value: string, count: number): boolean {
    this.#reserve(count)
    if (value.length !== count * 2 || !putHex(this.#buffer, this.#length, value)) return false
    this.#length += count
    return true
  }

  /** The bytes written so far, from `start` on; a view that the next write may invalidate. */
  view(start = 0): Uint8Array {
    return viewOf(this.#buffer, start, this.#length - start)
  }

  finish(): Uint8Array {
    const out = allocateBytes(this.#length)
    out.set(this.view())
    return out
  }
}

/** Reads from bytes, checking every length. */
export class ByteReader {
  readonly #bytes: Uint8Array
  #at: number

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes
    this.#at = at
  }

  get position(): number {
    return this.#at
  }

  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  peek(): number {
    if (this.#at >= this.#bytes.length) throw new SchemaError('bytes end inside a value')
    return this.#bytes[this.#at] as number
  }

  byte(): number {
    if (this.#at >= this.#bytes.length) throw new SchemaError('bytes end inside a value')
    return this.#bytes[this.#at++] as number
  }

  varint(): number {
    const first = this.byte()
    if (first < 0x80) return first
    let value = first & 0x7f
    let scale = 0x80
    for (let i = 1; i < 8; i++) {
      const byte = this.byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) break
        return value
      }
      scale *= 0x80
    }
    throw new SchemaError('integer above 2^53')
  }

  raw(length: number): Uint8Array {
    if (length > this.remaining) throw new SchemaError('bytes end inside a value')
    const out = viewOf(this.#bytes, this.#at, length)
    this.#at += length
    return out
  }

  skip(length: number): void {
    if (length > this.remaining) throw new SchemaError('bytes end inside a value')
    this.#at += length
  }

  /** The bytes read since position `from`. */
  since(from: number): Uint8Array {
    return viewOf(this.#bytes, from, this.#at - from)
  }

  text(): string {
    const value = fromUtf8(this.raw(this.varint()))
    if (value === undefined) throw new SchemaError('text is not UTF-8')
    return value
  }
}

export interface Schema<T> {
  write(writer: ByteWriter, value: T): void
  read(reader: ByteReader): T
}

export type TypeOf<S> = S extends Schema<infer T> ? T : never

/** One shared writer, because most values are small and short-lived. A nested `encode` gets its own. */
let shared: ByteWriter | undefined = new ByteWriter(16 * 1024)
const sharedBytesMax = 1024 * 1024

export function encode<T>(schema: Schema<T>, value: T): Uint8Array {
  const writer = shared ?? new ByteWriter()
  shared = undefined
  try {
    schema.write(writer, value)
    return writer.finish()
  } finally {
    writer.truncate(0)
    shared = writer.capacity <= sharedBytesMax ? writer : new ByteWriter(16 * 1024)
  }
}

/** The value of exactly these bytes; throws `SchemaError` on anything else, trailing bytes included. */
export function decode<T>(schema: Schema<T>, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes)
  const value = schema.read(reader)
  if (reader.remaining !== 0) throw new SchemaError(`${reader.remaining} bytes too many`)
  return value
}

/**
 * Extends the struct `first` with `later` fields, which are written only if they differ from `fallback`. Values that do
 * not use them keep their old encoding, which older versions can read. Only for top-level values.
 */
export function extended<First extends object, Later extends object>(
  first: Schema<First>,
  later: Schema<Later>,
  fallback: Later,
): Schema<First & Later> {
  const empty = encode(later, fallback)
  const join = joined<First, Later>(Object.keys(fieldsOf.get(first) ?? {}), Object.keys(fallback))
  return {
    write: (writer, value) => {
      first.write(writer, value)
      const end = writer.length
      later.write(writer, value)
      if (equalBytes(writer.view(end), empty)) writer.truncate(end)
    },
    read: (reader) => join(first.read(reader), reader.remaining === 0 ? fallback : later.read(reader)),
  }
}

/**
 * Compiles a function that merges two objects. Spreading would give each result its own V8 shape and cause
 * deoptimization.
 */
function joined<First, Later>(
  first: readonly string[],
  later: readonly string[],
): (a: First, b: Later) => First & Later {
  const fields = [...first.map((name) => `${name}: a.${name}`), ...later.map((name) => `${name}: b.${name}`)]
  // oxlint-disable-next-line typescript/no-implied-eval -- made of names that `compile` has checked, once for each record
  return new Function('a', 'b', `return { ${fields.join(', ')} }`) as (a: First, b: Later) => First & Later
}

/** Unsigned integer below 2^53. */
export const uint: Schema<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
}

export const bool: Schema<boolean> = {
  write: (writer, value) => writer.byte(value ? 1 : 0),
  read: (reader) => {
    const byte = reader.byte()
    if (byte > 1) throw new SchemaError(`not a boolean: ${byte}`)
    return byte === 1
  },
}

export const text: Schema<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
}

/** `count` bytes on disk, twice as many hex digits in code. */
export function hex(count: number): Schema<string> {
  return {
    write: (writer, value) => {
      if (!writer.hex(value, count)) throw new SchemaError(`not ${count * 2} hex digits`)
    },
    read: (reader) => toHex(reader.raw(count)),
  }
}

/** Length-prefixed bytes; decoded as a view on the input. */
export const bytes: Schema<Uint8Array> = {
  write: (writer, value) => {
    writer.varint(value.length)
    writer.raw(value)
  },
  read: (reader) => reader.raw(reader.varint()),
}

/** Exactly `length` bytes. */
export function fixed(length: number): Schema<Uint8Array> {
  return {
    write: (writer, value) => {
      if (value.length !== length) throw new SchemaError(`want ${length} bytes, have ${value.length}`)
      writer.raw(value)
    },
    read: (reader) => reader.raw(length),
  }
}

export function list<T>(item: Schema<T>): Schema<readonly T[]> {
  return {
    write: (writer, values) => {
      writer.varint(values.length)
      for (const value of values) item.write(writer, value)
    },
    read: (reader) => {
      const count = reader.varint()
      const out: T[] = []
      for (let i = 0; i < count; i++) {
        if (reader.remaining === 0) throw new SchemaError('list ends early')
        out.push(item.read(reader))
      }
      return out
    },
  }
}

/** An enum stored as its index in `names`, so names may only be appended. */
export function oneOf<const Names extends readonly string[]>(names: Names): Schema<Names[number]> {
  return {
    write: (writer, value) => {
      const index = names.indexOf(value)
      if (index < 0) throw new SchemaError(`unknown name: ${value}`)
      writer.varint(index)
    },
    read: (reader) => {
      const name = names[reader.varint()]
      if (name === undefined) throw new SchemaError('unknown name index')
      return name
    },
  }
}

/** Fields are stored in declaration order. */
export function struct<Fields extends Record<string, Schema<unknown>>>(
  fields: Fields,
): Schema<{ [K in keyof Fields]: TypeOf<Fields[K]> }> {
  const schema = compile(fields) as Schema<{ [K in keyof Fields]: TypeOf<Fields[K]> }>
  fieldsOf.set(schema, fields)
  return schema
}

type AnyFields = Readonly<Record<string, Schema<unknown>>>

/** The fields of every struct, for `union` and `extended`. */
const fieldsOf = new WeakMap<object, AnyFields>()

/**
 * Generates a specialized codec for a struct, because a generic loop over fields is several times slower in V8. Field
 * names never come from outside, but are validated anyway. `kind` is a constant first field.
 */
function compile(fields: AnyFields, kind?: string): Schema<Record<string, unknown>> {
  const names = Object.keys(fields)
  for (const name of names) if (!/^[a-zA-Z]\w*$/.test(name)) throw new SchemaError(`not a name of a field: ${name}`)
  const constant = kind === undefined ? [] : [`kind: ${JSON.stringify(kind)}`]
  const reads = [...constant, ...names.map((name, i) => `${name}: s${i}.read(reader)`)]
  const writes = names.map((name, i) => `s${i}.write(writer, value.${name})`)
  const source = `return { write(writer, value) { ${writes.join('; ')} }, read(reader) { return { ${reads.join(', ')} } } }`
  try {
    // oxlint-disable-next-line typescript/no-implied-eval -- made of our own names, checked above, once for each struct
    const make = new Function(...names.map((_, i) => `s${i}`), source) as (
      ...schemas: readonly Schema<unknown>[]
    ) => Schema<Record<string, unknown>>
    return make(...Object.values(fields))
  } catch (error) {
    // Fall back to a slower loop under --disallow-code-generation-from-strings.
    if (error instanceof EvalError) return interpret(Object.entries(fields), kind)
    throw error
  }
}

function interpret(
  fields: readonly (readonly [string, Schema<unknown>])[],
  kind?: string,
): Schema<Record<string, unknown>> {
  return {
    write: (writer, value) => {
      for (const [name, schema] of fields) schema.write(writer, value[name])
    },
    read: (reader) => {
      const value: Record<string, unknown> = kind === undefined ? {} : { kind }
      for (const [name, schema] of fields) value[name] = schema.read(reader)
      return value
    },
  }
}

/** A tagged union on `kind`. `tags` gives each kind its stored number, which never changes meaning. */
export function union<Variants extends Record<string, { tag: number; body: Schema<unknown> }>>(
  variants: Variants,
): Schema<{ [K in keyof Variants]: { kind: K } & TypeOf<Variants[K]['body']> }[keyof Variants]> {
  type Value = { [K in keyof Variants]: { kind: K } & TypeOf<Variants[K]['body']> }[keyof Variants]
  const byTag = new Map<number, Schema<unknown>>()
  for (const [kind, { tag, body }] of Object.entries(variants)) {
    if (byTag.has(tag)) throw new SchemaError(`tag ${tag} used twice`)
    const fields = fieldsOf.get(body)
    byTag.set(tag, fields === undefined ? kindOf(kind, body) : compile(fields, kind))
  }
  return {
    write: (writer, value) => {
      const variant = variants[value.kind]
      if (variant === undefined) throw new SchemaError(`unknown kind: ${String(value.kind)}`)
      writer.varint(variant.tag)
      variant.body.write(writer, value)
    },
    read: (reader) => {
      const tag = reader.varint()
      const variant = byTag.get(tag)
      if (variant === undefined) throw new SchemaError(`unknown tag: ${tag}`)
      return variant.read(reader) as Value
    },
  }
}

/** Wraps a non-struct body as a union variant. */
function kindOf(kind: string, body: Schema<unknown>): Schema<unknown> {
  return { write: body.write, read: (reader) => ({ kind, ...(body.read(reader) as object) }) }
}

export type Sparse<Fields extends AnyFields> = { readonly [K in keyof Fields]?: TypeOf<Fields[K]> | undefined }

/** Optional fields: a bit mask of those that are present, then their values. At most 30, and only ever appended to. */
export function sparse<Fields extends AnyFields>(fields: Fields): Schema<Sparse<Fields>> {
  const names = Object.keys(fields)
  const schemas = Object.values(fields)
  return {
    write: (writer, value) => {
      let mask = 0
      for (let i = 0; i < names.length; i++) if (value[names[i] as string] !== undefined) mask |= 1 << i
      writer.varint(mask)
      for (let i = 0; mask >> i > 0; i++) if (mask & (1 << i)) schemas[i]?.write(writer, value[names[i] as string])
    },
    read: (reader) => {
      const mask = reader.varint()
      if (mask >= 1 << names.length) throw new SchemaError('unknown optional field')
      const value: Record<string, unknown> = {}
      for (let i = 0; mask >> i > 0; i++) if (mask & (1 << i)) value[names[i] as string] = schemas[i]?.read(reader)
      return value as Sparse<Fields>
    },
  }
}

/**
 * Extends `first` with optional fields. A value without any of them keeps its old encoding. Only for the last part of a
 * top-level value.
 */
export function trailing<First extends object, Fields extends AnyFields>(
  first: Schema<First>,
  fields: Fields,
): Schema<First & Sparse<Fields>> {
  const later = sparse(fields)
  const names = Object.keys(fields)
  return {
    write: (writer, value) => {
      first.write(writer, value)
      if (names.some((name) => value[name] !== undefined)) later.write(writer, value)
    },
    read: (reader) => {
      const value = first.read(reader)
      return (reader.remaining === 0 ? value : Object.assign(value, later.read(reader))) as First & Sparse<Fields>
    },
  }
}
