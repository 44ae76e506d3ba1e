/**
 * Removes keys or versions of one bucket, each with its own outcome.
 *
 * Invariant: a target is refused before it writes anything, so the others are not affected. No quota refuses a delete
 * marker, because deleting is how a bucket gets back under its quota.
 */

import { crc32c } from '../../../base/crc32c.ts'
import { encode, list, struct, text } from '../../../base/schema.ts'
import { isStoreError } from '../../../model/errors.ts'
import { checkKey } from '../../../model/names.ts'
import { attributeLimits } from '../../../model/objects/attributes.ts'
import { demand, refuse } from '../refuse.ts'
import { adoptKept } from '../replica/own-settings.ts'
import type { Removal } from '../schema/attributes.ts'
import type { Command, Reply } from '../schema/commands.ts'
import { type RemoveTarget, removeTarget } from '../schema/object-commands.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { Totals } from './buckets.ts'
import { deleteCurrent, openSlot, release } from './current.ts'
import { keepOutcome, knownOutcome, otherCommit } from './outcomes.ts'
import {
  checkVersionId,
  destroyVersion,
  findVersion,
  hasS3Etag,
  mustHaveContent,
  plainSizeOf,
  versionIdOf,
} from './versions.ts'

type Body = Extract<Command, { kind: 'removeObjects' }>

const identity = struct({ bucket: text, targets: list(removeTarget) })

/** Idempotent by commit id, so that a retry neither adds a second marker nor deletes a newer object. */
export function removeObjects(tx: Transaction, body: Body): Reply {
  const { commitId, targets } = body
  const fingerprint = crc32c(encode(identity, body))
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) {
    if (known.removals?.length !== targets.length) otherCommit(commitId)
    return { ok: true, kind: 'removed', removals: known.removals }
  }
  const most = attributeLimits.removeTargetsMax
  demand(targets.length >= 1 && targets.length <= most, `the call names ${targets.length} keys: name 1 to ${most}`)
  const totals = new Totals(tx)
  totals.bucket(tx, body.bucket)
  const removals = targets.map((target): Removal => {
    try {
      return removeOne(tx, totals, body, target)
    } catch (error) {
      if (!isStoreError(error)) throw error
      return { code: error.code, reason: error.details.reason ?? '' }
    }
  })
  totals.write(tx)
  keepOutcome(tx, commitId, fingerprint, 0, [], { removals })
  return { ok: true, kind: 'removed', removals }
}

function removeOne(tx: Transaction, totals: Totals, body: Body, { key, versionId, condition }: RemoveTarget): Removal {
  checkKey(key)
  checkVersionId(versionId, tx.cluster().version)
  const slot = openSlot(tx, totals, { bucket: body.bucket, key }, 'client', body.sourceIps?.[0])
  const found = versionId === '' ? undefined : findVersion(tx, slot.bucket.before.number, key, versionId)
  const object = versionId === '' ? slot.current : found?.object
  if (object === undefined) {
    if (condition.ifMatch !== undefined) mustHaveContent(undefined, body.bucket, key, versionId)
    if (versionId !== '') return { versionId }
    if (Object.values(condition).some((value) => value !== undefined)) return {}
  } else if (!holds(condition, object)) refuse('CONDITION_FAILED', 'the condition failed')
  if (found !== undefined) {
    destroyVersion(tx, slot, found.object, body.bypassGovernance)
    release(tx, found.object)
    adoptKept(tx, slot)
    return { versionId, isMarker: found.isMarker }
  }
  const { marker, destroyed } = deleteCurrent(tx, slot, body.commitId, body.owner[0])
  release(tx, destroyed)
  return marker === undefined ? {} : { versionId: versionIdOf(marker), isMarker: true }
}

function holds({ ifMatch, ifSize, ifModifiedMs, ifVersion }: RemoveTarget['condition'], object: ObjectRecord): boolean {
  return (
    (ifMatch === undefined || hasS3Etag(object, ifMatch)) &&
    (ifSize === undefined || ifSize === plainSizeOf(object)) &&
    (ifModifiedMs === undefined || Math.floor(ifModifiedMs / 1000) === Math.floor(object.modifiedMs / 1000)) &&
    (ifVersion === undefined || ifVersion === object.version)
  )
}
