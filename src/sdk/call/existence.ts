/** NOT_FOUND after a lost reply means that a removal succeeded only if its target existed before. This finds out. */

import { isStoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaCaller } from '../meta/calls.ts'

/** True also if the caller may not read the status, because a removal does not need that right. */
export function isInStatus(
  meta: MetaCaller,
  signal: AbortSignal,
  has: (status: holdfast.v1.StatusReply) => boolean,
): Promise<boolean> {
  return meta.call('status', {}, { signal }).then(has, (error: unknown) => {
    if (isStoreError(error) && error.code === 'PERMISSION_DENIED') return true
    throw error
  })
}
