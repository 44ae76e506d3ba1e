/** Erases live and kept versions. Each target has its own outcome, and is refused before it writes anything. */

import { isStoreError } from '../../../model/errors.ts'
import { isKeptId } from '../../../model/objects/undo.ts'
import { Totals } from '../objects/buckets.ts'
import { openSlot } from '../objects/current.ts'
import { hasManifest, releaseManifest } from '../objects/manifests.ts'
import { destroyVersion, findVersion, History, sequenceOf } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import { adoptKept } from '../replica/own-settings.ts'
import type { Removal } from '../schema/attributes.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { dropKept, moveHorizon } from './queue.ts'
import { undoBatchMax } from './schema.ts'
import { erasedMs } from './wipe-schema.ts'

type Body = Extract<Command, { kind: 'erase' }>

export function erase(tx: Transaction, body: Body): Extract<Reply, { kind: 'removed' }> {
  demand(body.targets.length <= undoBatchMax, `too many targets at once: name at most ${undoBatchMax}`)
  const totals = new Totals(tx)
  const dropped: { readonly key: string; readonly horizonMs: number }[] = []
  const removals = body.targets.map((target): Removal => {
    try {
      const isMarker = !isKeptId(target.versionId) && eraseLive(tx, totals, body, target)
      // A live version may also have been deleted since it was listed.
      const kept = dropKept(tx, body.number, target, erasedMs)
      if (kept !== undefined) dropped.push({ key: target.key, horizonMs: kept.removedMs })
      return { isMarker }
    } catch (error) {
      if (!isStoreError(error)) throw error
      return { code: error.code, reason: error.details.reason ?? '' }
    }
  })
  totals.write(tx)
  // A rewind would otherwise take a key that has lost its past for a newer one, and could delete it.
  for (const { key, horizonMs } of dropped) {
    if (findVersion(tx, body.number, key, '') !== undefined)
      moveHorizon(tx, body.number, { horizonMs, limitedBy: 'erase' })
  }
  return { ok: true, kind: 'removed', removals }
}

/** True for a delete marker that stays, because its removal would uncover an older version. */
function eraseLive(tx: Transaction, totals: Totals, body: Body, target: Body['targets'][number]): boolean {
  const { key, versionId, sequence } = target
  const slot = openSlot(tx, totals, { bucket: body.bucket, key })
  if (slot.bucket.before.number !== body.number) refuse('CHANGED', 'the bucket was replaced')
  const found = findVersion(tx, body.number, key, versionId)
  if (found === undefined || sequenceOf(found.object) !== sequence) return false
  if (found.isMarker && found.replacedMs === 0 && new History(tx, slot).get(sequence)?.older !== 0) return true
  destroyVersion(tx, slot, found.object, false)
  if (hasManifest(found.object)) releaseManifest(tx, found.object.manifest, erasedMs)
  adoptKept(tx, slot)
  return false
}
