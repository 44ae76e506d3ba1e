/**
 * Decides a request from statements in MinIO's dialect, with the checks that MinIO's handler for that request makes.
 *
 * Invariant: they allow nothing that MinIO denies. losses.ts names what they deny although MinIO allows it.
 */

import { volumesBucket } from '../../../model/names.ts'
import { forbids } from '../deny/forbids.ts'
import { statementsIn } from '../identity/omitted-claims.ts'
import { textOf } from '../pattern.ts'
import type { Policy, Statement } from '../policy.ts'
import { type AccessRequest, arnPrefix, type Context } from '../request.ts'
import { checkedAs, isCheckedOnBucket } from './actions.ts'
import { minioContext, sentTags, type TagList, tagsIn } from './context.ts'
import { matchesBytes } from './patterns.ts'

/** The statement that decides. */
type Found = { readonly policy: string; readonly statement: Statement } | undefined

const readsTags: ReadonlySet<string> = new Set(['s3:GetObject', 's3:GetObjectTagging', 's3:DeleteObjectTagging'])

function allows(found: Found): boolean {
  return found?.statement.effect === 'Allow'
}

function both(first: Found, second: Found): Found {
  return allows(first) ? second : first
}

/** A Deny that applies, or else the first Allow. */
function find(policies: readonly Policy[], context: Context, applies: (one: Statement, of: Policy) => boolean): Found {
  let found: Found
  for (const policy of policies) {
    for (const statement of statementsIn(policy.statements, context)) {
      if (statement.isMinio !== true || !applies(statement, policy)) continue
      if (statement.effect === 'Deny') return { policy: policy.name, statement }
      found ??= { policy: policy.name, statement }
    }
  }
  return found
}

/** A pattern without wildcards also names its text with a final slash. */
function covers({ resources, exceptResources }: Statement, resource: string, context: Context): boolean {
  const isNamed = resources.some(
    (pattern) =>
      matchesBytes(pattern, resource, context) ||
      (pattern.every((part) => typeof part !== 'number') && `${textOf(pattern, context)}/` === resource),
  )
  return isNamed !== exceptResources
}

function check(policies: readonly Policy[], request: AccessRequest, action: string, tags: TagList): Found {
  let values: Context | undefined
  return find(policies, request.context, (statement, { rootUser }) => {
    const { actions, conditions, variables } = statement
    if (!actions.has(action)) return false
    if (conditions.length + variables.length === 0) return covers(statement, request.resource, request.context)
    values ??= minioContext(request, action, tags)
    const context =
      rootUser === undefined ? values : { ...values, 'aws:username': rootUser, 'aws:PrincipalType': 'Account' }
    return covers(statement, request.resource, context) && conditions.every((one) => one.holds(context))
  })
}

/** MinIO loads an object's tags for a few requests. If it finds none, and in all others such as a copy, it takes those of the header. */
function checkWithTags(policies: readonly Policy[], request: AccessRequest, action: string, isAlone: boolean): Found {
  const by = (tags: TagList): Found => check(policies, request, action, tags)
  if (!policies.some(({ readsObject }) => readsObject)) return by([])
  if (action === 's3:PutObjectTagging') return by(tagsIn(request.context, 'Request'))
  const [existing, sent] = [tagsIn(request.context, 'Existing'), sentTags(request)]
  if (isAlone && readsTags.has(action) && existing.length > 0) return by(existing)
  // A header must not stand in for tags that the object lacks.
  return sent.length === 0 || action.startsWith('s3:Put') ? by(sent) : both(by(sent), by(existing))
}

/** A user's policy sees a bucket as `BUCKET/` and the server as `/`. A bucket's policy sees `BUCKET`. */
function resourceOf(action: string, resource: string, isAnonymous: boolean): string {
  if (!action.startsWith('s3:') || action === 's3:ListAllMyBuckets') return `${arnPrefix}/`
  if (resource.includes('/') && !isCheckedOnBucket(action)) return resource
  return `${resource.split('/', 1)[0]}${isAnonymous ? '' : '/'}`
}

export function evaluateMinio(policies: readonly Policy[], asked: AccessRequest): Found {
  const { context, effect = {} } = asked
  const { partOf } = effect
  const { action, resource = asked.resource } = partOf ?? asked
  // MinIO filters the list of buckets instead of refusing it, and does not check what a setting implies.
  if (effect.needsNoAllow === true && (partOf !== undefined || action === 's3:ListAllMyBuckets')) return undefined
  if (effect.isPrefix === true) return find(policies, context, (one) => one.effect === 'Deny' && forbids(one, asked))
  if (resource.startsWith(arnPrefix + volumesBucket)) return undefined
  const isAnonymous = context['aws:PrincipalType'] === 'Anonymous'
  if (isAnonymous && asked.sent?.query.has('retention') === true && action === 's3:PutObjectRetention') return undefined
  const request = { ...asked, resource: resourceOf(action, resource, isAnonymous) }
  const isOfAttributes = (partOf ?? effect).actions?.includes('s3:GetObjectAttributes') === true
  const under = (name: string): Found => checkWithTags(policies, request, name, partOf === undefined && !isOfAttributes)
  if (isOfAttributes) {
    const ofObject = both(under(`${action}Attributes`), under(action))
    // This handler alone asks for a further action before it reports an absent key.
    return partOf === undefined ? ofObject : both(ofObject, under('s3:ListBucket'))
  }
  const found = under(checkedAs(action))
  if (action === 's3:ListBucketVersions' && partOf === undefined && !allows(found))
    return under('s3:ListBucket') ?? found
  const ofVersion = action === 's3:DeleteObjectVersion' && !isAnonymous ? under(action) : undefined
  return ofVersion?.statement.effect === 'Deny' ? ofVersion : found
}
