/**
 * The error for an operation whose `onProgress` callback failed. That is the caller's failure, so it is not INTERNAL.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'

export function progressFailure(error: unknown, doing: string): StoreError {
  if (isStoreError(error)) return error
  const reason = error instanceof Error ? error.message : String(error)
  return new StoreError('CANCELLED', `${doing}: cancelled because onProgress failed: ${reason}`, { cause: error })
}
