/** Short ways to write policies and requests. */

import { evaluate } from '../../../src/core/auth/evaluate.ts'
import { parsePolicy, type Policy } from '../../../src/core/auth/policy.ts'
import { arnPrefix, type Context } from '../../../src/core/auth/request.ts'
import type { Prng } from '../../../src/base/prng.ts'

export function policyOf(...statements: object[]): Policy {
  return parsePolicy('test', JSON.stringify({ Version: '2012-10-17', Statement: statements }))
}

export function arn(place: string): string {
  return place === '*' ? place : arnPrefix + place
}

export function allow(action: string | string[], place = '*', more: object = {}): object {
  return { Effect: 'Allow', Action: action, Resource: arn(place), ...more }
}

export function deny(action: string | string[], place = '*', more: object = {}): object {
  return { ...allow(action, place, more), Effect: 'Deny' }
}

export function allows(policy: Policy, action: string, place: string, context: Context = {}): boolean {
  return evaluate([policy], { action, resource: arn(place), context }).reason === 'allowed'
}

export function pick<T>(random: Prng, items: readonly T[]): T {
  return items[random.below(items.length)] as T
}

/** Up to `max` of `pieces`, joined. */
export function textOf(random: Prng, pieces: readonly string[], max: number): string {
  return Array.from({ length: random.below(max + 1) }, () => pick(random, pieces)).join('')
}
