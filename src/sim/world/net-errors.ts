/** Encodes errors as the real driver does (ErrorDetail), so that only bytes pass between simulated processes. */

import { asStoreError, isErrorCode, reasonDetails, StoreError } from '../../model/errors.ts'
import { v1 } from '../../wire/messages.ts'

export function encodeError(thrown: unknown, doing: string): Uint8Array {
  const error = asStoreError(thrown, doing)
  return v1.ErrorDetail.encode({
    code: error.code,
    message: error.message,
    definite: error.outcome === 'definite',
    leader: [...(error.details.leader ?? [])],
    retryAfterMs: error.details.retryAfterMs ?? 0,
    suggestion: error.details.suggestion ?? '',
    reason: error.details.reason ?? '',
    versionId: error.details.versionId ?? '',
  }).finish()
}

export function decodeError(bytes: Uint8Array): StoreError {
  const detail = v1.ErrorDetail.decode(bytes)
  const code = isErrorCode(detail.code) ? detail.code : 'INTERNAL'
  return new StoreError(code, detail.message, {
    outcome: detail.definite ? 'definite' : 'unknown',
    details: {
      ...(detail.leader.length > 0 ? { leader: detail.leader } : {}),
      ...(detail.retryAfterMs > 0 ? { retryAfterMs: detail.retryAfterMs } : {}),
      ...(detail.suggestion !== '' ? { suggestion: detail.suggestion } : {}),
      ...reasonDetails(detail),
    },
  })
}
