/**
 * Text with the wildcards `*` and `?` and with policy variables such as `${aws:username}`.
 *
 * Invariants: a match takes at most (pattern length x text length) steps. A variable's value is always literal text.
 * A pattern whose variable has no value matches nothing.
 */

import { quote } from '../../model/names.ts'
import { refusePolicy } from './json.ts'
import type { Context } from './request.ts'
import { acceptedKey, isIdentityKey } from './vocabulary.ts'

const anyText = 0
const oneCharacter = 1
/** A string is literal text. */
type Part = string | typeof anyText | typeof oneCharacter
export type Pattern = readonly (Part | { readonly variable: string })[]

/** Without `wildcards`, `*` and `?` are literal text. */
export function parsePattern(text: string, place: string, wildcards = true): Pattern {
  const parts: Pattern[number][] = []
  for (const [token] of text.matchAll(/\$\{[^}]*\}?|[*?$]|[^*?$]+/g)) {
    const isWildcard = wildcards && (token === '*' || token === '?')
    const wildcard = token === '*' ? anyText : oneCharacter
    const part = isWildcard ? wildcard : token.startsWith('${') ? parseVariable(token, place) : token
    const last = parts.at(-1)
    if (typeof part === 'string' && typeof last === 'string') parts[parts.length - 1] = last + part
    else if (part !== anyText || last !== anyText) parts.push(part)
  }
  return parts
}

function parseVariable(token: string, place: string): Pattern[number] {
  if (!token.endsWith('}')) refusePolicy(place, `variable ${quote(token)} lacks its "}": write \${$} for a dollar sign`)
  const name = token.slice(2, -1)
  if (name === '*' || name === '?' || name === '$') return name
  const variable = acceptedKey(name)
  if (variable !== undefined) return { variable }
  return refusePolicy(place, `variable ${quote(token)} is unknown: use a condition key, such as \${aws:username}`)
}

/** The pattern text that matches exactly `text`. */
export function escapePattern(text: string): string {
  return text.replaceAll(/[*?$]/g, (character) => `\${${character}}`)
}

export function variablesOf(pattern: Pattern): string[] {
  return pattern.flatMap((part) => (typeof part === 'object' ? [part.variable] : []))
}

/** The pattern with `*` in place of the variables that `isOpen` selects. */
export function widened(pattern: Pattern, isOpen: (variable: string) => boolean): Pattern {
  return pattern.map((part) => (typeof part === 'object' && isOpen(part.variable) ? anyText : part))
}

/** As in MinIO, a list of claims or groups stands for its first value, and an empty claim has no value. */
export function variableValue(name: string, context: Context): string | undefined {
  const value = context[name]
  if (isIdentityKey(name)) return (typeof value === 'object' ? value[0] : value) || undefined
  return typeof value === 'object' ? undefined : value
}

function isResolved(pattern: Pattern): pattern is readonly Part[] {
  return pattern.every((part) => typeof part !== 'object')
}

function resolve(pattern: Pattern, context: Context): readonly Part[] | undefined {
  if (isResolved(pattern)) return pattern
  const parts: Part[] = []
  for (const part of pattern) {
    const value = typeof part === 'object' ? variableValue(part.variable, context) : part
    if (value === undefined) return undefined
    parts.push(value)
  }
  return parts
}

/** The text of a pattern that was parsed without wildcards. */
export function textOf(pattern: Pattern, context: Context): string | undefined {
  return resolve(pattern, context)?.join('')
}

function characterLength(text: string, at: number): number {
  return (text.codePointAt(at) ?? 0) > 0xffff ? 2 : 1
}

export function matches(pattern: Pattern, text: string, context: Context): boolean {
  const parts = resolve(pattern, context)
  if (parts === undefined) return false
  // After a mismatch only the latest `*` takes more text. Earlier ones never need to, which bounds the work.
  let afterStar = -1
  let starEnd = 0
  for (let next = 0, at = 0; next < parts.length || at < text.length;) {
    const part = parts[next++]
    if (part === anyText) {
      if (next === parts.length) return true
      afterStar = next
      starEnd = at
    } else if (part === oneCharacter && at < text.length) at += characterLength(text, at)
    else if (typeof part === 'string' && text.startsWith(part, at)) at += part.length
    else {
      if (afterStar < 0 || starEnd >= text.length) return false
      const wanted = parts[afterStar]
      starEnd = typeof wanted === 'string' ? text.indexOf(wanted, starEnd + 1) : starEnd + 1
      if (starEnd < 0) return false
      next = afterStar
      at = starEnd
    }
  }
  return true
}

/** True if the pattern matches some text that starts with `prefix` and is longer. */
export function matchesSomeUnder(pattern: Pattern, prefix: string, context: Context): boolean {
  let at = 0
  for (const part of resolve(pattern, context) ?? []) {
    if (part === anyText) return true
    if (part !== oneCharacter && !part.startsWith(prefix.slice(at, at + part.length))) return false
    at += part === oneCharacter ? characterLength(prefix, at) : part.length
    if (at > prefix.length) return true
  }
  return false
}

/** True only if the pattern matches every text that starts with `prefix`. */
export function matchesAllUnder(pattern: Pattern, prefix: string, context: Context): boolean {
  return pattern.at(-1) === anyText && matches(pattern, prefix, context)
}

/** The literal text that every match starts with. Undefined if the pattern matches nothing. */
export function literalStart(pattern: Pattern, context: Context): string | undefined {
  const parts = resolve(pattern, context)
  const end = parts?.findIndex((part) => typeof part !== 'string') ?? 0
  return (end < 0 ? parts : parts?.slice(0, end))?.join('')
}

/** Examples of the folders that a pattern with an inner wildcard names, for a listing of `prefix`. Some may not match it. */
export function foldersUnder(pattern: Pattern, prefix: string, context: Context): string[] {
  const parts = resolve(pattern.at(-1) === anyText ? pattern.slice(0, -1) : pattern, context) ?? []
  const exampleFrom = (at: number): string =>
    parts
      .slice(at)
      .map((part) => (part === anyText ? '' : part === oneCharacter ? '\0' : part))
      .join('')
  const whole = exampleFrom(0)
  if (!whole.endsWith('/')) return []
  // The first `*` can take the rest of the prefix.
  const star = parts.indexOf(anyText)
  return star < 0 ? [whole] : [whole, prefix + exampleFrom(star)]
}
