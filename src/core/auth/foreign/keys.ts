/**
 * Condition keys and variables whose value Holdfast cannot know. The doubt always counts against the caller: an Allow
 * that depends on one grants nothing, and a Deny applies whatever the value would be.
 */

import { quote } from '../../../model/names.ts'
import type { Condition } from '../conditions.ts'
import { type Pattern, parsePattern, variablesOf, variableValue, widened } from '../pattern.ts'
import { canonicalKey, isIdentityKey } from '../vocabulary.ts'
import { fixedValues } from './names.ts'

interface Clauses {
  readonly resources: readonly Pattern[]
  readonly exceptResources: boolean
  readonly conditions: readonly Condition[]
}

interface Settled extends Clauses {
  /** An Allow that can never apply. */
  readonly isVoid: boolean
  /** The keys and variables that Holdfast lacks. */
  readonly lackingKeys: readonly string[]
  readonly warnings: readonly string[]
  /** It names a key that binaries below cluster version 4 do not know. */
  readonly isExtended: boolean
}

function isLacking(key: string): boolean {
  return canonicalKey(key) === undefined
}

function variablesIn({ listed }: Condition): string[] {
  return listed.flatMap((value) => variablesOf(parsePattern(value, '')))
}

function keyOf({ key }: Condition): string[] {
  return key in fixedValues ? [] : [key]
}

function constant(condition: Condition, result: boolean): Condition {
  return { ...condition, holds: () => result, holdsInAnyCase: () => result }
}

function hasValue(key: string): Condition {
  const holds: Condition['holds'] = (context) => variableValue(key, context) !== undefined
  return { key, operator: 'Null', listed: ['false'], variables: [[]], holds, holdsInAnyCase: holds }
}

/** The keys whose absence could make the statement apply to more requests. */
function neededKeys({ resources, exceptResources, conditions }: Clauses): string[] {
  // `Null` asks for the absence of a claim on purpose, and a user without groups has a known, empty list.
  const needsKey = ({ key, operator }: Condition): boolean =>
    isLacking(key) || (operator !== 'Null' && key !== 'aws:groups')
  return [
    ...(exceptResources ? resources.flatMap(variablesOf) : []),
    ...conditions.filter(needsKey).flatMap(keyOf),
    ...conditions.filter(({ operator }) => operator.includes('Not')).flatMap(variablesIn),
  ]
}

export function settleKeys(clauses: Clauses, isAllow: boolean, place: string): Settled {
  const { resources, exceptResources } = clauses
  const keysIn = (condition: Condition): string[] => [...keyOf(condition), ...variablesIn(condition)]
  const named = [...new Set([...resources.flatMap(variablesOf), ...clauses.conditions.flatMap(keysIn)])]
  const lackingKeys = named.filter(isLacking)
  const needed = isAllow ? [...new Set(neededKeys(clauses))] : []
  const isVoid = needed.some(isLacking)
  const conditions = clauses.conditions.map((one) => {
    if (!isAllow && keysIn(one).some(isLacking)) return constant(one, true)
    return one.key in fixedValues ? constant(one, one.holds(fixedValues)) : one
  })
  const ofAllow = isVoid ? 'the statement grants nothing' : 'a value with this variable matches nothing'
  const result = isAllow ? ofAllow : 'the Deny applies whatever its value would be'
  return {
    resources: isAllow || exceptResources ? resources : resources.map((pattern) => widened(pattern, isLacking)),
    exceptResources,
    conditions: [...conditions, ...needed.filter(isIdentityKey).map(hasValue)],
    isVoid,
    lackingKeys,
    warnings: lackingKeys.map((key) => `${place}: Holdfast has no condition key ${quote(key)}, so ${result}`),
    isExtended: [...named, ...conditions.map(({ key }) => key)].some((key) => isLacking(key) || isIdentityKey(key)),
  }
}
