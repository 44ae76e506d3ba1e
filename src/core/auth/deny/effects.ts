/**
 * The mapping from what a request does to the actions whose Deny forbids it, for every front end. An Allow needs no
 * mapping: it is matched against the request as it was sent.
 */

import { nullVersionId, type Tags } from '../../../model/objects/attributes.ts'
import type { AccessRequest, Context, Effect } from '../request.ts'
import { knownActions } from '../vocabulary.ts'

/**
 * The action that does the same without naming a version. It covers old versions too, because one put or delete marker
 * makes the current version an old one.
 */
const withoutVersion: ReadonlyMap<string, string> = new Map(
  knownActions.flatMap((action) => {
    const plain = action.replace(/Versions?/, '')
    return plain !== action && knownActions.includes(plain) ? [[action, plain] as const] : []
  }),
)

const withVersion: ReadonlyMap<string, string> = new Map([...withoutVersion].map(([named, plain]) => [plain, named]))

/** Newer names that Amazon S3 has for the same operation. */
const synonyms: Readonly<Record<string, readonly string[] | undefined>> = {
  's3:GetBucketTagging': ['s3:ListTagsForResource'],
  's3:PutBucketTagging': ['s3:TagResource', 's3:UntagResource'],
}

/** The actions, other than the request's own, that have its effect. */
export function equivalentActions({ action, context, effect }: AccessRequest): string[] {
  const versionId = context['s3:VersionId']
  const further = [...(effect?.actions ?? []), ...(synonyms[action] ?? [])]
  const named = versionId === undefined ? [] : further.flatMap((one) => withVersion.get(one) ?? [])
  // A concurrent put can make the null version current.
  const keepsObject = effect?.removesOldVersion === true && versionId !== nullVersionId
  const plain = keepsObject ? undefined : withoutVersion.get(action)
  return [...further, ...named, ...(plain === undefined ? [] : [plain])]
}

/** The same request with a version id. */
export function namingVersion(request: AccessRequest, versionId: string): AccessRequest {
  const { action, context } = request
  return { ...request, action: withVersion.get(action) ?? action, context: { ...context, 's3:VersionId': versionId } }
}

/** Of replacing the tags of an existing version. To put an empty set is to delete them, and the reverse. */
export function taggingEffect(tags: Tags): Effect {
  return Object.keys(tags).length > 0 ? {} : { actions: ['s3:PutObjectTagging', 's3:DeleteObjectTagging'] }
}

/** Each spelling of a copy's source. */
export function copySourceAliases(bucket: string, key: string, versionId: string | undefined): Context {
  const sources = [`${bucket}/${key}`, ...(versionId ? [`${bucket}/${key}?versionId=${versionId}`] : [])]
  return { 's3:x-amz-copy-source': sources.flatMap((source) => [source, `/${source}`]) }
}

/** Plain text is weaker than every version of TLS. A proxy that names no version counts as the oldest one in use. */
export function transportAliases(context: Context): Context {
  const isTls = context['aws:SecureTransport']
  if (isTls === undefined || context['s3:TlsVersion'] !== undefined) return {}
  return { 's3:TlsVersion': isTls === 'true' ? '1.2' : '0' }
}

/** For the further actions of a put. MinIO checks neither its tags nor its legal hold. */
export function effectInPut(action: string, effect: Effect | undefined): Effect | undefined {
  const isUnchecked = action === 's3:PutObjectTagging' || action === 's3:PutObjectLegalHold'
  return isUnchecked ? { ...effect, partOf: { action: 's3:PutObject' } } : effect
}

/** For reading the source of a copy and its tags. */
export const effectInCopy: Effect = { partOf: { action: 's3:GetObject' } }
