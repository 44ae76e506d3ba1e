/**
 * Changes the current version of a key. Every command that writes or deletes an object goes through here, so that
 * conditions, versioning and the bucket's defaults apply to all of them, whichever client sent them.
 */

import { fromHex, toHex } from '../../../base/bytes.ts'
import type { CommitId } from '../../../model/ids.ts'
import { checkKey, checkStrictKey, quote } from '../../../model/names.ts'
import { type Owner, s3Version } from '../../../model/objects/attributes.ts'
import type { ChangeCause } from '../../../model/replication/changes.ts'
import { stampsOf } from '../../../model/replication/stamps.ts'
import { checkObjectAcl, getBucketSettings } from '../access/bucket-settings.ts'
import { awaitUnmarking } from '../kept/manifest-states.ts'
import { demand, expectLost, refuse } from '../refuse.ts'
import { mergingPairing, peekSequence } from '../replica/clock.ts'
import { checkWritable, isReadOnly } from '../replica/guards.ts'
import type { StoredAttributes, VersionFacts } from '../schema/attributes.ts'
import { type BucketSettings, noSettings } from '../schema/bucket-settings.ts'
import type { CommittedObject, Operation } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type ObjectRecord, objectRecord, userMetadataOf } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { Totals } from './buckets.ts'
import { checkLockRequest, defaultRetention } from './lock.ts'
import { bareManifest, getManifest, hasManifest, putManifest, releaseManifest } from './manifests.ts'
import { checkQuotas } from './quotas.ts'
import {
  addVersion,
  destroyVersion,
  findVersion,
  hasS3Etag,
  type KeySlot,
  plainSizeOf,
  refuseMissing,
  sequenceOf,
  shownVersionId,
} from './versions.ts'
import { getDefaults } from '../defaults/read.ts'
import { requireDeclared } from '../keys/kms-names.ts'
import { hasUndo } from '../undo/queue.ts'

export interface Named {
  readonly bucket: string
  readonly key: string
}

/** The result of a change. `facts` is undefined if the reply needs none. */
export interface Written {
  readonly object: CommittedObject
  readonly facts: VersionFacts | undefined
  /** The version that the change destroyed. Pass it to `release` once the command has taken its new references. */
  readonly destroyed: ObjectRecord | undefined
}

/** Refuses a key that the active cluster version does not allow. */
export function checkKeyAt(tx: Transaction, key: string): void {
  if (tx.cluster().version < s3Version) checkStrictKey(key)
  else checkKey(key)
}

export function settingsOf(tx: Transaction, bucket: string): BucketSettings {
  return tx.cluster().version < s3Version ? noSettings : getBucketSettings(tx, bucket)
}

/** Throws NOT_FOUND if the bucket does not exist, and CONDITION_FAILED if only imports may change the key. */
export function openSlot(
  tx: Transaction,
  totals: Totals,
  named: Named,
  cause: ChangeCause = 'client',
  sourceIp?: string,
): KeySlot {
  const slot = openAnySlot(tx, totals, named, cause)
  checkWritable(tx, named.bucket, slot.bucket.before.number, named.key)
  return sourceIp ? { ...slot, sourceIp } : slot
}

/** Like `openSlot`, also in a replica. */
export function openAnySlot(
  tx: Transaction,
  totals: Totals,
  { bucket: name, key }: Named,
  cause: ChangeCause,
): KeySlot {
  const bucket = totals.bucket(tx, name)
  const at = keys.object(bucket.before.number, key)
  const settings = (bucket.settings ??= settingsOf(tx, name))
  return { bucket, settings, key, at, current: tx.get(at, objectRecord), cause }
}

/** A key whose latest version is a delete marker counts as absent. */
export function checkCondition(slot: KeySlot, { ifAbsent, ifMatch }: Operation['condition'], ifS3Match = ''): void {
  if (!ifAbsent && ifMatch === '' && ifS3Match === '') return
  const before = slot.current
  const name = quote(`${slot.bucket.name}/${slot.key}`)
  if (ifAbsent && before !== undefined) {
    refuse('CONDITION_FAILED', `object ${name} exists at version ${before.version}: the if-absent condition failed`)
  }
  if (ifS3Match !== '' && !hasS3Etag(before ?? refuseMissing(slot.bucket.name, slot.key), ifS3Match)) {
    refuse('CONDITION_FAILED', `object ${name} has another S3 ETag: the if-match condition failed`)
  }
  if (ifMatch === '') return
  const version = /^v([0-9]{1,16})$/.exec(ifMatch)?.[1]
  const etag = version === undefined ? fromHex(ifMatch) : undefined
  demand(
    version !== undefined || etag?.length === 8,
    `condition if-match ${quote(ifMatch)} is not an etag: use 16 hex digits, or "v" and a version`,
  )
  if (before === undefined) refuse('CONDITION_FAILED', `object ${name} does not exist: the if-match condition failed`)
  const holds =
    version === undefined ? toHex(before.etag) === ifMatch.toLowerCase() : before.version === Number(version)
  if (!holds) {
    const now = `version ${before.version} with etag ${toHex(before.etag)}`
    refuse('CONDITION_FAILED', `object ${name} is ${now}: the if-match condition failed`)
  }
}

/** Refuses a change unless it goes directly on top of the version or delete marker `ifLatest`, and can be undone. */
export function checkLatest(tx: Transaction, { bucket, key, settings }: KeySlot, ifLatest: number | undefined): void {
  if (ifLatest === undefined) return
  if (settings.versioning !== 'Enabled' && !hasUndo(tx, bucket)) {
    refuse(
      'CONDITION_FAILED',
      `the versioning of bucket ${bucket.name} is not enabled: turn it on first`,
      'bucket-state',
    )
  }
  if (findVersion(tx, bucket.before.number, key, '')?.object.version !== ifLatest) {
    refuse('CONDITION_FAILED', `object ${quote(`${bucket.name}/${key}`)} has changed since version ${ifLatest}`)
  }
}

/** Refuses attributes that the bucket's lock and encryption settings do not allow for a new version. */
export function checkNewAttributes(
  tx: Transaction,
  bucket: string,
  attributes: StoredAttributes | undefined,
  settings: BucketSettings = settingsOf(tx, bucket),
): void {
  if (attributes !== undefined) checkLockRequest(tx, bucket, settings, attributes)
  if (attributes !== undefined) checkObjectAcl(bucket, settings, attributes)
  checkEncrypted(bucket, settings, attributes)
  requireDeclared(tx, attributes?.encryption?.kms?.keyId)
}

export function checkEncrypted(
  bucket: string,
  settings: BucketSettings,
  attributes: StoredAttributes | undefined,
): void {
  if (settings.encryption !== undefined && attributes?.encryption === undefined) {
    const advice = 'write it with a client of version 0.3 or later, or through S3'
    refuse('INVALID_ARGUMENT', `bucket ${bucket} takes only encrypted objects: ${advice}`, 'encryption-required')
  }
}

/** Makes `record` the current version, with the bucket's default retention unless it has one. */
export function putCurrent(tx: Transaction, slot: KeySlot, record: ObjectRecord, isCoded = false): Written {
  const retention = record.attributes?.retention === undefined ? defaultRetention(tx, slot.settings) : undefined
  const made = retention === undefined ? record : { ...record, attributes: { ...record.attributes, retention } }
  const { stored, destroyed } = addVersion(tx, slot, withEnforcedOwner(tx, slot, made), false, isCoded)
  return { object: committedObject(slot, stored, false), facts: factsOf(slot, stored), destroyed }
}

/**
 * A native write names its writer, who would get the object back if the bucket's ownership control were deleted. Only
 * clusters with that default replace the writer, because others must apply this as earlier versions do.
 */
function withEnforcedOwner(tx: Transaction, { settings }: KeySlot, record: ObjectRecord): ObjectRecord {
  if (settings.ownership !== 'BucketOwnerEnforced' || record.attributes === undefined) return record
  if (getDefaults(tx).objectOwnership !== 'BucketOwnerEnforced') return record
  return { ...record, attributes: { ...record.attributes, owner: settings.owner, acl: undefined } }
}

const noMetadata = userMetadataOf([])

export function markerRecord(tx: Transaction, commitId: CommitId, owner: Owner | undefined): ObjectRecord {
  return {
    manifest: bareManifest(tx, commitId),
    size: 0,
    etag: new Uint8Array(8),
    version: tx.index,
    modifiedMs: tx.nowMs,
    contentType: '',
    metadata: noMetadata,
    chunks: 0,
    commitId,
    attributes: owner && { owner },
  }
}

/** Deletes the current version, if any. A bucket with versioning keeps it and gets a delete marker, which is returned. */
export function deleteCurrent(
  tx: Transaction,
  slot: KeySlot,
  commitId: CommitId,
  owner: Owner | undefined,
): { readonly marker: ObjectRecord | undefined; readonly destroyed: ObjectRecord | undefined } {
  const { current } = slot
  if (slot.settings.versioning === undefined) {
    if (current !== undefined) destroyVersion(tx, slot, current, false)
    return { marker: undefined, destroyed: current }
  }
  // One entry gives a key one sequence, so a key that a command names twice gets one marker.
  const latest = findVersion(tx, slot.bucket.before.number, slot.key, '')
  if (
    latest?.isMarker === true &&
    sequenceOf(latest.object) === (peekSequence(tx, slot.bucket.before.number) ?? tx.index)
  ) {
    return { marker: latest.object, destroyed: undefined }
  }
  const { stored, destroyed } = addVersion(
    tx,
    slot,
    { ...markerRecord(tx, commitId, owner), ...expiryOf(tx, slot) },
    true,
  )
  return { marker: stored, destroyed }
}

/** The marker of a lifecycle rule names what expired, so that it can give way to a change at the other site. */
function expiryOf(
  tx: Transaction,
  { bucket, key, cause, current }: KeySlot,
): Pick<ObjectRecord, 'expired' | 'stamps' | 'isLocal'> {
  const pairing = cause === 'lifecycle' ? mergingPairing(tx, bucket.before.number) : undefined
  if (pairing === undefined || current === undefined) return {}
  return { expired: sequenceOf(current), stamps: stampsOf(current), isLocal: isReadOnly(pairing, key) || undefined }
}

/** Takes a further reference to a version's manifest, for a copy of it. */
export function retain(tx: Transaction, source: ObjectRecord): void {
  if (!hasManifest(source)) return
  const manifest = getManifest(tx, source.manifest)
  if (manifest?.state === 'kept') {
    putManifest(tx, source.manifest, { ...manifest, state: 'committed', references: 1, trashedMs: 0 })
    awaitUnmarking(tx, source.manifest)
    return tx.effect({ kind: 'restored', manifest: source.manifest, bytes: manifest.size })
  }
  if (manifest?.state !== 'committed') {
    expectLost(tx, `manifest ${source.manifest} of an object is committed`)
    refuse('DATA_LOST', 'copy an object: the record of its chunks is lost: restore it from elsewhere')
  }
  putManifest(tx, source.manifest, { ...manifest, references: manifest.references + 1 })
}

/** Drops a destroyed version's reference to its manifest. */
export function release(tx: Transaction, destroyed: ObjectRecord | undefined): void {
  if (destroyed !== undefined && hasManifest(destroyed)) releaseManifest(tx, destroyed.manifest)
}

/**
 * Makes `record` the current version of a key, for the completion of a multipart upload. It checks the conditions and the
 * quotas, and writes `totals`. The caller has taken the record's reference to its manifest.
 */
export function makeCurrent(
  tx: Transaction,
  target: Named & {
    readonly condition: Operation['condition']
    readonly ifS3Match?: string | undefined
    readonly sourceIps?: readonly string[] | undefined
  },
  record: ObjectRecord,
  totals: Totals = new Totals(tx),
): Omit<Written, 'destroyed'> {
  const slot = openSlot(tx, totals, target, 'multipart', target.sourceIps?.[0])
  checkCondition(slot, target.condition, target.ifS3Match)
  const { object, facts, destroyed } = putCurrent(tx, slot, record)
  checkQuotas(tx, totals.write(tx))
  release(tx, destroyed)
  return { object, facts }
}

export function committedObject(slot: KeySlot, record: ObjectRecord, removed: boolean): CommittedObject {
  return {
    bucket: slot.bucket.name,
    key: slot.key,
    size: plainSizeOf(record),
    etag: record.etag,
    version: record.version,
    modifiedMs: record.modifiedMs,
    contentType: record.contentType,
    chunks: record.chunks,
    removed,
  }
}

export function factsOf(slot: KeySlot, record: ObjectRecord): VersionFacts | undefined {
  const versionId = shownVersionId(slot.settings, record)
  if (versionId === undefined && record.attributes === undefined) return undefined
  const { s3Etag, checksum, encryption } = record.attributes ?? {}
  return { versionId, s3Etag, checksum, encryption: encryption?.kind, ...(encryption?.kms && { kms: encryption.kms }) }
}
