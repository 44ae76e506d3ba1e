/**
 * Imports a version or a delete marker of the paired bucket (docs/RULES.md, rule 23).
 *
 * Invariants: the versions that a key ends with do not depend on the order of the imports, and a repeat changes nothing.
 * A stranded import leaves what a reader of the key sees as it is.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { quote } from '../../../model/names.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import { type ImportOutcome, mergeVersion } from '../../../model/replication/pairing.ts'
import { withoutUndeclared } from '../keys/kms-names.ts'
import { count } from '../objects/buckets.ts'
import { committedObject, factsOf, markerRecord, release, retain, type Written } from '../objects/current.ts'
import {
  findVersion,
  type KeySlot,
  plainSizeOf,
  s3EtagOf,
  sequenceOf,
  type Version,
  versionIdOf,
} from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import type { ImportResult, VersionImport } from '../schema/attributes.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { type Admitted, admitVersion, requireRight, slotFor } from './admission.ts'
import { importAttributes } from './attributes.ts'
import { observeSequence, takeSequence } from './clock.ts'
import { foreignIdOf, reserveId } from './foreign.ts'
import { hideKept, keepLocally, keepsNull, retentionOfCopy } from './own-settings.ts'
import { placeVersion, versionAt } from './place.ts'
import { hidesNewerWrite, withdrawMarker } from './races.ts'

type Incoming = Pick<Version, 'object' | 'isMarker'>

export function latestOf(tx: Transaction, { bucket, key }: KeySlot): Version | undefined {
  return findVersion(tx, bucket.before.number, key, '')
}

function nullVersionOf(tx: Transaction, { bucket, key }: KeySlot): ObjectRecord | undefined {
  return findVersion(tx, bucket.before.number, key, nullVersionId)?.object
}

export function resultOf(outcome: ImportOutcome, latest: Version | undefined): ImportResult {
  if (latest === undefined) return { outcome, latestSequence: 0, latestVersionId: '' }
  return { outcome, latestSequence: sequenceOf(latest.object), latestVersionId: versionIdOf(latest.object) }
}

/**
 * `made` is the record that a local write would store. This takes over its reference to its manifest, and releases what
 * the import replaces.
 */
export function importVersion(
  tx: Transaction,
  slot: KeySlot,
  given: VersionImport,
  made: ObjectRecord,
  isMarker = false,
): Written {
  const imported = admitVersion(tx, slot, given, isMarker ? 'marker' : made.attributes)
  const object: ObjectRecord = {
    ...made,
    modifiedMs: imported.modifiedMs,
    attributes: { ...withoutUndeclared(tx, made.attributes), owner: slot.settings.owner, acl: undefined },
    hasId: imported.isStranded || imported.versionId !== nullVersionId ? true : undefined,
    sequence: imported.sequence,
    updated: imported.updated === 0 ? undefined : imported.updated,
    ...(tx.cluster().version >= mergeVersion && arrivalOf(tx, slot, imported, { object: made, isMarker })),
  }
  const latest = latestOf(tx, slot)
  const target = withdrawMarker(tx, slotFor(slot, imported), imported, false)
  const outcome =
    isMarker && hidesNewerWrite(tx, slot, imported)
      ? 'superseded'
      : store(tx, target, imported, { object, isMarker }, latest)
  hideKept(tx, target, object.commitId)
  if (outcome !== 'applied') release(tx, object)
  const facts = { ...factsOf(slot, object), imported: resultOf(outcome, latest) }
  return { object: committedObject(slot, object, false), facts, destroyed: undefined }
}

function arrivalOf(
  tx: Transaction,
  slot: KeySlot,
  imported: Admitted,
  { object, isMarker }: Incoming,
): Pick<ObjectRecord, 'importedMs' | 'stamps' | 'expired' | 'localRetention' | 'foreignId' | 'keepsAge'> {
  const { origin = {} } = imported
  const stamps = origin.stamps?.updated === 0 ? undefined : origin.stamps
  const own = isMarker ? { expired: origin.expired } : { localRetention: retentionOfCopy(tx, slot, object) }
  return { importedMs: tx.nowMs, stamps, foreignId: foreignIdOf(imported), keepsAge: origin.keepsAge, ...own }
}

/** For a dry run: counts what an import of `size` bytes would add. */
export function countImport(tx: Transaction, slot: KeySlot, imported: Admitted, size: number): void {
  const isNull = imported.versionId === nullVersionId && !imported.isStranded
  const old = versionAt(tx, slot, imported.sequence)?.object ?? (isNull ? nullVersionOf(tx, slot) : undefined)
  if (old !== undefined && sequenceOf(old) >= imported.sequence) return
  count(slot.bucket, old && keepsNull(tx, slot, old, imported) ? undefined : old, { size })
}

/** The native etag depends on chunk sizes and encryption, so it decides only if the caller asks for a replacement. */
function isSameContent(one: Incoming, other: Incoming, { replace }: Admitted): boolean {
  if (one.isMarker || other.isMarker) return one.isMarker === other.isMarker
  const [a, b] = [one.object, other.object]
  if (replace === 'always' && !equalBytes(a.etag, b.etag)) return false
  return plainSizeOf(a) === plainSizeOf(b) && s3EtagOf(a) === s3EtagOf(b)
}

function conflict({ bucket, key }: KeySlot, old: ObjectRecord): never {
  const name = quote(`${bucket.name}/${key}`)
  refuse(
    'CONFLICT',
    `${name} has another version ${versionIdOf(old)}: remove it, or repair it with "holdfast replication verify"`,
  )
}

function store(
  tx: Transaction,
  slot: KeySlot,
  imported: Admitted,
  incoming: Incoming,
  latest: Version | undefined,
): ImportOutcome {
  const { sequence, replace, isStranded } = imported
  const { object } = incoming
  const replaces: ObjectRecord[] = []
  const same = versionAt(tx, slot, sequence)
  if (same !== undefined) {
    // The id version is the new form of a stranded null version, which this bucket wrote.
    const getsId = object.hasId === true && same.object.hasId !== true && !isStranded
    if (!getsId && same.object.isLocal !== true && isSameContent(same, incoming, imported)) {
      if (!same.isMarker) importAttributes(tx, slot, same.object, imported, object.attributes)
      return 'present'
    }
    if (isStranded || replace === 'never' || (!getsId && replace !== 'always')) conflict(slot, same.object)
    replaces.push(same.object)
  }
  const oldNull = object.hasId === true ? undefined : nullVersionOf(tx, slot)
  let target = slot
  if (oldNull !== undefined && oldNull !== same?.object) {
    if (replace === 'never') conflict(slot, oldNull)
    if (replace === 'older' && sequenceOf(oldNull) > sequence) return 'superseded'
    if (sequenceOf(oldNull) < sequence && keepsNull(tx, slot, oldNull, imported))
      target = keepLocally(tx, slot, oldNull, true)
    else replaces.push(oldNull)
  }
  // A client's write destroys only the null version, and only while versioning is not enabled.
  if (replaces.some((old) => old.hasId === true || slot.settings.versioning === 'Enabled')) {
    requireRight(imported, 'destroy', slot.key)
  }
  const after = placeVersion(tx, target, { ...incoming, replaces, near: imported.near })
  observeSequence(tx, slot.bucket.before.number, Math.max(sequence, imported.updated))
  reserveId(tx, slot, imported)
  const isLatest = latest === undefined || sequenceOf(latest.object) < sequence
  if (isStranded && (isLatest || imported.versionId === nullVersionId)) restate(tx, after, latest, object.commitId)
  return 'applied'
}

/** Writes the key's former state on top of a stranded version, as a new local version or delete marker. */
function restate(tx: Transaction, slot: KeySlot, former: Version | undefined, commitId: string): void {
  const isMarker = former?.isMarker ?? true
  const { owner, versioning } = slot.settings
  const content = former === undefined || isMarker ? markerRecord(tx, commitId, owner) : former.object
  retain(tx, content)
  const oldNull = nullVersionOf(tx, slot)
  // A new null version must not destroy an older one, whose content would then be gone.
  const isNull = versioning === 'Suspended' && (oldNull === undefined || former?.object.hasId !== true)
  const object: ObjectRecord = {
    ...content,
    version: tx.index,
    hasId: isNull ? undefined : true,
    sequence: takeSequence(tx, slot.bucket.before.number),
    updated: undefined,
    stamps: undefined,
    foreignId: undefined,
    keepsAge: undefined,
  }
  placeVersion(tx, slot, { object, isMarker, replaces: isNull && oldNull !== undefined ? [oldNull] : [], near: 0 })
}
