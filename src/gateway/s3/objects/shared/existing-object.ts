/**
 * Looks up a version and authorizes the caller with its record. The record that is authorized is the one returned, so a
 * concurrent write cannot show the caller another version.
 */

import { effectInCopy } from '../../../../core/auth/deny/effects.ts'
import { type Context, type Effect, objectResource } from '../../../../core/auth/request.ts'
import { S3Error } from '../../../../core/s3/errors.ts'
import { failedCondition, preconditionFailed } from '../../../../core/s3/objects/conditions.ts'
import { parseCopySource, type VersionName } from '../../../../core/s3/objects/copy-source.ts'
import { isStoreError, StoreError } from '../../../../model/errors.ts'
import { quote } from '../../../../model/names.ts'
import { isKeptId } from '../../../../model/objects/undo.ts'
import type { ObjectHead } from '../../../../sdk/api/object-types.ts'
import type { StoredVersion } from '../../../../sdk/api/types.ts'
import type { Intent, S3Call } from '../../call.ts'
import { customerKeyOf } from './encryption.ts'

/** What a lookup needs of its call. The Objects service has no S3 request. */
export type Reader = Pick<S3Call, 'store' | 'signal' | 'authorize' | 'allows'>

export interface Lookup extends VersionName {
  /** As for the current version, such as `s3:GetObjectAcl`. */
  readonly action: string
  readonly customerKey?: Uint8Array | undefined
  readonly context?: Context
  readonly effect?: Effect | undefined
}

/** The version that the request's path and query name. */
export function versionNameOf(call: S3Call): VersionName {
  const versionId = call.query.get('versionId')
  if (versionId === '') throw new S3Error('InvalidArgument', 'Version id cannot be the empty string')
  return { bucket: call.bucketName, key: call.key, versionId }
}

/** Most actions have another name for a specific version. Those of object lock do not. */
export function intentOf(
  { action, bucket, key, versionId, context, effect }: Lookup,
  object?: Intent['object'],
): Intent {
  if (versionId === undefined) return { action, bucket, key, object, context, effect }
  const named = action.replace(/Object(?=$|Acl|Tagging|Attributes)/, 'ObjectVersion')
  return { action: named, bucket, key, object, effect, context: { ...context, 's3:VersionId': versionId } }
}

export function isAbsent(error: unknown): error is StoreError {
  return isStoreError(error) && ['no-key', 'no-version', 'delete-marker'].includes(error.details.reason ?? '')
}

/** Without security, the cluster would give the gateway what undo keeps. The error is that of any invalid id. */
function refuseKept(versionId: string | undefined): void {
  if (versionId === undefined || !isKeptId(versionId)) return
  throw new StoreError('INVALID_ARGUMENT', `${quote(versionId)} is not a version id: use one from a list of versions`)
}

/** Does not authorize. */
export async function headIfPresent(call: Reader, name: VersionName): Promise<ObjectHead | undefined> {
  refuseKept(name.versionId)
  try {
    return await call.store.head(name.bucket, name.key, { versionId: name.versionId, signal: call.signal })
  } catch (error) {
    if (isAbsent(error)) return undefined
    throw error
  }
}

/** The version is looked up only if a Deny on deleting the object would refuse the caller. */
export async function authorizeRemoval(call: Reader, name: VersionName, context: Context = {}): Promise<void> {
  const intent = intentOf({ ...name, action: 's3:DeleteObject', context })
  if (name.versionId !== undefined) {
    if (await call.allows(intent)) return
    await call.authorize({ ...intent, effect: { removesOldVersion: true } })
    if (await isOldVersion(call, name)) return
  }
  await call.authorize(intent)
}

/** True for a delete marker too. A version that does not exist yet may be the current one when it is deleted. */
async function isOldVersion(call: Reader, { bucket, key, versionId }: VersionName): Promise<boolean> {
  refuseKept(versionId)
  try {
    await call.store.head(bucket, key, { versionId, signal: call.signal })
  } catch (error) {
    if (!isAbsent(error)) throw error
    return error.details.reason === 'delete-marker'
  }
  return (await headIfPresent(call, { bucket, key }))?.versionId !== versionId
}

function absenceError({ key, versionId }: VersionName, { details }: StoreError): S3Error {
  const isMarker = details.reason === 'delete-marker'
  const headers = isMarker ? { 'x-amz-delete-marker': 'true', 'x-amz-version-id': details.versionId ?? 'null' } : {}
  if (versionId === undefined) {
    return new S3Error('NoSuchKey', 'The specified key does not exist', { fields: { Key: key }, headers })
  }
  if (!isMarker) {
    const fields = { Key: key, VersionId: versionId }
    return new S3Error('NoSuchVersion', 'The specified version does not exist', { fields })
  }
  return new S3Error('MethodNotAllowed', 'The specified method is not allowed against a delete marker', {
    fields: { ResourceType: 'DeleteMarker' },
    headers: { ...headers, allow: 'DELETE' },
  })
}

/** The error for a failed lookup. It tells an unauthorized caller nothing about the object, not even that it exists. */
async function failure(call: Reader, lookup: Lookup, error: unknown): Promise<unknown> {
  if (isAbsent(error)) {
    const context = { 's3:prefix': lookup.key }
    // MinIO tells every caller who could have used the object that it is absent.
    const resource = objectResource(lookup.bucket, lookup.key)
    const effect = { partOf: { action: intentOf(lookup).action, resource, actions: lookup.effect?.actions } }
    await call.authorize({ action: 's3:ListBucket', bucket: lookup.bucket, key: '', context, effect })
    return absenceError(lookup, error)
  }
  if (isStoreError(error) && !error.retryable && error.details.reason !== 'no-bucket') {
    // A wrong key is reported only to a reader. An invalid name fails again here, and reveals nothing.
    const head = await headIfPresent(call, lookup)
    await call.authorize(intentOf(lookup, head))
    if (head !== undefined && lookup.customerKey !== undefined) checkKeyUse(head, lookup.customerKey)
  }
  return error
}

/** Works without the customer key, but checks one that is given. */
export async function authorizedHead(call: Reader, lookup: Lookup): Promise<ObjectHead> {
  const { bucket, key, versionId, customerKey } = lookup
  refuseKept(versionId)
  const head = await call.store
    .head(bucket, key, { versionId, customerKey, signal: call.signal })
    .catch(async (error) => {
      throw await failure(call, lookup, error)
    })
  await call.authorize(intentOf(lookup, head))
  return head
}

/** An object with a customer key needs it, and any other object refuses one. */
export function checkKeyUse({ encryption }: ObjectHead, customerKey: Uint8Array | undefined): void {
  if ((encryption === 'customer') === (customerKey !== undefined)) return
  const problem =
    customerKey === undefined
      ? 'is encrypted with a customer-provided key: give the key'
      : 'has no customer-provided key'
  throw new S3Error('InvalidRequest', `The object ${problem}`)
}

export async function authorizedObject(call: Reader, lookup: Lookup, prefetch = false): Promise<StoredVersion> {
  const { bucket, key, versionId, customerKey } = lookup
  refuseKept(versionId)
  const object = await call.store
    .get(bucket, key, { versionId, customerKey, prefetch, signal: call.signal })
    .catch(async (error) => {
      throw await failure(call, lookup, error)
    })
  await call.authorize(intentOf(lookup, object.head))
  checkKeyUse(object.head, customerKey)
  return object
}

/** The version that `x-amz-copy-source` names, with its key. */
export function copySourceOf(call: S3Call): Lookup {
  const name = parseCopySource(call.headers['x-amz-copy-source'] ?? '')
  return { ...name, action: 's3:GetObject', effect: effectInCopy, customerKey: customerKeyOf(call, 'source') }
}

/** Opens the source of CopyObject or UploadPartCopy, authorizes reading it, and checks `x-amz-copy-source-if-*`. */
export async function openCopySource(call: S3Call, source: Lookup = copySourceOf(call)): Promise<StoredVersion> {
  const object = await authorizedObject(call, source).catch((error: unknown) => {
    if (!(error instanceof S3Error && error.code === 'MethodNotAllowed')) throw error
    throw new S3Error('InvalidRequest', 'The source of a copy cannot be the version id of a delete marker')
  })
  const failed = failedCondition(call.headers, object.head, 'x-amz-copy-source-')
  if (failed !== undefined) throw preconditionFailed(`x-amz-copy-source-${failed}`)
  const expectedOwner = call.headers['x-amz-source-expected-bucket-owner']
  if (expectedOwner !== undefined && expectedOwner !== (await call.bucket(source.bucket)).owner?.name) {
    throw new S3Error('AccessDenied', 'The source bucket does not have the expected owner')
  }
  return object
}

const attemptsMax = 5

/** Repeats a step of several calls, which returns undefined if a write replaced the object between them. */
export async function onOneVersion<Result>(step: () => Promise<Result | undefined>): Promise<Result> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const result = await step()
    if (result !== undefined) return result
  }
  throw new S3Error('SlowDown', 'The object changed repeatedly during the request: try again')
}
