/** What the calls on objects need, and what their replies may show. The actions are those that S3 asks for. */

import type { DataAction } from '../../model/access/actions.ts'
import { limits } from '../../model/limits.ts'
import { checkBucketName, checkKey, keyBytesMax } from '../../model/names.ts'
import { attributeLimits } from '../../model/objects/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import { boundedCount } from '../rpc/requests.ts'
import { type Need, onListing, onObject as onData, type Rights } from './rights.ts'

type S3Action = `s3:${string}`
const onObject = (action: S3Action, bucket: string, key: string): Need => onData(action as DataAction, bucket, key)

interface Named {
  readonly bucket: string
  readonly key: string
}

/** Names are checked first, because a bucket name with a slash would look like a key of another bucket. */
export function objectNeed(action: S3Action, bucket: string, key: string): Need {
  checkBucketName(bucket)
  checkKey(key)
  return onObject(action, bucket, key)
}

/** Both opening and listing an object show its size, etag and version. */
export function toSee(bucket: string, key: string): Need {
  return { ...onObject('s3:GetObject', bucket, key), otherwise: onListing(bucket, key) }
}

export function readNeed(bucket: string, key: string, versionId: string): Need {
  return objectNeed(versionId === '' ? 's3:GetObject' : 's3:GetObjectVersion', bucket, key)
}

/** A condition on the content needs the right to see the object's etag, as in S3. */
function changeNeeds(action: S3Action, target: Named & { readonly condition: holdfast.v1.Condition | null }): Need[] {
  const { bucket, key, condition } = target
  const change = objectNeed(action, bucket, key)
  return condition?.ifMatch || condition?.ifS3Match ? [change, toSee(bucket, key)] : [change]
}

type Attributes = Pick<holdfast.v1.ObjectAttributes.$Properties, 'tags' | 'acl' | 'retention' | 'legalHold'>

/** What setting these attributes needs, on a new object or on the version `versionId`. */
export function attributeNeeds({ bucket, key }: Named, attributes: Attributes | null, versionId = ''): Need[] {
  if (!attributes) return []
  const actions: S3Action[] = []
  if (attributes.tags) actions.push(versionId === '' ? 's3:PutObjectTagging' : 's3:PutObjectVersionTagging')
  if (attributes.acl) actions.push(versionId === '' ? 's3:PutObjectAcl' : 's3:PutObjectVersionAcl')
  if (attributes.retention) actions.push('s3:PutObjectRetention')
  if (attributes.legalHold) actions.push('s3:PutObjectLegalHold')
  return actions.map((action) => objectNeed(action, bucket, key))
}

export function commitNeeds({ operations }: { readonly operations: readonly holdfast.v1.ObjectOperation[] }): Need[] {
  boundedCount(operations, 'operations', 1, limits.commitObjectsMax)
  const needs: Need[] = []
  for (const { put, delete: removal, copy } of operations) {
    if (removal) needs.push(...changeNeeds('s3:DeleteObject', removal))
    if (copy) needs.push(readNeed(copy.fromBucket, copy.fromKey, copy.fromVersionId))
    for (const write of [put, copy]) {
      if (write) needs.push(...changeNeeds('s3:PutObject', write), ...attributeNeeds(write, write.attributes))
    }
  }
  return needs
}

export function updateNeeds(request: holdfast.v1.UpdateObjectRequest): Need[] {
  const { bucket, key, versionId, bypassGovernance } = request
  const needs = attributeNeeds(request, request, versionId)
  return bypassGovernance ? [...needs, objectNeed('s3:BypassGovernanceRetention', bucket, key)] : needs
}

/** The call is refused as a whole unless every target is allowed. */
export function removeNeeds({ bucket, targets, bypassGovernance }: holdfast.v1.RemoveObjectsRequest): Need[] {
  boundedCount(targets, 'targets', 1, attributeLimits.removeTargetsMax)
  return targets.flatMap(({ key, versionId, ifMatch, ifSize, ifModifiedMs }) => {
    const needs = [objectNeed(versionId === '' ? 's3:DeleteObject' : 's3:DeleteObjectVersion', bucket, key)]
    if (ifMatch !== '' || ifSize.length + ifModifiedMs.length > 0) needs.push(toSee(bucket, key))
    if (bypassGovernance) needs.push(onObject('s3:BypassGovernanceRetention', bucket, key))
    return needs
  })
}

/** The handler refuses longer values. Cutting them here bounds the work of matching. */
export function versionListNeeds({ bucket, prefix, delimiter, limit }: holdfast.v1.ListVersionsRequest): Need[] {
  checkBucketName(bucket)
  const listing = onListing(bucket, prefix.slice(0, keyBytesMax + 1), delimiter.slice(0, keyBytesMax), limit)
  return [{ ...listing, action: 's3:ListBucketVersions' as DataAction }]
}

/** Removes the attributes that have rights of their own, unless the caller has those. */
export function hideAttributes(
  object: holdfast.v1.ObjectEntry.$Properties | null | undefined,
  { bucket, key, versionId }: Named & { readonly versionId: string },
  rights: Rights,
): void {
  const attributes = object?.attributes
  if (!attributes) return
  const lacks = (action: S3Action, onVersion = action): boolean =>
    !rights.allows(onObject(versionId === '' ? action : onVersion, bucket, key))
  if (attributes.tags && lacks('s3:GetObjectTagging', 's3:GetObjectVersionTagging')) delete attributes.tags
  if (attributes.acl && lacks('s3:GetObjectAcl', 's3:GetObjectVersionAcl')) delete attributes.acl
  if (attributes.retention && lacks('s3:GetObjectRetention')) delete attributes.retention
  if (attributes.legalHold && lacks('s3:GetObjectLegalHold')) attributes.legalHold = ''
}

/** The right to change an attribute does not show the object. */
export function hideUpdated(
  reply: holdfast.v1.UpdateObjectReply.$Properties,
  request: holdfast.v1.UpdateObjectRequest,
  { rights }: { readonly rights: Rights },
): holdfast.v1.UpdateObjectReply.$Properties {
  const { bucket, key, versionId } = request
  if (!rights.allows(readNeed(bucket, key, versionId))) {
    return { object: { bucket, key, versionId: reply.object?.versionId ?? '' } }
  }
  hideAttributes(reply.object, request, rights)
  return reply
}
