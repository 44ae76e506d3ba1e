/** Reads the actions, resources and conditions of a statement with the meaning that they have in MinIO. */

import { fromUtf8 } from '../../../base/bytes.ts'
import { quote } from '../../../model/names.ts'
import { type Condition, membersOf, parseConditions } from '../conditions.ts'
import { itemsOf, type Json, type JsonObject, refusePolicy } from '../json.ts'
import { type Pattern, parsePattern, textOf, variablesOf } from '../pattern.ts'
import { arnPrefix, type Context } from '../request.ts'
import { actionsNamedBy, minioActions } from './actions.ts'
import { contextKey, matchesBytes, patternOf, patternText } from './patterns.ts'

interface Clauses {
  /** By MinIO's names. */
  readonly actions: ReadonlySet<string>
  readonly resources: readonly Pattern[]
  readonly exceptResources: boolean
  readonly conditions: readonly Condition[]
  readonly warnings: readonly string[]
}

type Test = (given: readonly string[], context: Context) => boolean

function textsAt(value: Json | undefined, place: string): string[] {
  if (value === undefined) return []
  return itemsOf(value, place).map(([one, at]) =>
    typeof one === 'object' ? refusePolicy(at, 'expected a string') : String(one),
  )
}

/** Unlike AWS, MinIO negates the result for the whole set of values. */
function textTest(operator: string, needsAll: boolean, listed: readonly string[]): Test {
  const isLike = operator.endsWith('Like')
  const patterns = listed.map((text) => parsePattern(text, '', isLike))
  const fold = (text: string | undefined): string | undefined =>
    operator.endsWith('IgnoreCase') ? text?.toLowerCase() : text
  return (given, context) => {
    const isListed = (value: string): boolean =>
      patterns.some((one) => (isLike ? matchesBytes(one, value, context) : fold(textOf(one, context)) === fold(value)))
    return (needsAll ? given.every(isListed) : given.some(isListed)) !== operator.includes('Not')
  }
}

/** These compare as in AWS, but an absent number or date also fails a negation. */
function valueTest(operator: string, listed: readonly string[], place: string): Test {
  const anyKey = 's3:prefix'
  const [same] = parseConditions({ [operator]: { [anyKey]: listed } }, place)
  const needsValue = /^(Numeric|Date)NotEquals$/.test(operator)
  return (given) => (!needsValue || given.length > 0) && same?.holds({ [anyKey]: given }) === true
}

function fromBase64(text: string, place: string): string {
  const isBase64 = /^[A-Za-z0-9+/]*={0,2}$/.test(text) && text.length % 4 === 0
  const decoded = isBase64 ? fromUtf8(Uint8Array.from(atob(text), (one) => one.charCodeAt(0))) : undefined
  return decoded ?? refusePolicy(place, `${quote(text)} is not text in base64`)
}

function conditionOf(name: string, key: string, values: readonly string[], place: string): Condition {
  const operator = name.replace(/^For(AllValues|AnyValue):/, '')
  const listed = values.map((one) => patternText(operator === 'BinaryEquals' ? fromBase64(one, place) : one))
  const test = /^(String(Not)?(Equals(IgnoreCase)?|Like)|BinaryEquals)$/.test(operator)
    ? textTest(operator, name.startsWith('ForAllValues:'), listed)
    : valueTest(operator, listed, place)
  const holds = (context: Context): boolean => test([context[key] ?? []].flat(), context)
  const variables = listed.map((one) => variablesOf(parsePattern(one, place)))
  return { key, operator, listed, variables, holds, holdsInAnyCase: holds }
}

/** Throws INVALID_ARGUMENT. */
export function parseMinioClauses(source: JsonObject, place: string): Clauses {
  const isAllow = source['Effect'] === 'Allow'
  const read = (name: string): string[] => textsAt(source[name], `${place}.${name}`)
  const [listed, excepted, named, spared] = [read('Action'), read('NotAction'), read('Resource'), read('NotResource')]
  if (listed.length + excepted.length === 0) refusePolicy(place, 'a statement needs Action or NotAction')
  // MinIO ignores the resources of a statement about its other services.
  const isOfS3 = listed.length === 0 || !listed.every((one) => /^(admin|sts|kms):/.test(one))
  if (isOfS3 && named.length > 0 === spared.length > 0)
    refusePolicy(place, 'a statement needs exactly one of Resource and NotResource')
  const resources = (isOfS3 ? [...named, ...spared] : ['*']).map((text) => {
    const pattern =
      patternOf(text) ?? refusePolicy(place, `resource ${quote(text)} is unknown: use ${arnPrefix}BUCKET/KEY`)
    return parsePattern(arnPrefix + patternText(pattern), place)
  })
  const actions = new Set(listed.length === 0 ? minioActions : listed.flatMap(actionsNamedBy))
  for (const action of excepted.flatMap(actionsNamedBy)) actions.delete(action)
  const unused = listed.filter((one) => actionsNamedBy(one).length === 0)
  const warnings =
    unused.length === 0 ? [] : [`${place}: these actions have no effect in Holdfast: ${unused.join(', ')}`]
  const at = `${place}.Condition`
  const conditions = membersOf(source['Condition'] ?? {}, at, 'condition operators').flatMap(([operator, keys]) =>
    membersOf(keys, at, 'condition keys').flatMap(([name, values]) => {
      const key = contextKey(name)
      if (key !== undefined) return conditionOf(operator, key, textsAt(values, at), at)
      const result = isAllow ? 'the statement grants nothing' : 'the Deny applies whatever its value would be'
      warnings.push(`${place}: Holdfast has no condition key ${quote(name)}, so ${result}`)
      if (isAllow) actions.clear()
      return []
    }),
  )
  return { actions, resources, exceptResources: isOfS3 && spared.length > 0, conditions, warnings }
}
