/**
 * The Condition element of a statement, with the semantics of AWS IAM.
 *
 * One of a key's listed values must match; for a negated operator, none may. If the request lacks the key, a condition
 * holds only if its operator is negated, ends in `IfExists` or starts with `ForAllValues:`. `ForAnyValue:` needs a value.
 */

import { closest } from '../../base/suggest.ts'
import { quote } from '../../model/names.ts'
import { parseDate } from './dates.ts'
import { parseRange } from './ip-address.ts'
import { isObject, itemsOf, type Json, refusePolicy } from './json.ts'
import { matches, parsePattern, textOf, variablesOf } from './pattern.ts'
import type { Context } from './request.ts'
import { acceptedKey, knownConditionKeys } from './vocabulary.ts'

export interface Condition {
  readonly key: string
  /** Without `ForAnyValue:`, `ForAllValues:` and `IfExists`. */
  readonly operator: string
  readonly listed: readonly string[]
  /** The variables in each listed value. */
  readonly variables: readonly (readonly string[])[]
  holds(context: Context): boolean
  /** Like `holds`, but a string operator ignores the case of the values. */
  holdsInAnyCase(context: Context): boolean
}

type Test = (given: string, context: Context) => boolean
/** Compiles one listed value, or refuses it. */
type Compile = (listed: string, place: string) => Test

function equalText(fold: (text: string) => string): Compile {
  return (listed, place) => {
    const pattern = parsePattern(listed, place, false)
    return (given, context) => {
      const wanted = textOf(pattern, context)
      return wanted !== undefined && fold(wanted) === fold(given)
    }
  }
}

const like: Compile = (listed, place) => {
  const pattern = parsePattern(listed, place)
  return (given, context) => matches(pattern, given, context)
}

/** The six parts of an ARN are matched separately. A colon inside a variable separates nothing. */
const arnLike: Compile = (listed, place) => {
  const parts = listed.split(/:(?![^${}]*\})/)
  if (parts.length < 6) refusePolicy(place, `${quote(listed)} is not an ARN: write arn:aws:s3:::BUCKET/KEY`)
  const six = (all: string[]): string[] => [...all.slice(0, 5), all.slice(5).join(':')]
  const tests = six(parts).map((part) => like(part, place))
  return (given, context) => {
    const all = given.split(':')
    return all.length >= 6 && six(all).every((part, i) => tests[i]?.(part, context))
  }
}

function parseBool(listed: string, place: string): boolean {
  if (!/^(true|false)$/i.test(listed)) refusePolicy(place, `${quote(listed)} is neither true nor false`)
  return listed.toLowerCase() === 'true'
}

const bool: Compile = (listed, place) => {
  const wanted = String(parseBool(listed, place))
  return (given) => given.toLowerCase() === wanted
}

const inRange: Compile = (listed, place) =>
  parseRange(listed) ?? refusePolicy(place, `${quote(listed)} is not an IP address or a range such as 10.0.0.0/8`)

function parseNumber(text: string): number {
  return /^-?\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN
}

const comparisons: Readonly<Record<string, (given: number, listed: number) => boolean>> = {
  Equals: (given, listed) => given === listed,
  LessThan: (given, listed) => given < listed,
  LessThanEquals: (given, listed) => given <= listed,
  GreaterThan: (given, listed) => given > listed,
  GreaterThanEquals: (given, listed) => given >= listed,
}

function ordered(family: string, parse: (text: string) => number, example: string): [string, Compile][] {
  return Object.entries(comparisons).map(([name, compare]) => [
    family + name,
    (listed, place) => {
      const value = parse(listed)
      if (Number.isNaN(value)) refusePolicy(place, `${quote(listed)} is not ${example}`)
      return (given) => compare(parse(given), value)
    },
  ])
}

const operators: ReadonlyMap<string, Compile> = new Map([
  ['StringEquals', equalText((text) => text)],
  ['StringEqualsIgnoreCase', equalText((text) => text.toLowerCase())],
  ['StringLike', like],
  ['ArnEquals', arnLike],
  ['ArnLike', arnLike],
  ['Bool', bool],
  ['IpAddress', inRange],
  ...ordered('Numeric', parseNumber, 'a number'),
  ...ordered('Date', parseDate, 'a date such as 2030-01-31T12:00:00Z'),
])

/** Each negated operator, and the operator that it negates. */
const negations: ReadonlyMap<string, string> = new Map(
  `StringNotEquals StringNotEqualsIgnoreCase StringNotLike ArnNotEquals ArnNotLike NotIpAddress NumericNotEquals
  DateNotEquals`
    .split(/\s+/)
    .map((name) => [name, name.replace('Not', '')]),
)

/** The advice for an unknown name: the closest known one, or else `otherwise`. */
export function advise(name: string, known: Iterable<string>, otherwise: string): string {
  const near = closest(name, known)
  return near === undefined ? otherwise : `did you mean ${near}?`
}

export function unknownKey(name: string): string {
  const advice = advise(name, knownConditionKeys, 'use one such as aws:SourceIp or s3:prefix')
  return `condition key ${quote(name)} is unknown: ${advice}`
}

type Listed = readonly (readonly [string, string])[]

function valuesOf(context: Context, key: string): readonly string[] {
  const value = context[key]
  return typeof value === 'string' ? [value] : (value ?? [])
}

function parseOperator(name: string, place: string): (key: string, listed: Listed) => Condition['holds'] {
  if (name === 'Null') {
    return (key, listed) => {
      const wanted = listed.map(([value, at]) => parseBool(value, at))
      return (context) => wanted.includes(valuesOf(context, key).length === 0)
    }
  }
  const [, set, base = '', ifExists] = /^(?:(ForAnyValue|ForAllValues):)?(.*?)(IfExists)?$/s.exec(name) ?? []
  const negated = negations.has(base)
  const compile = operators.get(negations.get(base) ?? base)
  if (compile === undefined) {
    const advice = advise(base, [...operators.keys(), ...negations.keys(), 'Null'], 'use one such as StringEquals')
    return refusePolicy(place, `operator ${quote(name)} is unknown: ${advice}`)
  }
  const needsAll = set === undefined ? negated : set === 'ForAllValues'
  return (key, listed) => {
    const tests = listed.map(([value, at]) => compile(value, at))
    return (context) => {
      const given = valuesOf(context, key)
      if (given.length === 0 && ifExists !== undefined) return true
      const passes = (value: string): boolean => tests.some((test) => test(value, context)) !== negated
      return needsAll ? given.every(passes) : given.some(passes)
    }
  }
}

export function membersOf(value: Json | undefined, place: string, what: string): [string, Json][] {
  if (!isObject(value)) refusePolicy(place, `expected an object of ${what}`)
  return Object.entries(value) as [string, Json][]
}

export function parseConditions(block: Json, place: string): Condition[] {
  return membersOf(block, place, 'condition operators').flatMap(([operator, keys]) => {
    const build = parseOperator(operator, place)
    const at = `${place}.${operator}`
    const members = membersOf(keys, at, 'condition keys')
    if (members.length === 0) refusePolicy(at, 'the operator has no condition key: add one, or remove the operator')
    return members.map(([name, values]) => {
      const key = acceptedKey(name) ?? refusePolicy(at, unknownKey(name))
      const listed = itemsOf(values, `${at}[${quote(name)}]`).map(([value, where]) => {
        if (typeof value === 'object') refusePolicy(where, 'expected a string, a number, true or false')
        return [String(value), where] as const
      })
      const holds = build(key, listed)
      const base = operator.replaceAll(/^.*:|IfExists$/g, '')
      const isText = base.startsWith('String')
      const folded = isText
        ? build(
            key,
            listed.map(([value, where]) => [value.toLowerCase(), where]),
          )
        : holds
      return {
        key,
        operator: base,
        listed: listed.map(([value]) => value),
        variables: listed.map(([value, where]) => (isText ? variablesOf(parsePattern(value, where)) : [])),
        holds,
        holdsInAnyCase: (context: Context) =>
          folded({ ...context, [key]: valuesOf(context, key).map((value) => value.toLowerCase()) }),
      }
    })
  })
}
