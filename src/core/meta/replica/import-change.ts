/** The imports that bring no content: a delete marker, new attributes, and the removal of a version. */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { checkKey } from '../../../model/names.ts'
import type { ImportOutcome } from '../../../model/replication/pairing.ts'
import { hasSeen, lockFields, stampsOf } from '../../../model/replication/stamps.ts'
import { Totals } from '../objects/buckets.ts'
import { committedObject, markerRecord, openAnySlot, release } from '../objects/current.ts'
import { checkUnlocked, localLockOf } from '../objects/lock.ts'
import { committedReply, keepOutcome, knownOutcome, repeatedReply } from '../objects/outcomes.ts'
import { checkQuotas } from '../objects/quotas.ts'
import { destroyVersion, hasS3Etag, type KeySlot, sequenceOf } from '../objects/versions.ts'
import { demand } from '../refuse.ts'
import type { VersionImport } from '../schema/attributes.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { admit, checkImportedLock, checkSequences, slotFor } from './admission.ts'
import { importAttributes } from './attributes.ts'
import { findImported } from './foreign.ts'
import { importVersion, latestOf, resultOf } from './import-version.ts'
import { hideKept, keepLocally, keepsNull } from './own-settings.ts'
import { versionAt } from './place.ts'
import { outlivesRemoval, uncoveredBy, withdrawMarker } from './races.ts'

type Body = Extract<Command, { kind: 'importChange' }>

/** Idempotent by commit id. The reply describes an empty object, and its facts hold the result. */
export function importChange(tx: Transaction, body: Body): Reply {
  const { commitId, bucket, key, of, imported } = body
  const fingerprint = crc32c(utf8(`${of} ${imported.sequence} ${bucket}/${key}`))
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) return repeatedReply(commitId, known, [body])
  checkKey(key)
  const totals = new Totals(tx)
  const slot = openAnySlot(tx, totals, body, 'replication')
  const empty = markerRecord(tx, commitId, undefined)
  const latest = latestOf(tx, slot)
  const change = (): ImportOutcome => {
    const outcome = (of === 'update' ? update : remove)(tx, withdrawMarker(tx, slot, imported, of === 'remove'), body)
    hideKept(tx, slot, commitId)
    return outcome
  }
  const facts =
    of === 'marker' ? importVersion(tx, slot, imported, empty, true).facts : { imported: resultOf(change(), latest) }
  const usage = totals.write(tx)
  // No quota refuses a marker, but a stranded one can add a version with content.
  if (slot.bucket.bytes > 0) checkQuotas(tx, usage)
  const reply = committedReply([committedObject(slot, empty, false)], 0, [facts])
  keepOutcome(tx, commitId, fingerprint, 0, reply.objects, reply)
  return reply
}

function update(tx: Transaction, slot: KeySlot, { imported: given, attributes }: Body): ImportOutcome {
  const imported = admit(tx, slot, given)
  checkSequences(tx, slot.key, imported)
  checkImportedLock(slot, attributes)
  const found =
    given.origin?.isForeign === true ? findImported(tx, slot, given) : versionAt(tx, slot, imported.sequence)
  // Versions from before the pairing have the Raft indexes of two clusters, so unrelated ones can share a sequence.
  if (found?.isMarker !== false || !hasS3Etag(found.object, attributes.s3Etag ?? '*')) return 'absent'
  return importAttributes(tx, slotFor(slot, imported), found.object, imported, attributes)
}

function remove(tx: Transaction, slot: KeySlot, { imported: given }: Body): ImportOutcome {
  const { sequence, isStranded } = admit(tx, slot, given)
  demand(!isStranded, 'a session for stranded writes removes no version: skip the change')
  const found = findImported(tx, slot, given)
  if (found === undefined) return 'absent'
  // A foreign id names one version, whichever sequence that got here.
  if (found.object.foreignId === undefined && sequenceOf(found.object) > sequence) return 'superseded'
  if (!found.isMarker && keepsNull(tx, slot, found.object, given)) {
    if (found.object.isLocal === true) return 'absent'
    keepLocally(tx, slot, found.object, undefined)
    return 'applied'
  }
  // If the removal of an expired version waits for its retention, that of its marker must wait too.
  const uncovered = given.origin?.expired === undefined ? undefined : uncoveredBy(tx, slot, found)
  if (uncovered !== undefined) checkUnlocked(tx, slot.key, localLockOf(uncovered), false)
  if (outlivesRemoval(tx, slot, found, given)) return 'superseded'
  const object = withoutLiftedLock(found.object, given)
  destroyVersion(tx, found.object === slot.current ? { ...slot, current: object } : slot, object, false)
  release(tx, object)
  return 'applied'
}

/** A source that had seen the lock has lifted or bypassed it. That change could not be copied, because the version was gone. */
function withoutLiftedLock(object: ObjectRecord, { origin, withheld }: VersionImport): ObjectRecord {
  if (origin?.stamps === undefined || !hasSeen(origin.stamps, stampsOf(object), lockFields)) return object
  const { legalHold, retention } = object.attributes ?? {}
  // A lifecycle rule bypasses nothing, so only this cluster's time can end a retention for it.
  const bypasses = origin.expired === undefined && !withheld.includes('bypass') && !withheld.includes('retention')
  const lock = {
    legalHold: withheld.includes('legalHold') ? legalHold : undefined,
    retention: bypasses && retention?.mode === 'GOVERNANCE' ? undefined : retention,
  }
  return { ...object, attributes: { ...object.attributes, ...lock } }
}
