/** Where in a bucket a caller may work. The answers only guide a front end: `decide` still judges each request. */

import type { BucketStatement } from '../bucket-policy.ts'
import { builtInPolicy } from '../built-in.ts'
import { isRestricted, policyFor, type Subject } from '../decide.ts'
import { type BucketRules, ownershipAllows } from '../ownership.ts'
import { literalStart, parsePattern, variablesOf } from '../pattern.ts'
import type { Policy, Statement } from '../policy.ts'
import { mayReachUnder } from '../reach.ts'
import { type Context, objectResource } from '../request.ts'
import { statementsIn } from './omitted-claims.ts'

/**
 * True if the statement names the user, or a place of each user's own. Any other one may open a name to whoever knows it,
 * as a link does, so no answer may help to guess that name.
 */
function isAddressedTo(user: string, { principals, exceptPrincipals, resources }: BucketStatement): boolean {
  return (principals.has(user) && !exceptPrincipals) || resources.every((pattern) => variablesOf(pattern).length > 0)
}

/** The statements of the bucket's policy that are addressed to the caller. `withDenies` adds every Deny that binds it. */
function sharedWith({ user }: Subject, bucket: BucketRules, withDenies: boolean): Policy[] {
  if (bucket.policy === undefined || user === undefined) return []
  const statements = bucket.policy.statements.filter((statement) => {
    if (statement.effect === 'Deny') return withDenies || isAddressedTo(user.name, statement)
    return !isRestricted(bucket) && isAddressedTo(user.name, statement)
  })
  return [policyFor({ ...bucket.policy, statements }, user)]
}

/**
 * True if `action` may reach some object whose resource starts with `prefix`. The ACLs of objects do not count, nor does
 * what the bucket's policy allows to everyone.
 */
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
  return mayReachUnder([...policies, ...sharedWith(subject, bucket, true), ...owned], action, prefix, context)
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
  const all = [...policies, ...(scope === undefined ? [] : [scope]), ...sharedWith(subject, bucket, false)]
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
