/**
 * Reads the keys and values of a --config file, in JSON or YAML.
 *
 * Invariants: a key that is written twice is returned twice, so that the caller can refuse it. A YAML scalar stays the
 * text that was written: only the option knows whether `no`, `010` or `1e3` is a boolean, a number or a name.
 */

import { createRequire } from 'node:module'
import type * as Yaml from 'yaml'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { readSmallFile, UnsuitableFile } from './small-file.ts'

export type ConfigEntry = readonly [key: string, value: unknown]

const parserMessageMax = 160

function invalid(path: string, problem: string, cause?: unknown): StoreError {
  return new StoreError('USAGE', `the configuration ${path} ${problem}`, { cause })
}

/** Parsers quote their input, which may be long or hold control characters. */
function shorten(message: string): string {
  const line = message.replace(/[\p{Cc}\p{Cf}]+/gu, ' ')
  return line.length > parserMessageMax ? `${line.slice(0, parserMessageMax)}...` : line
}

/** The top-level keys of valid JSON text, with the duplicates that JSON.parse drops. */
function jsonKeys(text: string): string[] {
  const keys: string[] = []
  let depth = 0
  for (const [token, literal, colon] of text.matchAll(/("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}]/g)) {
    if (literal === undefined) depth += token === '{' ? 1 : -1
    else if (depth === 1 && colon !== undefined) keys.push(JSON.parse(literal) as string)
  }
  return keys
}

function jsonEntries(path: string, text: string, parsed: unknown): ConfigEntry[] {
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw invalid(path, 'is not one JSON object')
  }
  return jsonKeys(text).map((key) => [key, (parsed as Record<string, unknown>)[key]])
}

function yamlEntries(path: string, text: string): ConfigEntry[] {
  // The library takes longer to load than most commands take to start.
  const yaml = createRequire(import.meta.url)('yaml') as typeof Yaml
  const lineCounter = new yaml.LineCounter()
  const options = { schema: 'failsafe', uniqueKeys: false, prettyErrors: false, lineCounter } as const
  const source = text.replace(/\r\n?/g, '\n')
  const all = yaml.parseAllDocuments(source, options)
  // A warning is an unknown tag, such as `!env`, whose value would otherwise be taken literally.
  const [problem] = all.flatMap((one) => [...one.errors, ...one.warnings])
  if (problem !== undefined) {
    const { line } = lineCounter.linePos(problem.pos[0])
    const hint = source.includes('\u00a0') ? ' (the file has no-break spaces: replace them with plain spaces)' : ''
    throw invalid(path, `is not valid YAML: line ${line}: ${shorten(problem.message)}${hint}`)
  }
  const isNull = (node: unknown): boolean =>
    node === null || (yaml.isScalar(node) && node.type === 'PLAIN' && /^(|~|null)$/i.test(String(node.value)))
  const [document, second] = all.filter((one) => !isNull(one.contents))
  if (second !== undefined) throw invalid(path, 'holds several YAML documents: keep one')
  if (document === undefined) return []
  if (!yaml.isMap(document.contents)) throw invalid(path, 'is neither a JSON object nor YAML lines of "key: value"')
  const resolve = (node: unknown): unknown => (yaml.isAlias(node) ? (node.resolve(document) ?? null) : node)
  // No option takes nested values. They are not expanded, so aliases cannot multiply them.
  const scalar = (node: unknown): unknown => (isNull(node) ? null : yaml.isScalar(node) ? node.value : {})
  return document.contents.items.map((pair) => {
    const value = resolve(pair.value)
    const key = scalar(pair.key)
    if (typeof key !== 'string') throw invalid(path, 'has a key that is not text')
    // YAML joins such lines with spaces, so a list without its dashes would become one directory.
    if (
      yaml.isScalar(value) &&
      value.type === 'PLAIN' &&
      source.slice(value.range?.[0], value.range?.[1]).includes('\n')
    ) {
      throw invalid(
        path,
        `has a value of ${quote(key)} on several lines: start each list item with "- ", or use quotes`,
      )
    }
    return [key, yaml.isSeq(value) ? value.items.map((item) => scalar(resolve(item))) : scalar(value)]
  })
}

function readText(path: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    if (error instanceof UnsuitableFile) throw invalid(path, `is refused: ${error.message}`)
    const message = `read the configuration ${quote(path)}: ${shorten((error as Error).message)}`
    throw new StoreError('IO', message, { cause: error, outcome: 'definite' })
  }
}

/** Valid JSON is read as JSON. Anything else is YAML, unless the name ends in .json. Throws USAGE or IO. */
export function readConfigFile(path: string): readonly ConfigEntry[] {
  const text = readText(path)
  if (text.trim() === '') throw invalid(path, 'is empty: write JSON or YAML into it')
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch (error) {
    if (!/\.json$/i.test(path)) return yamlEntries(path, text)
    throw invalid(path, `is not JSON: ${shorten((error as Error).message)}`, error)
  }
  return jsonEntries(path, text, parsed)
}
