/** Translates the errors of the store into those of S3. */

import { S3Error, type S3ErrorCode } from '../../core/s3/errors.ts'
import { type ErrorCode, isStoreError, type StoreError } from '../../model/errors.ts'

/** Without a message, the client gets that of the store. */
type Row = readonly [code: S3ErrorCode, message?: string]

/** The store's own messages for these name nodes and addresses, which only the operator should see. */
const internal: Row = ['InternalError', 'We encountered an internal error. Please try again.']
const unavailable: Row = ['ServiceUnavailable', 'Service is unable to handle request. Please try again.']
const noKey: Row = ['NoSuchKey', 'The specified key does not exist.']

const byReason: Readonly<Record<string, Row>> = {
  'no-bucket': ['NoSuchBucket', 'The specified bucket does not exist'],
  'no-key': noKey,
  'delete-marker': noKey,
  'no-version': ['NoSuchVersion', 'The specified version does not exist.'],
  'no-upload': ['NoSuchUpload', 'The specified upload does not exist. It may have been aborted or completed.'],
  'not-empty': ['BucketNotEmpty', 'The bucket you tried to delete is not empty'],
  locked: ['AccessDenied', 'Access Denied because object protected by object lock.'],
  'no-lock-config': ['InvalidRequest', 'Bucket is missing Object Lock Configuration'],
  // The store's message names the other site, which only the operator should see.
  'read-only': ['AccessDenied', 'Access Denied because the bucket is a read-only replica.'],
  'bucket-state': ['InvalidBucketState'],
  'invalid-part': ['InvalidPart'],
  'part-order': ['InvalidPartOrder'],
  'part-too-small': ['EntityTooSmall'],
  'acls-disabled': ['AccessControlListNotSupported'],
  'acl-in-use': ['InvalidBucketAclWithObjectOwnership'],
  'public-blocked': ['AccessDenied'],
  'malformed-policy': ['MalformedPolicy'],
  'no-master-key': ['InvalidRequest'],
  'invalid-tag': ['InvalidTag'],
  'encryption-required': unavailable,
  'undeclared-kms-key': ['KMS.NotFoundException'],
  'key-required': ['InvalidRequest', 'The object was stored with a customer key. The request must provide that key.'],
  'wrong-key': ['InvalidRequest', 'The provided encryption key is not the one with which the object was stored.'],
}

const byCode: Readonly<Record<ErrorCode, Row>> = {
  INVALID_ARGUMENT: ['InvalidArgument'],
  NOT_FOUND: noKey,
  ALREADY_EXISTS: ['PreconditionFailed', 'At least one of the pre-conditions you specified did not hold'],
  CONDITION_FAILED: ['PreconditionFailed', 'At least one of the pre-conditions you specified did not hold'],
  QUOTA_EXCEEDED: ['QuotaExceeded'],
  OVERLOADED: ['SlowDown', 'Please reduce your request rate.'],
  NO_SPACE: ['InsufficientStorage', 'The cluster does not have enough free space.'],
  CHANGED: unavailable,
  FENCED: unavailable,
  NOT_LEADER: unavailable,
  SESSION_EXPIRED: unavailable,
  NO_PLACEMENT: unavailable,
  NO_QUORUM: unavailable,
  UNAVAILABLE: unavailable,
  TIMEOUT: unavailable,
  CANCELLED: unavailable,
  DISK_FAILED: unavailable,
  SHUTTING_DOWN: unavailable,
  CAPABILITY_EXPIRED: unavailable,
  // The cluster refuses the gateway here, not the client.
  UNAUTHENTICATED: internal,
  PERMISSION_DENIED: internal,
  TLS_FAILED: internal,
  USAGE: internal,
  CONFLICT: internal,
  CORRUPT: internal,
  DATA_LOST: internal,
  LOCKED: internal,
  WRONG_CLUSTER: internal,
  INCOMPATIBLE_VERSION: internal,
  PORT_IN_USE: internal,
  IO: internal,
  INTERNAL: internal,
}

function translated({ code, message, details }: StoreError): S3Error {
  const [s3Code, text = message] = byReason[details.reason ?? ''] ?? byCode[code]
  if (details.reason !== 'delete-marker') return new S3Error(s3Code, text)
  const headers = { 'x-amz-delete-marker': 'true', ...(details.versionId && { 'x-amz-version-id': details.versionId }) }
  return new S3Error(s3Code, text, { headers })
}

/** The S3 error for anything that an operation throws. */
export function asS3Error(error: unknown): S3Error {
  // A put wraps the failure of its body.
  for (let cause = error, depth = 0; cause instanceof Error && depth < 8; cause = cause.cause, depth++) {
    if (cause instanceof S3Error) return cause
  }
  return isStoreError(error) ? translated(error) : new S3Error(internal[0], internal[1] ?? '')
}
