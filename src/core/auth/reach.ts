/**
 * Questions about all requests that a user could make, for calls that name no object. An answer is true whenever such a
 * request exists. It can also be true if only several Deny statements together exclude all of them. Each request for an
 * object is still evaluated on its own.
 */

import { coversResource, evaluate } from './evaluate.ts'
import { statementsIn } from './identity/omitted-claims.ts'
import { literalStart, matchesAllUnder, matchesSomeUnder, type Pattern } from './pattern.ts'
import type { Policy, Statement } from './policy.ts'
import { allBucketsResource, arnPrefix, bucketResource, type Context } from './request.ts'

/**
 * The statements for `action` that may allow it, and those that certainly deny it. The `s3:` condition keys are not
 * known yet, because they differ between the requests.
 */
function statementsFor(
  policies: readonly Policy[],
  action: string,
  context: Context,
): { readonly allows: Statement[]; readonly denies: Statement[] } {
  const found = policies
    .flatMap(({ statements }) => statementsIn(statements, context))
    .filter(
      ({ effect, actions, conditions }) =>
        actions.has(action) &&
        conditions.every((one) => (one.key.startsWith('s3:') ? effect === 'Allow' : one.holds(context))),
    )
  return {
    allows: found.filter(({ effect }) => effect === 'Allow'),
    denies: found.filter(({ effect }) => effect === 'Deny'),
  }
}

function coversAllUnder({ resources, exceptResources }: Statement, prefix: string, context: Context): boolean {
  return exceptResources
    ? !resources.some((pattern) => matchesSomeUnder(pattern, prefix, context))
    : resources.some((pattern) => matchesAllUnder(pattern, prefix, context))
}

/** Prefixes that together hold every object under `prefix` that the statement covers. */
function prefixesOf({ resources, exceptResources }: Statement, prefix: string, context: Context): string[] {
  if (exceptResources) return resources.some((pattern) => matchesAllUnder(pattern, prefix, context)) ? [] : [prefix]
  return resources.flatMap((pattern) => {
    const start = literalStart(pattern, context)
    if (start === undefined || !matchesSomeUnder(pattern, prefix, context)) return []
    const namesBucket = !start.includes('/') && !matchesSomeUnder(pattern, start, context)
    if (namesBucket) return []
    // Without its last character, so that a pattern without wildcards is itself under the prefix.
    const exact = !matchesSomeUnder(pattern, start, context)
    const own = exact ? start.slice(0, -1) : start
    return [own.length > prefix.length ? own : prefix]
  })
}

/** The Allow statements through which `action` may reach an object whose resource starts with `prefix`. */
function reachingObjects(policies: readonly Policy[], action: string, prefix: string, context: Context): Statement[] {
  const { allows, denies } = statementsFor(policies, action, context)
  return allows.filter((allow) =>
    prefixesOf(allow, prefix, context).some((own) => !denies.some((deny) => coversAllUnder(deny, own, context))),
  )
}

/** The Allow statements through which `action` may reach the bucket itself. */
function reachingBucket(policies: readonly Policy[], action: string, resource: string, context: Context): Statement[] {
  const { allows, denies } = statementsFor(policies, action, context)
  if (denies.some((deny) => coversResource(deny, resource, context))) return []
  return allows.filter((allow) => coversResource(allow, resource, context))
}

/** True if the user may put some object, and so may take a lease and write chunks. */
export function mayPutAnywhere(policies: readonly Policy[], context: Context): boolean {
  return reachingObjects(policies, 's3:PutObject', arnPrefix, context).length > 0
}

/** True if `action` may reach some resource that starts with `prefix`, such as the objects in a folder. */
export function mayReachUnder(policies: readonly Policy[], action: string, prefix: string, context: Context): boolean {
  return reachingObjects(policies, action, prefix, context).length > 0
}

/** True if the user may create a bucket of some name. */
export function mayCreateBucket(policies: readonly Policy[], context: Context): boolean {
  const { allows, denies } = statementsFor(policies, 's3:CreateBucket', context)
  if (denies.some((deny) => coversAllUnder(deny, arnPrefix, context))) return false
  const namesBuckets = (pattern: Pattern): boolean => literalStart(pattern, context)?.includes('/') === false
  return allows.some(({ resources, exceptResources }) => exceptResources || resources.some(namesBuckets))
}

/**
 * True if lists and hints may show the bucket's name to the user. That needs a right in the bucket, or
 * `s3:ListAllMyBuckets` while no statement denies listing this bucket. A right to write to every bucket shows no name.
 */
export function maySeeBucket(policies: readonly Policy[], bucket: string, context: Context): boolean {
  const resource = bucketResource(bucket)
  const onBucket = (action: string): Statement[] => reachingBucket(policies, action, resource, context)
  const onObjects = (action: string): Statement[] => reachingObjects(policies, action, `${resource}/`, context)
  if (onBucket('s3:ListBucket').length > 0 || onObjects('s3:GetObject').length > 0) return true
  if (
    evaluate(policies, { action: 's3:ListAllMyBuckets', resource: allBucketsResource, context }).reason === 'allowed'
  ) {
    const { denies } = statementsFor(policies, 's3:ListBucket', context)
    if (!denies.some((deny) => coversResource(deny, resource, context))) return true
  }
  const writes = [
    ...['s3:PutObject', 's3:DeleteObject'].flatMap(onObjects),
    ...['s3:CreateBucket', 's3:DeleteBucket'].flatMap(onBucket),
  ]
  return writes.some(
    ({ resources, exceptResources }) =>
      !exceptResources &&
      resources.some((pattern) => {
        const start = literalStart(pattern, context) ?? ''
        return start.length > arnPrefix.length && (start.startsWith(`${resource}/`) || `${resource}/`.startsWith(start))
      }),
  )
}
