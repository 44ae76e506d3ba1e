/**
 * Removes what the leader found expired under the lifecycle rules of a bucket.
 *
 * Invariants: nothing is removed once the rules have changed or while deletes are held. A version stays if it has
 * changed since the leader read it, if it is locked, or if it has become one of the versions that its rule keeps.
 * So the command is idempotent.
 */

import { isStoreError } from '../../../model/errors.ts'
import { demand, refuse } from '../refuse.ts'
import type { Removal } from '../schema/attributes.ts'
import { bucketKeys, documentRecord } from '../schema/bucket-settings.ts'
import type { Command, Reply } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import type { Expired } from '../schema/lifecycle-commands.ts'
import { type HistoryRecord, historyRecord } from '../schema/records.ts'
import { abortMultipart } from '../uploads/uploads.ts'
import type { Transaction } from '../view.ts'
import { Totals } from './buckets.ts'
import { deleteCurrent, openSlot, release } from './current.ts'
import { destroyVersion, findVersion, type KeySlot, sequenceOf } from './versions.ts'

type Body = Extract<Command, { kind: 'expire' }>

/** A target changes about 10 records. */
export const expiredMax = 256

/** Each target has its own outcome, and is refused before it writes anything. */
export function expire(tx: Transaction, body: Body): Reply {
  const { bucket, targets } = body
  demand(targets.length <= expiredMax, `too many targets at once: name at most ${expiredMax}`)
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', 'deletes are held: nothing expires until they resume')
  if (tx.get(bucketKeys.document('lifecycle', bucket), documentRecord)?.index !== body.rulesIndex) {
    refuse('CONDITION_FAILED', `the lifecycle rules of bucket ${bucket} have changed: read them again`)
  }
  const removals = targets.map((target): Removal => {
    try {
      if (target.kind === 'upload') abortMultipart(tx, { ...target, kind: 'abortMultipart', nowMs: tx.nowMs, bucket })
      else expireVersion(tx, body, target)
      return {}
    } catch (error) {
      if (!isStoreError(error)) throw error
      return { code: error.code }
    }
  })
  return { ok: true, kind: 'removed', removals }
}

function refuseChanged(): never {
  refuse('CONDITION_FAILED', 'the key has changed since it was read')
}

function expireVersion(
  tx: Transaction,
  { bucket, commitId }: Body,
  target: Exclude<Expired, { kind: 'upload' }>,
): void {
  const totals = new Totals(tx)
  const slot = openSlot(tx, totals, { bucket, key: target.key }, 'lifecycle')
  const found = findVersion(
    tx,
    slot.bucket.before.number,
    slot.key,
    target.kind === 'noncurrent' ? target.versionId : '',
  )
  if (found === undefined || found.object.version !== target.version) refuseChanged()
  if (target.kind === 'current') {
    if (found.isMarker) refuseChanged()
    release(tx, deleteCurrent(tx, slot, commitId, undefined).destroyed)
  } else {
    const entry = historyEntry(tx, slot, sequenceOf(found.object))
    const isDue =
      target.kind === 'marker' ? entry?.older === 0 : countNewer(tx, slot, entry, target.kept) >= target.kept
    if (!isDue) refuseChanged()
    destroyVersion(tx, slot, found.object, false)
    release(tx, found.object)
  }
  totals.write(tx)
}

function historyEntry(tx: Transaction, { bucket, key }: KeySlot, sequence: number): HistoryRecord | undefined {
  return sequence === 0 ? undefined : tx.get(keys.history(bucket.before.number, key, sequence), historyRecord)
}

/** Counts the newer noncurrent versions, up to `countMax`. It is -1 unless `entry` is noncurrent itself. */
function countNewer(tx: Transaction, slot: KeySlot, entry: HistoryRecord | undefined, countMax: number): number {
  let count = -1
  for (let at = entry; at !== undefined && at.replacedMs !== 0; at = historyEntry(tx, slot, at.newer)) {
    if (++count === countMax) break
  }
  return count
}
