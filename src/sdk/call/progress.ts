/** What an operation ends with because the caller's own code failed that it tells how far it is: no bug of ours. */

import { isStoreError, StoreError } from '../../model/errors.ts'

export function progressFailure(error: unknown, doing: string): StoreError {
  if (isStoreError(error)) return error
  const reason = error instanceof Error ? error.message : String(error)
  return new StoreError('CANCELLED', `${doing}: given up, for onProgress failed: ${reason}`, { cause: error })
}
