/** Decides without the claims that were unverified, left out or too large. No value of theirs could give fewer rights. */

import { widened } from '../pattern.ts'
import type { Statement } from '../policy.ts'
import { type Context, omittedKeys } from '../request.ts'

/** An Allow that reads such a claim grants nothing. A Deny applies whatever the value would be. */
export function statementsIn(statements: readonly Statement[], context: Context): readonly Statement[] {
  const omitted = context[omittedKeys]
  if (omitted === undefined) return statements
  const keys = new Set([omitted].flat())
  const isOmitted = (key: string): boolean => keys.has(key)
  return statements.flatMap((statement) => {
    const { effect, resources, exceptResources } = statement
    const conditions = statement.conditions.filter(({ key, variables }) => ![key, ...variables.flat()].some(isOmitted))
    if (conditions.length === statement.conditions.length && !statement.variables.some(isOmitted)) return statement
    if (effect === 'Allow') return []
    // In NotResource, a variable without a value exempts nothing.
    const denied = exceptResources ? resources : resources.map((pattern) => widened(pattern, isOmitted))
    return { ...statement, conditions, resources: denied }
  })
}
