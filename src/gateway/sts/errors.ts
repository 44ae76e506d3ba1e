/** Translates the errors of the store and of S3 into those of STS. */

import { S3Error, type S3ErrorCode } from '../../core/s3/errors.ts'
import { type ErrorCode, type ErrorReason, isStoreError } from '../../model/errors.ts'

const byReason: Partial<Record<ErrorReason, S3ErrorCode>> = {
  'identity-invalid': 'InvalidIdentityToken',
  'identity-expired': 'ExpiredTokenException',
  'identity-rejected': 'IDPRejectedClaim',
  'provider-down': 'IDPCommunicationError',
  'malformed-policy': 'MalformedPolicyDocument',
  'policy-too-large': 'PackedPolicyTooLarge',
  'limited-key': 'AccessDenied',
  'invalid-token': 'InvalidClientTokenId',
  'expired-token': 'ExpiredToken',
}

const byCode: Partial<Record<ErrorCode | S3ErrorCode, S3ErrorCode>> = {
  INVALID_ARGUMENT: 'ValidationError',
  PERMISSION_DENIED: 'AccessDenied',
  OVERLOADED: 'Throttling',
  INCOMPATIBLE_VERSION: 'NotImplemented',
  InvalidAccessKeyId: 'InvalidClientTokenId',
  InvalidToken: 'InvalidClientTokenId',
  InvalidURI: 'ValidationError',
  MaxMessageLengthExceeded: 'ValidationError',
}

/** Other errors stay as they are, for the S3 server to translate and log. */
export function asStsError(error: unknown): unknown {
  if (!isStoreError(error) && !(error instanceof S3Error)) return error
  const reason = isStoreError(error) ? error.details.reason : undefined
  const code = (reason && byReason[reason]) ?? byCode[error.code]
  return code === undefined ? error : new S3Error(code, error.message)
}
