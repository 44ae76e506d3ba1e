/** The checks that every import passes before it reads the key's versions. */

import { quote } from '../../../model/names.ts'
import { foreignIdVersion, nullVersionId } from '../../../model/objects/attributes.ts'
import { mergeVersion } from '../../../model/replication/pairing.ts'
import { timeOfSequence } from '../../../model/replication/sequence.ts'
import { checkEncrypted } from '../objects/current.ts'
import { requireLock } from '../objects/lock.ts'
import { type KeySlot, versionIdAt } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { ImportRight, StoredAttributes, VersionImport } from '../schema/attributes.ts'
import type { Transaction } from '../view.ts'
import { foreignIdOf, sequenceInId, withPlace } from './foreign.ts'
import { mustBeInSession } from './guards.ts'
import { checkNewKey } from '../access/bucket-settings.ts'

/** An imported sequence moves the bucket's clock, so a peer with a wrong clock must not move it far. */
const aheadMaxMs = 86_400_000
/** The end of the year 9999. */
const dateMaxMs = 253_402_300_799_999

/** An import that its session may make. */
export interface Admitted extends VersionImport {
  readonly isStranded: boolean
}

/** Refuses an import whose session has ended, or whose key lies outside the pairing. */
export function admit(tx: Transaction, { bucket, key }: KeySlot, imported: VersionImport): Admitted {
  const { prefix, session } = mustBeInSession(tx, bucket.name, bucket.before.number, imported.epoch)
  const { isForeign, keepsAge } = imported.origin ?? {}
  demand(
    tx.cluster().version >= foreignIdVersion || (isForeign ?? keepsAge) === undefined,
    `a version from another store needs cluster version ${foreignIdVersion}: run "holdfast upgrade"`,
  )
  demand(
    key.startsWith(prefix),
    `${quote(key)} lies outside the paired prefix ${quote(prefix)} of bucket ${bucket.name}: import only keys under it`,
  )
  return { ...imported, isStranded: session[0]?.isStranded === true }
}

/** A stranded import takes a local sequence, and an entry has only one. */
export function checkSharedImport(tx: Transaction, slot: KeySlot, imported: VersionImport | undefined): void {
  if (imported === undefined) return
  demand(!admit(tx, slot, imported).isStranded, 'a stranded import must be alone in its commit: send it alone')
}

export function checkSequences(tx: Transaction, key: string, imported: VersionImport): void {
  const { versionId, sequence, updated, modifiedMs } = imported
  demand(
    sequence > 0 && (versionId === nullVersionId || versionId === (foreignIdOf(imported) ?? versionIdAt(sequence))),
    `version ${quote(versionId)} of ${quote(key)} does not have the sequence ${sequence}: send both as the source lists them`,
  )
  // A date from a wrong clock stays with its version, which would then never be copied.
  const dateMs = tx.cluster().version < mergeVersion ? modifiedMs : 0
  const aheadMs = Math.max(timeOfSequence(Math.max(sequence, updated, sequenceInId(imported))), dateMs) - tx.nowMs
  demand(
    dateMs > 0 || modifiedMs <= dateMaxMs,
    `a version of ${quote(key)} has no valid date: send it as the source lists it`,
  )
  demand(
    aheadMs <= aheadMaxMs,
    `a version of ${quote(key)} is ${Math.floor(aheadMs / 3_600_000)} hours ahead of this cluster: correct the clocks of both sites`,
  )
}

/** Unlike a client's, an import's retention may have ended. */
export function checkImportedLock({ bucket, settings }: KeySlot, attributes: StoredAttributes | undefined): void {
  if (attributes?.retention !== undefined || attributes?.legalHold !== undefined) requireLock(bucket.name, settings)
}

/** Like `admit`, for a new version with these attributes or for a delete marker. The result has its final sequence. */
export function admitVersion(
  tx: Transaction,
  slot: KeySlot,
  imported: VersionImport,
  attributes: StoredAttributes | undefined | 'marker',
): Admitted {
  const admitted = admit(tx, slot, imported)
  const { name } = slot.bucket
  checkSequences(tx, slot.key, imported)
  checkNewKey(name, slot.settings, slot.key)
  const needsVersioning = attributes === 'marker' || admitted.isStranded || imported.versionId !== nullVersionId
  if (needsVersioning && slot.settings.versioning === undefined) {
    const message = `bucket ${name} never had versioning, so it cannot keep versions or delete markers: enable versioning`
    refuse('CONDITION_FAILED', message, 'bucket-state')
  }
  if (attributes !== 'marker') {
    checkImportedLock(slot, attributes)
    checkEncrypted(name, slot.settings, attributes)
  }
  return withPlace(tx, slot, admitted)
}

const actionsOfRights: Readonly<Record<ImportRight, string>> = {
  destroy: 's3:ReplicateDelete and s3:DeleteObjectVersion',
  tags: 's3:PutObjectTagging and s3:PutObjectVersionTagging',
  retention: 's3:PutObjectRetention',
  legalHold: 's3:PutObjectLegalHold',
  bypass: 's3:BypassGovernanceRetention',
}

/** Only `apply` knows what an import does to existing versions, so the leader passes on which rights the caller lacks. */
export function requireRight({ withheld }: VersionImport, right: ImportRight, key: string): void {
  if (!withheld.includes(right)) return
  const needs = `importing this change of ${quote(key)} needs ${actionsOfRights[right]}`
  refuse('PERMISSION_DENIED', `${needs}: ask an administrator for a grant or a policy`)
}

/** The feed shows a stranded import as a local change, so that it reaches the former primary in its new form. */
export function slotFor(slot: KeySlot, { isStranded }: Admitted): KeySlot {
  return { ...slot, cause: isStranded ? 'client' : 'replication' }
}
