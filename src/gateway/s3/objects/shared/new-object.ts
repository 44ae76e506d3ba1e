/** Authorizes the creation of an object, and reads its attributes from the request's headers. */

import { tagContext } from '../../../../core/auth/decide.ts'
import { aclAliases, sharingGrants } from '../../../../core/auth/deny/acl-keys.ts'
import { effectInPut } from '../../../../core/auth/deny/effects.ts'
import type { Context } from '../../../../core/auth/request.ts'
import type { RequestHeaders } from '../../../../core/s3/objects/header-text.ts'
import { labelsVersion, namesLabel, redirectHeader, withLabels } from '../../../../core/s3/objects/labels.ts'
import { lockOfHeaders } from '../../../../core/s3/objects/lock.ts'
import { type Described, describedBy } from '../../../../core/s3/objects/metadata.ts'
import { tagsOfHeader } from '../../../../core/s3/objects/tags.ts'
import { kmsVersion } from '../../../../model/objects/kms.ts'
import { storageClassOf } from '../../../../model/objects/storage-class.ts'
import type { BucketDetails } from '../../../../sdk/api/bucket-types.ts'
import type { AttributeOptions, Owner, Tags } from '../../../../sdk/api/object-types.ts'
import type { S3Call } from '../../call.ts'
import { requireVersion } from '../../cluster-version.ts'
import { encryptionOf } from './encryption.ts'
import { aclOfHeaders, checkAclAllowed } from './request-acl.ts'

/** Options for `store.put`, `store.copy` and `store.uploads.create`. */
export type NewObject = AttributeOptions & Described

async function labelled(call: S3Call, object: NewObject): Promise<NewObject> {
  const headers = withLabels(object.headers, call.headers)
  const name = storageClassOf(headers)
  if (name !== undefined) await requireVersion(call, labelsVersion, `The storage class ${name}`, 'InvalidStorageClass')
  if (headers?.[redirectHeader] !== undefined) await requireVersion(call, labelsVersion, redirectHeader)
  return { ...object, headers }
}

/** Undefined stands for the bucket's owner. */
function ownerOf(user: Owner | undefined, bucket: BucketDetails, headers: RequestHeaders): Owner | undefined {
  const { ownership } = bucket.config
  const isGivenAway =
    ownership === 'BucketOwnerEnforced' ||
    (ownership === 'BucketOwnerPreferred' && headers['x-amz-acl'] === 'bucket-owner-full-control')
  return isGivenAway ? bucket.owner : user
}

/** A copy that keeps the tags of its source does not use `x-amz-tagging`, so that header must not satisfy a policy. */
function storedTagContext(headers: RequestHeaders, tags: Tags | undefined): Context {
  if (tags === undefined) return {}
  const unused = Object.keys(tagContext('Request', tagsOfHeader(headers['x-amz-tagging']) ?? {}))
  const context = Object.fromEntries(unused.map((key) => [key, undefined]))
  return Object.keys(tags).length === 0 ? context : { ...context, ...tagContext('Request', tags) }
}

/**
 * Needs `s3:PutObject`. Tags, a lock and an ACL that shares the object each need their own action too. A policy's
 * refusal comes before that of an unsupported value, as in S3. `putContext` holds further keys for `s3:PutObject`.
 */
export async function authorizeNewObject(
  call: S3Call,
  tags = tagsOfHeader(call.headers['x-amz-tagging']),
  putContext?: Context,
): Promise<NewObject> {
  const { headers } = call
  const lock = lockOfHeaders(headers, call.nowMs)
  const context = storedTagContext(headers, tags)
  const put = { action: 's3:PutObject', context: putContext ? { ...context, ...putContext } : context }
  await call.authorize(put)

  const encryption = encryptionOf(call)
  if (typeof encryption === 'object' && 'kms' in encryption) await requireVersion(call, kmsVersion, 'aws:kms')
  const bucket = await call.bucket()
  const owner = ownerOf(call.user, bucket, headers)
  // An ignored ACL is not stored, so no later change of the bucket's settings makes it grant anything.
  const acl = bucket.config.minioCompatible
    ? undefined
    : await aclOfHeaders(call, headers, owner ?? bucket.owner, bucket.owner)
  if (acl !== undefined) checkAclAllowed(bucket, headers, acl)

  const owners = [owner, bucket.owner]
  const effect = acl && { aliases: aclAliases(acl, owners) }
  if (effect !== undefined) await call.authorize({ ...put, effect })
  const further = [
    acl !== undefined && sharingGrants(acl, owners).length > 0 && 's3:PutObjectAcl',
    Object.keys(tags ?? {}).length > 0 && 's3:PutObjectTagging',
    lock.retention !== undefined && 's3:PutObjectRetention',
    lock.legalHold !== undefined && 's3:PutObjectLegalHold',
  ]
  for (const action of further)
    if (action) await call.authorize({ action, context, effect: effectInPut(action, effect) })
  const object = { tags, owner, writer: call.user?.number, acl, encryption, ...describedBy(headers), ...lock }
  return namesLabel(headers) ? labelled(call, object) : object
}
