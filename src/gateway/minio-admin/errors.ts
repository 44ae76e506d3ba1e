/** The errors of MinIO's admin API. Clients decide by their codes. */

import { S3Error } from '../../core/s3/errors.ts'
import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { S3Response } from '../s3/call.ts'

const statuses = {
  AccessDenied: 403,
  InvalidAccessKeyId: 403,
  'kms:KeyNotFound': 404,
  NoSuchBucket: 404,
  NotImplemented: 501,
  XMinioAdminConfigBadJSON: 400,
  XMinioAdminGroupNotEmpty: 400,
  XMinioAdminInvalidAccessKey: 400,
  XMinioAdminInvalidArgument: 400,
  XMinioAdminInvalidSecretKey: 400,
  XMinioAdminNoSuchGroup: 404,
  XMinioAdminNoSuchPolicy: 404,
  XMinioAdminNoSuchUser: 404,
  XMinioAdminVersionMismatch: 426,
  XMinioIAMActionNotAllowed: 403,
  XMinioIAMPolicyInUse: 400,
  XMinioIAMServiceAccountNotAllowed: 400,
  XMinioInvalidIAMCredentials: 404,
  XMinioMalformedIAMPolicy: 400,
} as const

export type AdminCode = keyof typeof statuses
export type AdminCodes = Partial<Record<ErrorCode, AdminCode>>

/** Metrics and the access log show the nearest code of S3. */
export class AdminError extends S3Error {
  readonly adminCode: AdminCode

  constructor(code: AdminCode, message: string) {
    const status = statuses[code]
    super(status === 403 ? 'AccessDenied' : status === 501 ? 'NotImplemented' : 'InvalidRequest', message, { status })
    this.adminCode = code
  }
}

export function refuse(code: AdminCode, message: string): never {
  throw new AdminError(code, message)
}

const usualCodes: AdminCodes = {
  INVALID_ARGUMENT: 'XMinioAdminInvalidArgument',
  NOT_FOUND: 'XMinioAdminInvalidArgument',
  ALREADY_EXISTS: 'XMinioAdminInvalidArgument',
  CONDITION_FAILED: 'XMinioAdminInvalidArgument',
  QUOTA_EXCEEDED: 'XMinioAdminInvalidArgument',
  PERMISSION_DENIED: 'AccessDenied',
  UNAUTHENTICATED: 'InvalidAccessKeyId',
  INCOMPATIBLE_VERSION: 'NotImplemented',
}

/** Other errors stay as they are, for the S3 server to translate and log. */
export function asAdminError(error: unknown, codes: AdminCodes = {}): unknown {
  if (!isStoreError(error)) return error
  const code = codes[error.code] ?? usualCodes[error.code]
  return code === undefined ? error : new AdminError(code, error.message)
}

/** Gives the INVALID_ARGUMENT of a check the code that MinIO has for it. */
export function checked<T>(code: AdminCode, check: () => T): T {
  try {
    return check()
  } catch (error) {
    throw asAdminError(error, { INVALID_ARGUMENT: code })
  }
}

export function jsonResponse(value: unknown, status = 200): S3Response {
  return { status, headers: { 'content-type': 'application/json' }, body: JSON.stringify(value) }
}

export function errorResponse(failure: S3Error, requestId: string): S3Response {
  const Code = failure instanceof AdminError ? failure.adminCode : failure.code
  const response = jsonResponse({ Code, Message: failure.message, RequestId: requestId }, failure.status)
  return { ...response, headers: { ...failure.headers, ...response.headers } }
}
