/**
 * Imports the tags and the lock of a version that the bucket already has.
 *
 * With stamps, each field merges separately (model/replication/stamps.ts). Without them, one of the sites or the replicator
 * is older than cluster version 4, and the higher `updated` wins as a whole. No import shortens a COMPLIANCE retention.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { encode } from '../../../base/schema.ts'
import type { Retention } from '../../../model/objects/attributes.ts'
import { isSameRetention, joinRetentions } from '../../../model/objects/retention.ts'
import type { ImportOutcome } from '../../../model/replication/pairing.ts'
import {
  allFields,
  hasSeen,
  mergeFields,
  releasedStampVersion,
  type StampedFields,
  stampsOf,
  withoutReleased,
} from '../../../model/replication/stamps.ts'
import { checkRetentionChange } from '../objects/lock.ts'
import { type KeySlot, rewriteVersion } from '../objects/versions.ts'
import { type ImportRight, type StoredAttributes, textMap } from '../schema/attributes.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { type Admitted, requireRight } from './admission.ts'
import { mergingPairing, observeSequence, takeSequence } from './clock.ts'
import { confirmedMs } from '../time/hold.ts'

/** The end of a COMPLIANCE retention that is in force. Otherwise 0. */
function bindsUntil(tx: Transaction, retention: Retention | undefined): number {
  return retention?.mode === 'COMPLIANCE' && retention.untilMs > confirmedMs(tx) ? retention.untilMs : 0
}

export function importAttributes(
  tx: Transaction,
  slot: KeySlot,
  object: ObjectRecord,
  imported: Admitted,
  given: StoredAttributes = {},
): ImportOutcome {
  const stamps = imported.origin?.stamps
  if (stamps !== undefined) return importFields(tx, slot, object, imported, { ...given, stamps })
  const { attributes: own = {}, updated = 0 } = object
  const wins = imported.updated > updated || (imported.replace === 'always' && imported.updated !== updated)
  const longer = bindsUntil(tx, given.retention) - bindsUntil(tx, own.retention)
  if (!wins && longer <= 0) return imported.updated === updated ? 'present' : 'superseded'
  const { tags, legalHold } = wins ? given : own
  const { retention } = longer < 0 ? own : given
  const { key } = slot
  if (!hasSameTags({ tags }, own)) requireRight(imported, 'tags', key)
  if (legalHold !== own.legalHold) requireRight(imported, 'legalHold', key)
  if (!isSameRetention(retention, own.retention)) {
    requireRight(imported, 'retention', key)
    checkRetentionChange(tx, key, object, retention, !imported.withheld.includes('bypass'))
  }
  const attributes = { ...own, tags, legalHold, retention }
  rewriteVersion(tx, slot, { ...object, attributes, stamps: undefined, updated: wins ? imported.updated : updated })
  observeSequence(tx, slot.bucket.before.number, imported.updated)
  return 'applied'
}

function hasSameTags(one: StoredAttributes, other: StoredAttributes): boolean {
  return equalBytes(encode(textMap, one.tags ?? {}), encode(textMap, other.tags ?? {}))
}

/** The fields that differ, named by the right that their change needs. */
function differences(one: StoredAttributes, other: StoredAttributes): ImportRight[] {
  const isSame = {
    tags: hasSameTags(one, other),
    legalHold: one.legalHold === other.legalHold,
    retention: isSameRetention(one.retention, other.retention),
  }
  return (['tags', 'legalHold', 'retention'] as const).filter((field) => !isSame[field])
}

function importFields(
  tx: Transaction,
  slot: KeySlot,
  object: ObjectRecord,
  imported: Admitted,
  given: StampedFields,
): ImportOutcome {
  const { number } = slot.bucket.before
  const isReplica = mergingPairing(tx, number)?.role === 'replica'
  const own = { ...object.attributes, stamps: stampsOf(object) }
  const merged = isReplica && imported.replace === 'always' ? given : mergeFields(own, given)
  const changed = differences(own, merged)
  if (
    changed.length === 0 &&
    own.stamps.updated === merged.stamps.updated &&
    hasSeen(own.stamps, merged.stamps, allFields)
  ) {
    return imported.updated === own.stamps.updated ? 'present' : 'superseded'
  }
  for (const right of changed) requireRight(imported, right, slot.key)
  const { tags, legalHold, retention } = merged
  let { localRetention } = object
  if (!isSameRetention(joinRetentions(own.retention, retention), retention)) {
    // The peer's clock may have ended the retention early.
    if (bindsUntil(tx, own.retention) > 0) localRetention = joinRetentions(localRetention, own.retention)
    else checkRetentionChange(tx, slot.key, object, retention, !imported.withheld.includes('bypass'))
  }
  observeSequence(tx, number, imported.updated)
  // The sites compare only `updated`, so a result that the peer lacks gets a new one. A primary also sends it back.
  const isNew =
    differences(given, merged).length > 0 || (!isReplica && !hasSeen(given.stamps, merged.stamps, allFields))
  const updated = (isNew ? takeSequence(tx, number) : undefined) ?? merged.stamps.updated
  const stamps = tx.cluster().version < releasedStampVersion ? withoutReleased(merged.stamps) : merged.stamps
  rewriteVersion(tx, isNew && !isReplica ? { ...slot, cause: 'client' } : slot, {
    ...object,
    attributes: { ...object.attributes, tags, legalHold, retention },
    updated,
    stamps: { ...stamps, updated },
    localRetention,
  })
  return 'applied'
}
