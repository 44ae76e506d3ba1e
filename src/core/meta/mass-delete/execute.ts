/** The state machine's part of the alert about mass deletes. The leader does the counting. */

import type { ChangeCause } from '../../../model/replication/changes.ts'
import type { Command } from '../schema/commands.ts'
import type { BucketRecord, ObjectRecord } from '../schema/records.ts'
import { undoOf } from '../undo/read.ts'
import type { Transaction } from '../view.ts'
import { massDeleteKeys, massDeleteRecord } from './schema.ts'

/** The part of a `KeySlot` that is needed here. */
interface Slot {
  readonly bucket: { readonly name: string; readonly before: BucketRecord }
  readonly key: string
  readonly current: ObjectRecord | undefined
  readonly cause: ChangeCause
}

/** Call it when the key's current version, if any, stops being current. */
export function noteDisplaced(tx: Transaction, { bucket, key, current, cause }: Slot, isDeleted: boolean): void {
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
