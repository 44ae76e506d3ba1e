/**
 * Parses YAML or JSON into plain values, and remembers the line of each.
 *
 * Invariants: a scalar becomes a number or a boolean only if that prints as it was written, so `007` and `no` stay text.
 * Aliases cannot multiply the size beyond a limit. No error repeats a value.
 */

import { createRequire } from 'node:module'
import type * as Yaml from 'yaml'
import type { ApplyFile } from '../../model/apply/file.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

const depthMax = 32
/** After aliases are expanded. Each value counts as its text and `valueSize`. */
const expandedMax = 8 * 2 ** 20
const valueSize = 16

type Mapping = Record<string | number, unknown>

function plainValue(text: string): unknown {
  if (/^(|~|null|Null|NULL)$/.test(text)) return null
  if (text === 'true' || text === 'false') return text === 'true'
  return /^(0|-?[1-9]\d{0,14})$/.test(text) ? Number(text) : text
}

class Reader {
  // The library takes longer to load than most commands take to start.
  readonly #yaml = createRequire(import.meta.url)('yaml') as typeof Yaml
  readonly #counter = new this.#yaml.LineCounter()
  readonly #source: string
  readonly #name: string
  readonly #anchors = new Map<string, { value: unknown; size: number; height: number }>()
  /** Where the members of each mapping and list start. */
  readonly #offsets = new Map<unknown, Map<string | number, number>>()
  #size = 0
  #deepest = 0

  constructor(text: string, name: string) {
    this.#source = text.replace(/^\uFEFF/, '').replace(/\r\n?/g, '\n')
    this.#name = name
  }

  read(): unknown {
    const composer = new this.#yaml.Composer({ schema: 'failsafe', uniqueKeys: false })
    const all = [...composer.compose(this.#tokens(), true)]
    // A warning is an unknown tag, such as `!env`, whose value would otherwise be taken literally.
    const [problem] = all.flatMap((one) => [...one.errors, ...one.warnings])
    if (problem !== undefined) {
      const hint = this.#source.includes('\u00a0')
        ? ' (the file has no-break spaces: replace them with plain spaces)'
        : ''
      const message = /ALIAS|TAG/.test(problem.code)
        ? 'put a value that starts with *, & or ! in quotes'
        : problem.message
      this.#fail(
        problem.pos[0],
        `not valid YAML: ${message.replace(/(?<=\w): .*|\p{Cc}.*/su, '').slice(0, 160)}${hint}`,
      )
    }
    const documents = all.map(({ contents, range }) => ({ value: this.#value(contents, 0), offset: range[0] }))
    const [first, second] = documents.filter(({ value }) => value !== null)
    if (second !== undefined) this.#fail(second.offset, 'a second YAML document starts here: merge the two')
    return first?.value ?? this.#fail(0, 'the file is empty')
  }

  /** Stops early, because the parser needs seconds and gigabytes for a file of brackets. */
  *#tokens(): Generator<Yaml.CST.Token, void, void> {
    const parser = new this.#yaml.Parser(this.#counter.addNewLine)
    this.#counter.addNewLine(0)
    for (const lexeme of new this.#yaml.Lexer().lex(this.#source)) {
      for (const token of parser.next(lexeme)) {
        yield token
        if (token.type === 'error') return yield* parser.end()
      }
      this.#count(parser.offset, 0, parser.stack.length - 2)
    }
    yield* parser.end()
  }

  locate(content: unknown, path: readonly (string | number)[]): string {
    let [value, offset] = [content, 0]
    for (const step of path) {
      offset = this.#offsets.get(value)?.get(step) ?? offset
      value = (value as Mapping | undefined)?.[step]
    }
    return this.#place(offset)
  }

  #place(offset: number): string {
    return `${this.#name}, line ${Math.max(1, this.#counter.linePos(offset).line)}`
  }

  #fail(offset: number, reason: string): never {
    throw new StoreError('INVALID_ARGUMENT', `${this.#place(offset)}: ${reason}`)
  }

  #count(offset: number, size: number, depth: number): void {
    this.#size += size
    this.#deepest = Math.max(this.#deepest, depth)
    if (depth > depthMax) this.#fail(offset, `values are nested more than ${depthMax} levels deep`)
    if (this.#size > expandedMax) this.#fail(offset, 'the file is too large with its aliases expanded: split it')
  }

  #value(node: Yaml.ParsedNode | null, depth: number): unknown {
    if (node === null) return null
    const yaml = this.#yaml
    const [offset] = node.range
    if (yaml.isAlias(node)) {
      const anchor =
        this.#anchors.get(node.source) ??
        this.#fail(offset, 'the alias has no anchor before it: put text that starts with * in quotes')
      this.#count(offset, anchor.size, depth + anchor.height)
      return anchor.value
    }
    if (node.tag !== undefined && !/:(str|map|seq)$/.test(node.tag)) this.#fail(offset, 'YAML tags are not supported')
    const [size, deepest] = [this.#size, this.#deepest]
    this.#deepest = 0
    this.#count(offset, valueSize + (yaml.isScalar(node) ? node.source.length : 0), depth)
    const value = yaml.isScalar(node)
      ? this.#scalar(node)
      : yaml.isSeq(node)
        ? this.#list(node, depth + 1)
        : this.#mapping(node, depth + 1)
    if (node.anchor !== undefined)
      this.#anchors.set(node.anchor, { value, size: this.#size - size, height: this.#deepest - depth })
    this.#deepest = Math.max(deepest, this.#deepest)
    return value
  }

  #scalar({ source: text, type, tag, range: [start, end] }: Yaml.Scalar.Parsed): unknown {
    if (!text.isWellFormed()) this.#fail(start, 'the text has half a surrogate pair')
    if (type !== 'PLAIN' || tag !== undefined) return text
    // YAML joins such lines with spaces, so a list without its dashes would become one value.
    if (this.#source.slice(start, end).includes('\n')) {
      this.#fail(start, 'a value runs over several lines: check the colons and dashes, or use quotes')
    }
    if (/^[\u00a0\u2018-\u201e]|\u00a0$/.test(text))
      this.#fail(start, 'replace no-break spaces and typographic quotes with plain ones')
    return plainValue(text)
  }

  #list({ items }: Yaml.YAMLSeq.Parsed, depth: number): unknown[] {
    const list = items.map((item) => this.#value(item, depth))
    this.#offsets.set(list, new Map(items.map((item, at) => [at, item.range[0]])))
    return list
  }

  #mapping({ items, range }: Yaml.YAMLMap.Parsed, depth: number): Mapping {
    const own = new Map<string, unknown>()
    const offsets = new Map<string | number, number>()
    for (const { key, value } of items) {
      if (!this.#yaml.isScalar(key)) this.#fail(range[0], 'a name in this mapping is not text')
      this.#value(key, depth)
      if (own.has(key.source)) this.#fail(key.range[0], `${quote(key.source)} appears twice: merge the two`)
      own.set(key.source, this.#value(value, depth))
      offsets.set(key.source, key.range[0])
    }
    for (const merged of own.has('<<') ? [own.get('<<')].flat() : []) {
      const inherited = Array.isArray(merged) ? undefined : this.#offsets.get(merged)
      for (const [name, offset] of inherited ??
        this.#fail(offsets.get('<<') ?? 0, '<< takes a mapping or a list of them')) {
        if (offsets.has(name)) continue
        own.set(String(name), (merged as Mapping)[name])
        offsets.set(name, offset)
      }
    }
    own.delete('<<')
    const mapping = Object.fromEntries(own)
    this.#offsets.set(mapping, offsets)
    return mapping
  }
}

/** `name` is for messages. Throws INVALID_ARGUMENT. */
export function parseYaml(text: string, name: string): Pick<ApplyFile, 'content' | 'locate'> {
  const reader = new Reader(text, name)
  const content = reader.read()
  return { content, locate: (path) => reader.locate(content, path) }
}
