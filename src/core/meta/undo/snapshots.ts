/** Deletes the objects of an expiring snapshot. Its records go with the first batch, so no client sees a part of it. */

import { volumesBucket as bucket } from '../../../model/names.ts'
import { parseExpiringName } from '../../../model/volumes.ts'
import { volumeKeys } from '../../volume/keys.ts'
import { Totals } from '../objects/buckets.ts'
import { openSlot, release } from '../objects/current.ts'
import { destroyVersion } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import { noHold, timeKey, timeRecord } from '../time/schema.ts'
import type { Transaction } from '../view.ts'
import { clusterUndoOf, latestHorizon } from './read.ts'
import { clusterUndoRecord, undoBatchMax, undoKeys } from './schema.ts'

/** Idempotent. */
export function dropSnapshot(tx: Transaction, body: Extract<Command, { kind: 'dropSnapshot' }>): void {
  const { name, headVersion, keys, horizonMs } = body
  const isOwn = parseExpiringName(name) !== undefined && keys.every((key) => key.startsWith(volumeKeys.prefix(name)))
  demand(isOwn && keys.length <= undoBatchMax, 'the keys are not those of one expiring snapshot')
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', 'deletes are held: snapshots stay until they resume')
  const totals = new Totals(tx)
  const head = openSlot(tx, totals, { bucket, key: volumeKeys.head(name) }).current
  if (head !== undefined && head.version !== headVersion) refuse('CHANGED', `snapshot ${name} has changed`)
  for (const key of new Set([volumeKeys.head(name), volumeKeys.fence(name), ...keys])) {
    const slot = openSlot(tx, totals, { bucket, key })
    if (slot.current === undefined) continue
    destroyVersion(tx, slot, slot.current, false)
    release(tx, slot.current)
  }
  totals.write(tx)
  if (horizonMs === 0 || head === undefined) return
  const cluster = clusterUndoOf(tx)
  const horizon = latestHorizon(tx.getOr(timeKey, timeRecord, noHold), tx.nowMs, [
    cluster,
    { horizonMs, limitedBy: 'space' },
  ])
  tx.put(undoKeys.cluster, clusterUndoRecord, { ...cluster, ...horizon })
}
