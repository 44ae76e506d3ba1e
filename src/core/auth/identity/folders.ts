/** Where in a bucket a caller may work. The answers only guide a front end: `decide` still judges each request. */

import { builtInPolicy } from '../built-in.ts'
import { isRestricted, policyFor, type Subject } from '../decide.ts'
import { type BucketRules, ownershipAllows } from '../ownership.ts'
import { literalStart, parsePattern } from '../pattern.ts'
import type { Policy, Statement } from '../policy.ts'
import { mayReachUnder } from '../reach.ts'
import { type Context, objectResource } from '../request.ts'
import { statementsIn } from './omitted-claims.ts'

/** The statements of the bucket's policy that apply to the caller. */
function sharedWith({ user }: Subject, bucket: BucketRules): Policy[] {
  if (bucket.policy === undefined || user === undefined) return []
  const policy = policyFor(bucket.policy, user)
  if (!isRestricted(bucket)) return [policy]
  return [{ ...policy, statements: policy.statements.filter(({ effect }) => effect === 'Deny') }]
}

/** True if `action` may reach some object whose resource starts with `prefix`. The ACLs of objects do not count. */
export function mayActUnder(
  subject: Subject,
  action: string,
  prefix: string,
  bucket: BucketRules,
  context: Context,
): boolean {
  const { user, policies, scope } = subject
  if (scope !== undefined && !mayReachUnder([scope], action, prefix, context)) return false
  const owned = ownershipAllows(user, action, bucket, undefined) ? [builtInPolicy('readwrite')] : []
  return mayReachUnder([...policies, ...sharedWith(subject, bucket), ...owned], action, prefix, context)
}

function prefixesIn({ resources, conditions }: Statement, bucket: string, context: Context): string[] {
  const root = objectResource(bucket, '')
  const ofResources = resources.flatMap((pattern) => {
    const start = literalStart(pattern, context)
    return start?.startsWith(root) === true ? [start.slice(root.length)] : []
  })
  const ofListings = conditions
    .filter(({ key, operator }) => key === 's3:prefix' && operator.startsWith('String'))
    .flatMap(({ listed, operator }) =>
      listed.flatMap((value) => literalStart(parsePattern(value, '', operator.endsWith('Like')), context) ?? []),
    )
  return [...ofResources, ...ofListings]
}

/**
 * The key prefixes that the caller's statements name, with their variables resolved. Sorted. A Deny counts too, because
 * its NotResource or negated condition names what is left.
 */
export function namedPrefixes(subject: Subject, name: string, bucket: BucketRules, context: Context): string[] {
  const { policies, scope } = subject
  const all = [...policies, ...(scope === undefined ? [] : [scope]), ...sharedWith(subject, bucket)]
  const statements = all.flatMap((policy) => statementsIn(policy.statements, context))
  return [...new Set(statements.flatMap((statement) => prefixesIn(statement, name, context)))].sort()
}

/** True if one of the caller's own statements allows something in the bucket by its name, and not by a wildcard. */
export function namesBucket({ policies }: Subject, name: string, context: Context): boolean {
  const root = objectResource(name, '')
  return policies
    .flatMap((policy) => statementsIn(policy.statements, context))
    .filter(({ effect, exceptResources }) => effect === 'Allow' && !exceptResources)
    .some(({ resources }) => resources.some((pattern) => literalStart(pattern, context)?.startsWith(root) === true))
}
