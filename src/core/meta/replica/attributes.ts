/**
 * Imports the tags and the lock of a version that the bucket already has.
 *
 * The attributes with the higher `updated` win as a whole, with one exception: of two COMPLIANCE retentions in force the
 * longer one stays, whichever side it came from. Both sides therefore converge without breaking rule 20.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { encode } from '../../../base/schema.ts'
import type { Retention } from '../../../model/objects/attributes.ts'
import type { ImportOutcome } from '../../../model/replication/pairing.ts'
import { checkRetentionChange } from '../objects/lock.ts'
import { type KeySlot, rewriteVersion } from '../objects/versions.ts'
import { type StoredAttributes, textMap } from '../schema/attributes.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { type Admitted, requireRight } from './admission.ts'
import { observeSequence } from './clock.ts'

/** The end of a COMPLIANCE retention that is in force. Otherwise 0. */
function bindsUntil(tx: Transaction, retention: Retention | undefined): number {
  return retention?.mode === 'COMPLIANCE' && retention.untilMs > tx.nowMs ? retention.untilMs : 0
}

export function importAttributes(
  tx: Transaction,
  slot: KeySlot,
  object: ObjectRecord,
  imported: Admitted,
  given: StoredAttributes = {},
): ImportOutcome {
  const { attributes: own = {}, updated = 0 } = object
  const wins = imported.updated > updated || (imported.replace === 'always' && imported.updated !== updated)
  const longer = bindsUntil(tx, given.retention) - bindsUntil(tx, own.retention)
  if (!wins && longer <= 0) return imported.updated === updated ? 'present' : 'superseded'
  const { tags, legalHold } = wins ? given : own
  const { retention } = longer < 0 ? own : given
  const { key } = slot
  if (!equalBytes(encode(textMap, tags ?? {}), encode(textMap, own.tags ?? {}))) requireRight(imported, 'tags', key)
  if (legalHold !== own.legalHold) requireRight(imported, 'legalHold', key)
  if (retention?.mode !== own.retention?.mode || retention?.untilMs !== own.retention?.untilMs) {
    requireRight(imported, 'retention', key)
    checkRetentionChange(tx, key, object, retention, !imported.withheld.includes('bypass'))
  }
  const attributes = { ...own, tags, legalHold, retention }
  rewriteVersion(tx, slot, { ...object, attributes, updated: wins ? imported.updated : updated })
  observeSequence(tx, slot.bucket.before.number, imported.updated)
  return 'applied'
}
