/**
 * The one decision about a data request, for native calls and for the S3 gateway (docs/operating/users.md).
 *
 * A Deny in one of the user's policies or in the bucket policy wins. Otherwise one of these must allow: the user's
 * policies and grants, the bucket policy, ownership, or an ACL. A key's scope is a second gate, which must allow too.
 */

import { isSameUser } from '../../model/access/acl.ts'
import { nullVersionId, type ObjectAttributes, type Owner, type Tags } from '../../model/objects/attributes.ts'
import { type BucketPolicy, namesCaller } from './bucket-policy.ts'
import { evaluate, hasMinio, isAllowed } from './evaluate.ts'
import { type BucketRules, ownershipAllows } from './ownership.ts'
import type { Policy } from './policy.ts'
import { mayReachUnder, maySeeBucket } from './reach.ts'
import { type AccessRequest, allBucketsResource, bucketResource, clusterResource, type Context } from './request.ts'

export interface Subject {
  /** Undefined for an anonymous caller. */
  readonly user: Owner | undefined
  readonly policies: readonly Policy[]
  /** Narrows a key. It is not one of `policies`, which ownership and ACLs would bypass. */
  readonly scope?: Policy | undefined
}

export interface ObjectFacts extends Pick<ObjectAttributes, 'owner' | 'acl' | 'tags'> {
  /** Undefined in a bucket that never had versioning. */
  readonly versionId?: string | undefined
}

export interface Target {
  /** Undefined if the request is not about an existing bucket. */
  readonly bucket?: BucketRules | undefined
  /** Looks up the existing object. Called only if the decision depends on it. */
  readonly object?: (() => ObjectFacts | undefined) | undefined
}

const policyActions: ReadonlySet<string> = new Set([
  's3:GetBucketPolicy',
  's3:PutBucketPolicy',
  's3:DeleteBucketPolicy',
])

/** True if a policy that applies has a condition on the tags or the version ids of existing objects. */
export function readsObject({ policies, scope }: Subject, bucket: BucketRules | undefined): boolean {
  return bucket?.policy?.readsObject === true || scope?.readsObject === true || policies.some((one) => one.readsObject)
}

export function decide(subject: Subject, asked: AccessRequest, target: Target): boolean {
  if (
    subject.scope?.isMinio !== true ||
    asked.action !== 's3:ListBucketVersions' ||
    asked.effect?.partOf !== undefined
  ) {
    return decideOnce(subject, asked, target)
  }
  // MinIO takes either action, but the key and its user must allow the same one.
  return [asked.action, 's3:ListBucket'].some((action) =>
    decideOnce(subject, { ...asked, effect: { ...asked.effect, partOf: { action } } }, target),
  )
}

function decideOnce(subject: Subject, asked: AccessRequest, { bucket, object }: Target): boolean {
  let request = readsObject(subject, bucket) ? withObject(asked, object?.()) : asked
  if (request.action === 's3:DeleteObject' && bucket?.versioning === 'Suspended') {
    // The delete marker replaces the null version, which a concurrent put can create.
    request = withObject(request, { versionId: nullVersionId })
  }
  if (subject.scope !== undefined && !scopeAllows(subject.scope, request)) return false
  const own = evaluate(subject.policies, request).reason
  if (own === 'explicit-deny') return false
  const hasRight = own === 'allowed' || request.effect?.needsNoAllow === true
  // Neither a bucket's owner nor its policy has a say in the cluster's actions.
  if (bucket === undefined || request.action.startsWith('holdfast:')) return hasRight
  if (bucket.policy !== undefined) {
    const shared = evaluate([policyFor(bucket.policy, subject.user)], request).reason
    if (shared === 'explicit-deny' && !mayRepair(subject, request, bucket)) return false
    if (shared === 'allowed' && !isRestricted(bucket)) return true
  }
  return hasRight || ownershipAllows(subject.user, request.action, bucket, object)
}

function scopeAllows(scope: Policy, request: AccessRequest): boolean {
  const { reason } = evaluate([scope], request)
  return reason === 'allowed' || (reason === 'no-match' && request.effect?.needsNoAllow === true)
}

/** With `s3:PutObject`: the request makes an object, as a put, a copy and the completion of an upload do. */
export const createsObject: Context = { 's3:ObjectCreationOperation': 'true' }
/** With `s3:PutObject`: the request starts or fills an upload. It has no conditions that a policy could demand. */
export const preparesObject: Context = { 's3:ObjectCreationOperation': 'false' }

/** The condition keys that hold tags, such as `s3:RequestObjectTag/NAME`. */
export function tagContext(kind: 'Existing' | 'Request', tags: Tags): Context {
  const values = Object.entries(tags).map(([name, value]) => [`s3:${kind}ObjectTag/${name}`, value] as const)
  return { ...Object.fromEntries(values), ...(kind === 'Request' && { 's3:RequestObjectTagKeys': Object.keys(tags) }) }
}

function withObject(request: AccessRequest, { tags = {}, versionId }: ObjectFacts = {}): AccessRequest {
  const context = { ...request.context, ...tagContext('Existing', tags) }
  return { ...request, context, effect: { ...request.effect, versionId } }
}

export function policyFor(policy: BucketPolicy, user: Owner | undefined): Policy {
  return { ...policy, statements: policy.statements.filter((statement) => namesCaller(statement, user?.name)) }
}

export function isRestricted({ policy, publicAccessBlock }: BucketRules): boolean {
  return policy?.isPublic === true && publicAccessBlock?.restrictPublicBuckets === true
}

/** A bucket policy cannot stop the owner or an administrator from replacing it. */
function mayRepair(
  { user, policies }: Subject,
  { action, context, effect }: AccessRequest,
  bucket: BucketRules,
): boolean {
  if (!policyActions.has(action) && effect?.isDelegated !== true) return false
  return (
    isSameUser(user, bucket.owner) ||
    isAllowed(policies, { action: 'holdfast:ManageAccess', resource: clusterResource, context })
  )
}

/**
 * True if lists and hints may show the bucket's name: the user owns it, its own policies reach it, or the bucket's
 * policy or ACL gives it a right by name. A bucket that is open to everyone is not listed for everyone.
 */
export function seesBucket(subject: Subject, name: string, bucket: BucketRules, context: Context): boolean {
  const { user, policies, scope } = subject
  if (isFromMinio(subject) && isListedByMinio(subject, name, context)) return true
  if (scope !== undefined && (scope.isMinio === true || !maySeeBucket([scope], name, context))) return false
  if (user !== undefined && isSameUser(user, bucket.owner)) return true
  if (maySeeBucket(withoutMinio(policies), name, context)) return true
  return user !== undefined && isNamedIn(bucket, user)
}

function reachesObjects(policies: readonly Policy[], name: string, context: Context): boolean {
  const objects = `${bucketResource(name)}/`
  return ['s3:GetObject', 's3:PutObject'].some((action) => mayReachUnder(policies, action, objects, context))
}

/** True if the policies reach some objects of the bucket, but not one with a name that no prefix has. */
export function reachesPartOf(policies: readonly Policy[], name: string, context: Context): boolean {
  const resource = `${bucketResource(name)}/\x01`
  const reachesAny = ['s3:GetObject', 's3:PutObject'].some((action) =>
    isAllowed(policies, { action, resource, context }),
  )
  return !reachesAny && reachesObjects(policies, name, context)
}

/** True if the bucket is the caller's, or the caller has a right to its objects that is not everyone's. */
export function usesBucket(subject: Subject, name: string, bucket: BucketRules, context: Context): boolean {
  const { user, policies, scope } = subject
  if (user === undefined || (scope !== undefined && !reachesObjects([scope], name, context))) return false
  if (isSameUser(user, bucket.owner) || isNamedIn(bucket, user)) return true
  if (hasMinio(policies) && isListedByMinio(subject, name, context)) return true
  return reachesObjects(withoutMinio(policies), name, context)
}

function isNamedIn(bucket: BucketRules, user: Owner): boolean {
  const isNamedInAcl = bucket.acl?.some(({ grantee }) => typeof grantee === 'object' && isSameUser(grantee, user))
  const isNamedInPolicy = bucket.policy?.statements.some(
    ({ effect, principals }) => effect === 'Allow' && principals.has(user.name),
  )
  return isNamedInAcl === true || (isNamedInPolicy === true && !isRestricted(bucket))
}

/** True if a policy in MinIO's dialect binds the caller. */
export function isFromMinio({ policies, scope }: Subject): boolean {
  return scope?.isMinio === true || hasMinio(policies)
}

function withoutMinio(policies: readonly Policy[]): Policy[] {
  return policies.filter(({ isMinio }) => isMinio !== true)
}

function isListedByMinio(subject: Subject, name: string, context: Context): boolean {
  const ofTop = { resource: bucketResource(name), context: { ...context, 's3:prefix': '', 's3:delimiter': '/' } }
  return [
    { action: 's3:ListAllMyBuckets', resource: allBucketsResource, context },
    { action: 's3:ListBucket', ...ofTop },
    { action: 's3:GetBucketLocation', ...ofTop },
  ].some((request) => decide(subject, request, {}))
}

/** An owner has every right in its bucket. MinIO gives the creator none, so its policies create buckets without an owner. */
export function ownerOfNewBucket({ user, policies }: Subject, name: string, context: Context): Owner | undefined {
  if (!hasMinio(policies)) return user
  const request = { action: 's3:CreateBucket', resource: bucketResource(name), context }
  return isAllowed(withoutMinio(policies), request) ? user : undefined
}
