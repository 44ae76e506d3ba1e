/** The result of a change whose reply was lost and whose retry was denied, as after revoking one's own key. */

import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { v1 } from '../../wire/messages.ts'
import { metaCalls, type SessionCall } from '../../wire/methods.ts'
import type { MetaReplyOf } from './calls.ts'

export const denials: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['UNAUTHENTICATED', 'PERMISSION_DENIED'])

/** True for the error of a change that was applied, but whose result the caller may no longer read. */
export function isAlreadyApplied(error: unknown): boolean {
  return isStoreError(error) && error.details.reason === 'already-applied'
}

/** Succeeds if the change was applied and has no result. */
export function afterDenial<K extends SessionCall>(kind: K, denial: StoreError, isApplied: boolean): MetaReplyOf<K> {
  if (!isApplied) throw denial
  const empty = metaCalls[kind].decodeReply(new Uint8Array(0))
  if (empty instanceof v1.Empty) return empty as MetaReplyOf<K>
  throw new StoreError(denial.code, `the change was applied, but its result cannot be shown: ${denial.message}`, {
    outcome: 'unknown',
    details: { reason: 'already-applied' },
  })
}
