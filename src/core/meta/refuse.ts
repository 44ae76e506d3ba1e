/**
 * Apply refuses a command by throwing a StoreError, which `applyEntry` turns into a `Refusal`. A refusal depends only
 * on the state and the command. A refused command writes nothing.
 */

import { assert } from '../../base/assert.ts'
import { type ErrorCode, type ErrorReason, reasonDetails, StoreError } from '../../model/errors.ts'
import type { Transaction } from './view.ts'

/** Refuses the command; `message` says what failed, why, and what to do. */
export function refuse(code: ErrorCode, message: string, reason?: ErrorReason, versionId = ''): never {
  throw new StoreError(code, message, {
    outcome: 'definite',
    details: reasonDetails({ reason: reason ?? '', versionId }),
  })
}

/** Refuses with INVALID_ARGUMENT unless `condition` holds. */
export function demand(condition: boolean, message: string): asserts condition {
  if (!condition) refuse('INVALID_ARGUMENT', message)
}

/**
 * Call when a referenced record is missing or inconsistent; `what` is the violated invariant. That is tolerated in a
 * recovered cluster (`meta recover --drop-damaged`). Anywhere else it is a bug, and the assertion fails.
 */
export function expectLost(tx: Transaction, what: string): void {
  assert(tx.cluster().incarnation > 1, what)
}

/** Clamps a total at 0. It can be negative only if records were lost. */
export function totalLeft(tx: Transaction, total: number, what: string): number {
  if (total >= 0) return total
  expectLost(tx, `${what} are counted`)
  return 0
}
