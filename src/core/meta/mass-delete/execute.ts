/** The state machine's part of the alert about mass deletes. The leader does the counting. */

import type { KeySlot } from '../objects/versions.ts'
import type { Command } from '../schema/commands.ts'
import { undoOf } from '../undo/read.ts'
import type { Transaction } from '../view.ts'
import { massDeleteKeys, massDeleteRecord } from './schema.ts'

/** Call it when the key's current version, if any, stops being current. */
export function noteDisplaced(tx: Transaction, { bucket, key, current, cause }: KeySlot, isDeleted: boolean): void {
  if (current === undefined || undoOf(tx, bucket.name, bucket.before.number).periodMs === 0) return
  tx.effect({
    kind: 'displaced',
    by: cause === 'lifecycle' || cause === 'replication' ? cause : 'client',
    bucket: bucket.name,
    bucketNumber: bucket.before.number,
    objects: bucket.before.objects,
    key,
    version: current.version,
    isDeleted,
    index: tx.index,
    timeMs: tx.nowMs,
  })
}

export function saveMassDeletes(
  tx: Transaction,
  { bucket, record }: Extract<Command, { kind: 'saveMassDeletes' }>,
): void {
  if (record === undefined) tx.del(massDeleteKeys.of(bucket))
  else tx.put(massDeleteKeys.of(bucket), massDeleteRecord, record)
}
