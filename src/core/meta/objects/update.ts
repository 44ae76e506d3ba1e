/** Changes the tags, ACL, retention or legal hold of a version. */

import { crc32c } from '../../../base/crc32c.ts'
import { encode, type TypeOf } from '../../../base/schema.ts'
import { grantsOthers } from '../../../model/access/acl.ts'
import { checkKey, quote } from '../../../model/names.ts'
import type { UpdateDetail } from '../../../model/replication/changes.ts'
import { mergeVersion } from '../../../model/replication/pairing.ts'
import { allFields, stampChange, stampsOf } from '../../../model/replication/stamps.ts'
import { checkObjectAcl } from '../access/bucket-settings.ts'
import { raiseEpoch } from '../access/settings.ts'
import { refuse } from '../refuse.ts'
import { takeSequence } from '../replica/clock.ts'
import type { Command, Reply } from '../schema/commands.ts'
import { objectUpdate } from '../schema/object-commands.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { Totals } from './buckets.ts'
import { committedObject, factsOf, openSlot } from './current.ts'
import { checkLockRequest, checkRetentionChange, localLockOf, requireLock } from './lock.ts'
import { committedReply, keepOutcome, knownOutcome, repeatedReply } from './outcomes.ts'
import { checkVersionId, findVersion, type KeySlot, mustHaveContent, rewriteVersion } from './versions.ts'

/** Idempotent by commit id, so that a late retry does not undo a newer change. */
export function updateObject(tx: Transaction, body: Extract<Command, { kind: 'updateObject' }>): Reply {
  const { commitId, update, bypassGovernance } = body
  const { bucket, key, versionId, change, removesRetention } = update
  // The guard may set `ifVersion`, and finds a newer version for a retry.
  const fingerprint = crc32c(encode(objectUpdate, { ...update, ifVersion: 0 }))
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) return repeatedReply(commitId, known, [update])
  checkKey(key)
  checkVersionId(versionId, tx.cluster().version)
  const slot = openSlot(tx, new Totals(tx), update)
  if (removesRetention) requireLock(bucket, slot.settings)
  checkLockRequest(tx, bucket, slot.settings, change)
  const { object } = mustHaveContent(findVersion(tx, slot.bucket.before.number, key, versionId), bucket, key, versionId)
  if (update.ifVersion !== 0 && update.ifVersion !== object.version) {
    refuse('CONDITION_FAILED', `${quote(key)} has version ${object.version}, not ${update.ifVersion}: read it again`)
  }
  const before = object.attributes
  checkObjectAcl(bucket, slot.settings, { acl: change.acl, owner: before?.owner })
  // Readers may hold capabilities that the old ACL allowed.
  if (change.acl !== undefined && grantsOthers(before?.acl, before?.owner)) raiseEpoch(tx)
  const retention = removesRetention ? undefined : (change.retention ?? before?.retention)
  checkRetentionChange(tx, key, object, retention, bypassGovernance)
  const setsRetention = removesRetention || change.retention !== undefined
  if (setsRetention) checkRetentionChange(tx, key, localLockOf(object), retention, bypassGovernance)
  const localRetention = setsRetention ? undefined : object.localRetention
  const attributes = {
    ...before,
    tags: change.tags ?? before?.tags,
    acl: change.acl ?? before?.acl,
    legalHold: change.legalHold ?? before?.legalHold,
    retention,
  }
  const changed = { ...stamped(tx, slot, object, update), attributes, localRetention }
  const stored = rewriteVersion(tx, slot, changed, detailOf(update))
  const reply = committedReply([committedObject(slot, stored, false)], 0, [factsOf(slot, stored)])
  keepOutcome(tx, commitId, fingerprint, 0, reply.objects, reply)
  return reply
}

/** Records the change for the paired bucket. An ACL is not replicated, so its change is not recorded. */
function stamped(
  tx: Transaction,
  slot: KeySlot,
  object: ObjectRecord,
  { change, removesRetention }: TypeOf<typeof objectUpdate>,
): ObjectRecord {
  const given = { tags: change.tags, hold: change.legalHold, retention: removesRetention || change.retention }
  const fields = allFields.filter((field) => given[field] !== undefined)
  const updated = fields.length === 0 ? undefined : takeSequence(tx, slot.bucket.before.number)
  if (updated === undefined) return object
  if (tx.cluster().version < mergeVersion) return { ...object, updated }
  return { ...object, updated, stamps: stampChange(stampsOf(object), fields, updated) }
}

function detailOf({
  change,
  removesRetention,
}: Extract<Command, { kind: 'updateObject' }>['update']): UpdateDetail | undefined {
  if (change.tags !== undefined) return Object.keys(change.tags).length > 0 ? 'put-tags' : 'delete-tags'
  if (removesRetention || change.retention !== undefined) return 'retention'
  return change.legalHold === undefined ? undefined : 'legal-hold'
}
