/**
 * Finds the place of a version that comes from another store (docs/RULES.md, rule 23). Its id names it, and its sequence is
 * only a proposal: S3 gives several versions one time, and a delete there changes the rank of the others.
 *
 * Invariant: no two versions of a key have the same id or the same sequence.
 */

import { quote } from '../../../model/names.ts'
import { isOwnVersionId, nullVersionId } from '../../../model/objects/attributes.ts'
import { findVersion, type KeySlot, sequenceOf, type Version, versionIdOf } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import type { VersionImport } from '../schema/attributes.ts'
import type { Transaction } from '../view.ts'
import { getPairingRecord, observeSequence, putPairingRecord } from './clock.ts'
import { versionAt } from './place.ts'

/** The lowest bit of a sequence names a side. */
const sequenceStep = 2
const takenMax = 1024

/** The id to store with the version. */
export function foreignIdOf({ versionId, origin }: VersionImport): string | undefined {
  return origin?.isForeign === true && versionId !== nullVersionId ? versionId : undefined
}

/** The sequence that would give a local write this foreign id, as with an id from another Holdfast. Otherwise 0. */
export function sequenceInId(imported: VersionImport): number {
  const id = foreignIdOf(imported)
  return id !== undefined && isOwnVersionId(id) ? Number.parseInt(id, 16) : 0
}

/** The version with the import's id. A foreign id never names a version that this bucket gave the same id. */
export function findImported(tx: Transaction, { bucket, key }: KeySlot, imported: VersionImport): Version | undefined {
  const found = findVersion(tx, bucket.before.number, key, imported.versionId)
  const foreignId = foreignIdOf(imported)
  return foreignId === undefined || found?.object.foreignId === foreignId ? found : undefined
}

function refuseClash({ bucket, key }: KeySlot, { object }: Version): never {
  const name = quote(`${bucket.name}/${key}`)
  refuse('CONFLICT', `${name} has an unrelated version ${versionIdOf(object)} with that id or sequence: remove it`)
}

/** The import with the sequence that it has, or gets, in this bucket. It writes nothing. */
export function withPlace<Import extends VersionImport>(tx: Transaction, slot: KeySlot, imported: Import): Import {
  const { versionId, origin } = imported
  // Below cluster version 4 there is neither an origin nor a foreign id.
  if (origin === undefined) return imported
  const known = findVersion(tx, slot.bucket.before.number, slot.key, versionId)
  if (known !== undefined && known.object.foreignId !== foreignIdOf(imported)) refuseClash(slot, known)
  if (origin.isForeign !== true) {
    const other = versionAt(tx, slot, imported.sequence)
    if (other?.object.foreignId !== undefined) refuseClash(slot, other)
    return imported
  }
  if (known === undefined) return aboveOthers(tx, slot, imported)
  const placed = { ...imported, sequence: sequenceOf(known.object) }
  if (versionId !== nullVersionId) return placed
  // Successive null versions share their id.
  return aboveOthers(tx, slot, known.object.modifiedMs === imported.modifiedMs ? placed : imported)
}

/** Raises the sequence above the version that the import follows, and past those that other versions have taken. */
function aboveOthers<Import extends VersionImport>(tx: Transaction, slot: KeySlot, imported: Import): Import {
  const { follows } = imported.origin ?? {}
  const older = follows === undefined ? undefined : findVersion(tx, slot.bucket.before.number, slot.key, follows)
  let sequence = Math.max(imported.sequence, older === undefined ? 0 : sequenceOf(older.object))
  let { near } = imported
  for (let taken = 0; taken < takenMax; taken++) {
    const other = versionAt(tx, slot, sequence)
    if (other === undefined || versionIdOf(other.object) === imported.versionId) return { ...imported, sequence, near }
    near = sequence
    sequence += sequenceStep
  }
  refuse(
    'CONFLICT',
    `${quote(slot.key)} has over ${takenMax} versions at this sequence: name the version that it follows`,
  )
}

/** Keeps local writes from getting the id, and tells listings that an id of this bucket may be no sequence. */
export function reserveId(tx: Transaction, { bucket }: KeySlot, imported: VersionImport): void {
  const sequence = sequenceInId(imported)
  if (sequence === 0) return
  const { number } = bucket.before
  observeSequence(tx, number, sequence)
  const record = getPairingRecord(tx, number)
  if (record.hasAmbiguousIds !== true) putPairingRecord(tx, number, { ...record, hasAmbiguousIds: true })
}
