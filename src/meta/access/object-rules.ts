/** What the calls on objects need, and what their replies may show. The actions are those that S3 asks for. */

import { createsObject, preparesObject, tagContext } from '../../core/auth/decide.ts'
import { aclAliases, sharingGrants } from '../../core/auth/deny/acl-keys.ts'
import { copySourceAliases, effectInCopy, effectInPut, taggingEffect } from '../../core/auth/deny/effects.ts'
import { impliedByTags } from '../../core/auth/deny/setting-effects.ts'
import type { Context } from '../../core/auth/request.ts'
import type { S3Action } from '../../model/access/actions.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { checkBucketName, checkBucketOrVolumes, checkKey, keyBytesMax } from '../../model/names.ts'
import { attributeLimits } from '../../model/objects/attributes.ts'
import { aclFromWire, attributesFromWire, tagsFromWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AllowedSource } from '../rpc/data/object-requests.ts'
import { boundedCount } from '../rpc/requests.ts'
import type { CallerScope } from './caller-scope.ts'
import { type Need, noVersion, onKey, onListing, onObject, type Rights } from './rights.ts'
import { attributeContext, type WrittenAttributes } from './write-context.ts'

interface Named {
  readonly bucket: string
  readonly key: string
}

/** Names are checked first, because a bucket name with a slash would look like a key of another bucket. */
function checkNames(bucket: string, key: string): void {
  checkBucketOrVolumes(bucket)
  checkKey(key)
}

/** For an action that does not depend on the existing object. */
export function objectNeed(action: S3Action, bucket: string, key: string): Need {
  checkNames(bucket, key)
  return onKey(action, bucket, key)
}

/** Both opening and listing an object show its size, etag and version. */
export function toSee(bucket: string, key: string): Need {
  return { ...onObject('s3:GetObject', bucket, key), otherwise: onListing(bucket, key) }
}

export function readNeed(bucket: string, key: string, versionId: string): Need {
  checkNames(bucket, key)
  return onObject(versionId === '' ? 's3:GetObject' : 's3:GetObjectVersion', bucket, key, versionId)
}

/** A condition on the content needs the right to see the object's etag, as in S3. */
function conditionNeeds({ bucket, key }: Named, condition: holdfast.v1.Condition | null): Need[] {
  return condition?.ifMatch || condition?.ifS3Match || condition?.ifLatest ? [toSee(bucket, key)] : []
}

function attributeActions(attributes: WrittenAttributes, ofVersion: boolean): S3Action[] {
  const actions: S3Action[] = []
  if (attributes.tags) actions.push(ofVersion ? 's3:PutObjectVersionTagging' : 's3:PutObjectTagging')
  if (attributes.acl) actions.push(ofVersion ? 's3:PutObjectVersionAcl' : 's3:PutObjectAcl')
  if (attributes.retention) actions.push('s3:PutObjectRetention')
  if (attributes.legalHold) actions.push('s3:PutObjectLegalHold')
  return actions
}

/** What writing a new object with these attributes needs. `more` holds further condition keys. */
export function putNeeds(
  target: Named & { readonly imported?: object | null },
  attributes: WrittenAttributes | null,
  nowMs: number,
  more: Context,
  rights: Rights | undefined,
): Need[] {
  const acl = aclFromWire(attributes?.acl)
  const owners = (acl && rights?.ownersIn(target.bucket)) ?? []
  const isPrivate = acl !== undefined && sharingGrants(acl, owners).length === 0
  const further = attributes ? attributeActions(attributes, false) : []
  const actions: S3Action[] = ['s3:PutObject', ...further.filter((one) => !isPrivate || one !== 's3:PutObjectAcl')]
  if (target.imported) actions.push('s3:ReplicateObject')
  const ofBucket = () => rights?.shared.kmsKeyOf(target.bucket)
  const context = attributes ? { ...attributeContext(attributes, nowMs, ofBucket), ...more } : more
  const effect = {
    aliases: acl && aclAliases(acl, owners),
    actions: target.imported && attributes?.tags ? ['s3:ReplicateTags'] : [],
  }
  return actions.map((action) => ({
    ...objectNeed(action, target.bucket, target.key),
    context,
    effect: effectInPut(action, effect),
  }))
}

/** The condition keys of a call that makes an object. */
export function creationContext(
  condition: Pick<holdfast.v1.Condition, 'ifAbsent' | 'ifMatch' | 'ifS3Match'> | null,
): Context {
  if (condition?.ifAbsent === true) return { ...createsObject, 's3:if-none-match': '*' }
  const tag = condition?.ifS3Match || condition?.ifMatch
  return tag ? { ...createsObject, ...matchContext(tag) } : createsObject
}

function matchContext(etag: string | undefined): Context {
  return etag ? { 's3:if-match': etag.slice(0, keyBytesMax) } : {}
}

function copyContext(copy: holdfast.v1.CopyObject): Context {
  return {
    ...creationContext(copy.condition),
    's3:x-amz-copy-source': `${copy.fromBucket}/${copy.fromKey}`,
    's3:x-amz-metadata-directive': copy.metadata || copy.contentType !== '' ? 'REPLACE' : 'COPY',
  }
}

function sourceNeed(copy: holdfast.v1.CopyObject): Need {
  return readNeed(copy.fromBucket, copy.fromKey, copy.fromVersionId)
}

/** What a copy needs to inherit tags: the rights to read them and to set them. */
function inheritNeeds(copy: holdfast.v1.CopyObject): Need[] {
  const action = copy.fromVersionId === '' ? 's3:GetObjectTagging' : 's3:GetObjectVersionTagging'
  const tagging = objectNeed('s3:PutObjectTagging', copy.bucket, copy.key)
  return [
    { ...sourceNeed(copy), action, effect: effectInCopy },
    { ...tagging, effect: effectInPut(tagging.action, undefined) },
  ]
}

/** A policy sees inherited tags as tags that the request sets. */
function copyTargetNeeds(copy: holdfast.v1.CopyObject, nowMs: number, rights: Rights | undefined): Need[] {
  const aliases = copySourceAliases(copy.fromBucket, copy.fromKey, copy.fromVersionId)
  const needs: Need[] = putNeeds(copy, copy.attributes, nowMs, copyContext(copy), rights).map((need) => ({
    ...need,
    effect: { partOf: need.effect?.partOf, aliases: { ...need.effect?.aliases, ...aliases } },
  }))
  const tags = copy.attributes?.tags ? undefined : rights?.objectOf(sourceNeed(copy))?.attributes?.tags
  if (tags === undefined || Object.keys(tags).length === 0) return needs
  const context = { ...needs[0]?.context, ...tagContext('Request', tags) }
  return [...needs, ...inheritNeeds(copy)].map((need) => (need.object ? need : { ...need, context }))
}

export function commitNeeds(
  { operations }: { readonly operations: readonly holdfast.v1.ObjectOperation[] },
  nowMs: number,
  rights?: Rights,
): Need[] {
  boundedCount(operations, 'operations', 1, limits.commitObjectsMax)
  const needs: Need[] = []
  for (const { put, delete: removal, copy } of operations) {
    if (put)
      needs.push(
        ...putNeeds(put, put.attributes, nowMs, put.part ? preparesObject : creationContext(put.condition), rights),
      )
    if (removal) {
      const context = matchContext(removal.condition?.ifS3Match || removal.condition?.ifMatch)
      needs.push({ ...objectNeed('s3:DeleteObject', removal.bucket, removal.key), context })
    }
    if (copy) needs.push(readNeed(copy.fromBucket, copy.fromKey, copy.fromVersionId))
    if (copy) needs.push(...copyTargetNeeds(copy, nowMs, rights))
    for (const change of [put, removal, copy]) if (change) needs.push(...conditionNeeds(change, change.condition))
  }
  return needs
}

/** A request that changes nothing still shows the object. */
export function updateNeeds(request: holdfast.v1.UpdateObjectRequest, nowMs: number, rights?: Rights): Need[] {
  const { bucket, key, versionId, bypassGovernance } = request
  const read = readNeed(bucket, key, versionId)
  const actions = attributeActions(request, versionId !== '')
  if (actions.length === 0) return [read]
  if (bypassGovernance) actions.push('s3:BypassGovernanceRetention')
  const context = { ...read.context, ...attributeContext(request, nowMs) }
  const acl = aclFromWire(request.acl)
  const owners = acl && [rights?.objectOf(read)?.attributes?.owner, rights?.shared.bucketRules(bucket).owner]
  const tags = request.tags && (tagsFromWire(request.tags) ?? {})
  const effect = {
    ...(tags && taggingEffect(tags)),
    aliases: acl && aclAliases(acl, owners ?? []),
  }
  const needs = actions.map((action) => ({ ...read, action, context, effect }))
  if (!tags || rights === undefined) return needs
  const object = { bucket, key, tags: rights.objectOf(read)?.attributes?.tags }
  const deletes = impliedByTags(object, tags, rights.shared.settingsInForce(bucket).lifecycle)
  return [...needs, ...deletes.map((need) => ({ ...need, bucket }))]
}

/** Makes each copy read the source that was authorized. */
export function withAllowedSources<Request extends holdfast.v1.CommitRequest>(
  request: Request,
  rights: Rights,
): Request {
  for (const { copy } of request.operations) {
    if (!copy) continue
    const source = sourceNeed(copy)
    // A source without tags may get some before the copy is applied.
    const mayInherit = Boolean(copy.attributes?.tags) || inheritNeeds(copy).every((need) => rights.allows(need))
    const fromVersion = mayInherit ? rights.allowingVersion(source) : (rights.objectOf(source)?.version ?? noVersion)
    if (fromVersion) Object.assign(copy, { fromVersion } satisfies AllowedSource)
  }
  return request
}

/** Makes an update change the object that was authorized. A condition on an older version still fails by itself. */
export function withAllowedTarget(
  request: holdfast.v1.UpdateObjectRequest,
  rights: Rights,
  nowMs: number,
): holdfast.v1.UpdateObjectRequest {
  const allowed = updateNeeds(request, nowMs, rights)
    .map((need) => rights.allowingVersion(need))
    .find((version) => version !== undefined)
  if (allowed === undefined) return request
  return Object.assign(request, { ifVersion: request.ifVersion > allowed ? noVersion : request.ifVersion || allowed })
}

/** The call is refused as a whole unless every target is allowed. */
export function removeNeeds(
  { bucket, targets, bypassGovernance }: holdfast.v1.RemoveObjectsRequest,
  _nowMs: number,
  rights?: Rights,
): Need[] {
  boundedCount(targets, 'targets', 1, attributeLimits.removeTargetsMax)
  return targets.flatMap(({ key, versionId, ifMatch, ifSize, ifModifiedMs }) => {
    const read = readNeed(bucket, key, versionId)
    const effect = { removesOldVersion: rights?.shared.isOldVersion(bucket, key, versionId) === true }
    const removal = { ...read, object: undefined, context: { ...read.context, ...matchContext(ifMatch) }, effect }
    const needs: Need[] = [{ ...removal, action: versionId === '' ? 's3:DeleteObject' : 's3:DeleteObjectVersion' }]
    if (ifMatch !== '' || ifSize.length + ifModifiedMs.length > 0) {
      const listing = onListing(bucket, key)
      needs.push({ ...read, otherwise: versionId === '' ? listing : { ...listing, action: 's3:ListBucketVersions' } })
    }
    if (bypassGovernance) needs.push({ ...removal, action: 's3:BypassGovernanceRetention' })
    return needs
  })
}

/** The handler refuses longer values. Cutting them here bounds the work of matching. */
export function versionListNeeds({
  bucket,
  prefix,
  delimiter,
  limit,
}: Omit<holdfast.v1.ListVersionsRequest, 'skipsCurrent' | 'withKeptOf' | 'lossQuery' | 'onlyChanged'>): Need[] {
  checkBucketName(bucket)
  const listing = onListing(bucket, prefix.slice(0, keyBytesMax + 1), delimiter.slice(0, keyBytesMax), limit)
  return [{ ...listing, action: 's3:ListBucketVersions', effect: { listsKeys: true } }]
}

/** Removes the attributes that have rights of their own, unless the caller has those. */
function hideAttributes(
  object: holdfast.v1.ObjectEntry.$Properties | null | undefined,
  { bucket, key, versionId, forCopy }: Named & { readonly versionId: string; readonly forCopy?: boolean },
  rights: Rights,
): void {
  const attributes = object?.attributes
  if (!attributes) return
  const lacks = (action: S3Action, onVersion = action): boolean =>
    !rights.allows(onObject(versionId === '' ? action : onVersion, bucket, key, versionId))
  const hides = (action: S3Action, onVersion = action): boolean => {
    const isHidden = lacks(action, onVersion)
    if (!isHidden || forCopy !== true) return isHidden
    // A copy would silently lose the attribute.
    throw new StoreError('PERMISSION_DENIED', `a copy of this version needs ${onVersion}: add it to the key's policy`)
  }
  if (attributes.tags && hides('s3:GetObjectTagging', 's3:GetObjectVersionTagging')) delete attributes.tags
  if (attributes.acl && lacks('s3:GetObjectAcl', 's3:GetObjectVersionAcl')) delete attributes.acl
  if (attributes.retention && hides('s3:GetObjectRetention')) delete attributes.retention
  if (attributes.legalHold && hides('s3:GetObjectLegalHold')) attributes.legalHold = ''
}

/** The result of a delete describes the object, which the right to delete does not show. */
export function hideDeleted(
  reply: holdfast.v1.CommitReply.$Properties,
  { operations }: holdfast.v1.CommitRequest,
  { rights }: CallerScope,
): holdfast.v1.CommitReply.$Properties {
  if (operations.every(({ put }) => put)) return reply
  const objects = (reply.objects ?? []).map((object, i) => {
    const removal = operations[i]?.delete
    if (!removal) return object
    const { bucket, key } = removal
    return rights.allows(toSee(bucket, key)) ? object : { bucket, key }
  })
  return { ...reply, objects }
}

/** An ACL or a tag that allowed the call may belong to an object that was replaced before the handler read it. */
export function showOpened(
  reply: holdfast.v1.OpenObjectReply.$Properties,
  request: holdfast.v1.OpenObjectRequest,
  scope: CallerScope,
): holdfast.v1.OpenObjectReply.$Properties {
  const { bucket, key, versionId } = request
  const { rights } = scope
  if (reply.object && rights.hasReadObjects) {
    const { owner, acl, tags } = (reply.object.attributes ?? {}) as Partial<holdfast.v1.ObjectAttributes>
    const attributes = attributesFromWire({ ...(owner && { owner }), ...(acl && { acl }), ...(tags && { tags }) })
    const facts = { ...attributes, versionId: reply.object.versionId || undefined }
    if (!rights.allows({ ...readNeed(bucket, key, versionId), facts })) {
      throw new StoreError('PERMISSION_DENIED', 'the object was replaced by one that you may not read')
    }
  }
  hideAttributes(reply.object, request, rights)
  const isSharedByObject = rights.hasReadObjects && !rights.allows({ ...readNeed(bucket, key, versionId), facts: {} })
  if (reply.manifest) reply.manifest = scope.handleOf({ id: reply.manifest, bucket, key, versionId, isSharedByObject })
  return reply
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
