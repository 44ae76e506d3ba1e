/**
 * The totals of the versions that each user wrote.
 *
 * Invariant: a user number has a record exactly while a version names it as its writer, also after the user's removal.
 */

import { totalLeft } from '../refuse.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { storedRecord, usageKeys } from './schema.ts'

/** Accounts for a created, replaced or destroyed version. */
export function countWriters(tx: Transaction, before: ObjectRecord | undefined, after: ObjectRecord | undefined): void {
  if (before?.attributes?.writer !== undefined) change(tx, before.attributes.writer, -1, -before.size)
  if (after?.attributes?.writer !== undefined) change(tx, after.attributes.writer, 1, after.size)
}

function change(tx: Transaction, writer: number, addedObjects: number, addedBytes: number): void {
  const at = usageKeys.stored(writer)
  const before = tx.get(at, storedRecord)
  const objects = totalLeft(tx, (before?.objects ?? 0) + addedObjects, 'objects of a user')
  const bytes = totalLeft(tx, (before?.bytes ?? 0) + addedBytes, 'bytes of a user')
  if (objects === 0) tx.del(at)
  else tx.put(at, storedRecord, { objects, bytes })
}
