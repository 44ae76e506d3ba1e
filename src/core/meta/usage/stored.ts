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
  const old = before?.attributes?.writer
  const next = after?.attributes?.writer
  const removed = before?.size ?? 0
  const added = after?.size ?? 0
  if (old === next) {
    if (next !== undefined && added !== removed) change(tx, next, 0, added - removed)
    return
  }
  if (old !== undefined) change(tx, old, -1, -removed)
  if (next !== undefined) change(tx, next, 1, added)
}

function change(tx: Transaction, writer: number, addedObjects: number, addedBytes: number): void {
  const at = usageKeys.stored(writer)
  const before = tx.get(at, storedRecord)
  const objects = totalLeft(tx, (before?.objects ?? 0) + addedObjects, 'objects of a user')
  const bytes = totalLeft(tx, (before?.bytes ?? 0) + addedBytes, 'bytes of a user')
  if (objects === 0) tx.del(at)
  else tx.put(at, storedRecord, { objects, bytes })
}
