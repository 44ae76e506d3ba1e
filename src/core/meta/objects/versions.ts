/**
 * The versions of one key (docs/RULES.md, rule 19).
 *
 * The object record holds the current version, so reads and lists cost the same with versioning. Older versions and all
 * delete markers form the key's history: a list that is linked both ways, because `apply` has only point reads.
 *
 * Invariants: sequences fall from the current version to the oldest. A key without a current version has no history, or
 * one that begins with a delete marker, and only that marker has `replacedMs` 0. A key has at most one null version.
 * Every version and marker counts as an object, and every version holds one reference to its manifest.
 */

import { emptyBytes, toHex } from '../../../base/bytes.ts'
import type { Schema } from '../../../base/schema.ts'
import { quote } from '../../../model/names.ts'
import {
  foreignIdVersion,
  isOwnVersionId,
  isVersionId,
  nativeS3Etag,
  nullVersionId,
} from '../../../model/objects/attributes.ts'
import {
  type ChangeCause,
  type ChangeKind,
  type UpdateDetail,
  updateDetailsVersion,
} from '../../../model/replication/changes.ts'
import { stampsOf } from '../../../model/replication/stamps.ts'
import { dequeue, enqueue, mayFormStripe } from '../conversion/queue.ts'
import type { QueuedVersion } from '../conversion/schema.ts'
import { appendChange } from '../feed/record.ts'
import { demand, expectLost, refuse } from '../refuse.ts'
import { mergingPairing, takeSequence } from '../replica/clock.ts'
import type { BucketSettings } from '../schema/bucket-settings.ts'
import { keys } from '../schema/keys.ts'
import {
  foreignIdRecord,
  type HistoryHead,
  historyHead,
  type HistoryRecord,
  historyRecord,
  type ObjectRecord,
  objectRecord,
} from '../schema/records.ts'
import { countWriters } from '../usage/stored.ts'
import type { Transaction } from '../view.ts'
import { type Changed, count, isCounted } from './buckets.ts'
import { checkUnlocked } from './lock.ts'
import { checkNewKey } from '../access/bucket-settings.ts'
import { keepVersion } from '../undo/queue.ts'
import { noteDisplaced } from '../mass-delete/execute.ts'

/** A key that a command changes. */
export interface KeySlot {
  readonly bucket: Changed
  readonly settings: BucketSettings
  readonly key: string
  /** Key of the object record. */
  readonly at: Uint8Array
  /** The current version, before the change. */
  readonly current: ObjectRecord | undefined
  /** What the change feed says about the change. */
  readonly cause: ChangeCause
  readonly sourceIp?: string | undefined
}

/** A version or a delete marker. */
export interface Version {
  readonly object: ObjectRecord
  readonly isMarker: boolean
  /** 0 for the latest. */
  readonly replacedMs: number
}

export interface RecordReader {
  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined
}

const noHistory: HistoryHead = { newest: 0, nullSequence: 0 }

/** Orders the versions of a key: the Raft index of the write, or a timestamp once the bucket was paired. */
export function sequenceOf(object: ObjectRecord): number {
  return object.sequence ?? object.version
}

export function versionIdAt(sequence: number): string {
  return sequence.toString(16).padStart(16, '0')
}

export function versionIdOf(object: ObjectRecord): string {
  return object.hasId === true ? (object.foreignId ?? versionIdAt(sequenceOf(object))) : nullVersionId
}

/** The version id that replies show: none in a bucket that never had versioning. */
export function shownVersionId(settings: BucketSettings, object: ObjectRecord): string | undefined {
  return settings.versioning === undefined ? undefined : versionIdOf(object)
}

export function plainSizeOf(object: ObjectRecord): number {
  return object.attributes?.encryption?.plainSize ?? object.size
}

export function s3EtagOf(object: ObjectRecord): string {
  return object.attributes?.s3Etag ?? nativeS3Etag(toHex(object.etag), plainSizeOf(object))
}

/** `wanted` is an S3 ETag, or `*` for any. */
export function hasS3Etag(object: ObjectRecord, wanted: string): boolean {
  return wanted === '*' || wanted === s3EtagOf(object)
}

/** Without `clusterVersion`, it accepts the ids of every cluster version. */
export function checkVersionId(versionId: string, clusterVersion: number = foreignIdVersion): void {
  if (versionId === '' || versionId === nullVersionId) return
  const isValid = clusterVersion < foreignIdVersion ? isOwnVersionId(versionId) : isVersionId(versionId)
  demand(isValid, `${quote(versionId)} is not a version id: use one from a list of versions`)
}

/** The version or marker with this id. For an empty id, the latest. */
export function findVersion(state: RecordReader, bucket: number, key: string, versionId: string): Version | undefined {
  const current = state.get(keys.object(bucket, key), objectRecord)
  if (current !== undefined && (versionId === '' || versionId === versionIdOf(current))) {
    return { object: current, isMarker: false, replacedMs: 0 }
  }
  const head = (): HistoryHead => state.get(keys.historyHead(bucket, key), historyHead) ?? noHistory
  const at = (sequence = 0): Version | undefined => {
    const found = sequence === 0 ? undefined : state.get(keys.history(bucket, key, sequence), historyRecord)
    return found && (versionId === '' ? found.isMarker : versionId === versionIdOf(found.object)) ? found : undefined
  }
  if (versionId === '') return at(head().newest)
  if (versionId === nullVersionId) return at(head().nullSequence)
  const own = isOwnVersionId(versionId) ? at(Number.parseInt(versionId, 16)) : undefined
  return own ?? at(state.get(keys.foreignId(bucket, key, versionId), foreignIdRecord)?.sequence)
}

/** Throws NOT_FOUND, with the reason, unless `found` is a version with content. */
export function mustHaveContent(found: Version | undefined, bucket: string, key: string, versionId: string): Version {
  if (found?.isMarker === false) return found
  const name = `object ${quote(`${bucket}/${key}`)}`
  if (found !== undefined) {
    const message =
      versionId === ''
        ? `${name} is deleted: check the name, or list its versions`
        : `version ${versionId} of ${name} is a delete marker: choose another version`
    refuse('NOT_FOUND', message, 'delete-marker', versionIdOf(found.object))
  }
  if (versionId === '') refuseMissing(bucket, key)
  refuse('NOT_FOUND', `${name} has no version ${versionId}: list its versions`, 'no-version')
}

export function refuseMissing(bucket: string, key: string): never {
  refuse('NOT_FOUND', `object ${quote(`${bucket}/${key}`)} does not exist: check the name`, 'no-key')
}

/** The version that a new one destroys: the null version, unless versioning is enabled. */
export function replacedBy(tx: Transaction, { bucket, key, settings, current }: KeySlot): ObjectRecord | undefined {
  if (settings.versioning === undefined) return current
  if (settings.versioning === 'Enabled') return undefined
  return findVersion(tx, bucket.before.number, key, nullVersionId)?.object
}

/**
 * Adds a change of `object` to the bucket's feed, if it has one. Call it once nothing can refuse the change. `previous` is
 * as in `Change`.
 */
export function recordChange(
  tx: Transaction,
  { bucket, key, settings, cause, sourceIp }: KeySlot,
  kind: ChangeKind,
  { object, isMarker, detail }: Pick<Version, 'object' | 'isMarker'> & { readonly detail?: UpdateDetail | undefined },
  previous = 0,
): void {
  if (settings.feed === undefined) return
  const s3Etag = object.attributes?.s3Etag
  appendChange(tx, bucket.name, bucket.before.number, (bytesBefore) => ({
    key,
    kind,
    cause,
    id: settings.versioning === undefined ? 'none' : object.hasId === true ? 'sequence' : 'null',
    index: tx.index,
    timeMs: tx.nowMs,
    sequence: sequenceOf(object),
    previous,
    size: plainSizeOf(object),
    etag: isMarker || s3Etag !== undefined ? emptyBytes : object.etag,
    s3Etag: s3Etag ?? '',
    bytesBefore,
    sourceIp,
    foreignId: object.foreignId,
    detail: detail !== undefined && tx.cluster().version >= updateDetailsVersion ? detail : undefined,
    stamps:
      kind === 'delete' && mergingPairing(tx, bucket.before.number)?.twoWay === true ? stampsOf(object) : undefined,
  }))
}

/** The sequence of the key's latest version or marker, before the change. 0 if it has none. */
export function latestSequence(tx: Transaction, { bucket, key, settings, current }: KeySlot): number {
  if (current !== undefined) return sequenceOf(current)
  if (settings.versioning === undefined) return 0
  return tx.get(keys.historyHead(bucket.before.number, key), historyHead)?.newest ?? 0
}

/**
 * Writes a new version or delete marker on top of the key's versions. Returns it as stored, and the version that it
 * destroyed. The caller releases that one's manifest. A refusal comes before any write. `isCoded`: all its chunks are in
 * stripes, so the converter has no work.
 */
export function addVersion(
  tx: Transaction,
  slot: KeySlot,
  made: ObjectRecord,
  isMarker: boolean,
  isCoded = false,
): { readonly stored: ObjectRecord; readonly destroyed: ObjectRecord | undefined } {
  const { bucket, key, settings, current } = slot
  if (current === undefined) checkNewKey(bucket.name, settings, key)
  const destroyed = replacedBy(tx, slot)
  if (destroyed !== undefined) checkUnlocked(tx, key, destroyed, false)
  const sequence = takeSequence(tx, bucket.before.number)
  const placed = sequence === undefined ? made : { ...made, sequence }
  const hasId = settings.versioning === 'Enabled'
  const stored = hasId ? { ...placed, hasId } : placed
  if (settings.feed !== undefined) {
    recordChange(tx, slot, isMarker ? 'delete-marker' : 'put', { object: stored, isMarker }, latestSequence(tx, slot))
  }
  if (destroyed !== undefined) keepVersion(tx, slot, destroyed, sequenceOf(destroyed))
  if (settings.versioning !== undefined) {
    const history = new History(tx, slot)
    if (destroyed !== undefined && destroyed !== current) history.unlink(sequenceOf(destroyed))
    history.retireMarker()
    if (current !== undefined && current !== destroyed) history.push(current, false, replacedNow(tx))
    if (isMarker) history.push(stored, true, 0)
  }
  if (!isMarker) tx.put(slot.at, objectRecord, stored)
  else if (current !== undefined) tx.del(slot.at)
  noteDisplaced(tx, slot, isMarker)
  if (isCounted(tx, slot)) count(bucket, destroyed, stored)
  countWriters(tx, destroyed, stored)
  queueForErasure(tx, bucket.before.number, key, destroyed, isCoded ? undefined : stored)
  return { stored, destroyed }
}

/**
 * Removes a version or marker from its key. If it was the latest, the next one takes its place. The caller releases its
 * manifest. A refusal comes before any write.
 */
export function destroyVersion(tx: Transaction, slot: KeySlot, object: ObjectRecord, bypassGovernance: boolean): void {
  checkUnlocked(tx, slot.key, object, bypassGovernance)
  keepVersion(tx, slot, object, sequenceOf(object))
  if (isCounted(tx, slot)) count(slot.bucket, object, undefined)
  countWriters(tx, object, undefined)
  queueForErasure(tx, slot.bucket.before.number, slot.key, object, undefined)
  const isCurrent = object === slot.current
  if (slot.settings.feed !== undefined) {
    const at = keys.history(slot.bucket.before.number, slot.key, sequenceOf(object))
    recordChange(tx, slot, 'delete', { object, isMarker: !isCurrent && tx.get(at, historyRecord)?.isMarker === true })
  }
  if (isCurrent) {
    tx.del(slot.at)
    noteDisplaced(tx, slot, true)
  }
  if (slot.settings.versioning === undefined && isCurrent) return
  const history = new History(tx, slot)
  if (!isCurrent) history.unlink(sequenceOf(object))
  if (isCurrent || slot.current === undefined) history.promote()
}

/** Updates the bucket's conversion queue, if it has one, for a created, replaced or destroyed version. */
export function queueForErasure(
  tx: Transaction,
  bucket: number,
  key: string,
  before: ObjectRecord | undefined,
  after: ObjectRecord | undefined,
): void {
  if (before !== undefined && mayFormStripe(before)) dequeue(tx, bucket, queuedOf(key, before))
  if (after !== undefined && mayFormStripe(after)) enqueue(tx, bucket, queuedOf(key, after))
}

function queuedOf(key: string, object: ObjectRecord): QueuedVersion {
  const { modifiedMs, manifest, size } = object
  return { key, versionId: versionIdOf(object), modifiedMs, sequence: sequenceOf(object), manifest, size }
}

/** Stores a version with changed attributes in its place. Returns it as stored. */
export function rewriteVersion(
  tx: Transaction,
  slot: KeySlot,
  object: ObjectRecord,
  detail?: UpdateDetail,
): ObjectRecord {
  const stored = touched(tx, object)
  const sequence = sequenceOf(object)
  if (slot.current !== undefined && sequenceOf(slot.current) === sequence) tx.put(slot.at, objectRecord, stored)
  else new History(tx, slot).change(sequence, { object: stored })
  recordChange(tx, slot, 'update', { object: stored, isMarker: false, detail })
  return stored
}

/** Raises the native version, so that cached copies and conditions on it notice the change. */
function touched(tx: Transaction, object: ObjectRecord): ObjectRecord {
  return { ...object, sequence: sequenceOf(object), version: tx.index }
}

/** Never 0, which marks the latest. */
export function replacedNow(tx: Transaction): number {
  return Math.max(1, tx.nowMs)
}

/** The linked list of a key's older versions and delete markers. The sequence 0 stands for none. */
export class History {
  readonly #tx: Transaction
  readonly #slot: KeySlot
  readonly #headAt: Uint8Array

  constructor(tx: Transaction, slot: KeySlot) {
    this.#tx = tx
    this.#slot = slot
    this.#headAt = keys.historyHead(slot.bucket.before.number, slot.key)
  }

  get #head(): HistoryHead {
    return this.#tx.get(this.#headAt, historyHead) ?? noHistory
  }

  #at(sequence: number): Uint8Array {
    return keys.history(this.#slot.bucket.before.number, this.#slot.key, sequence)
  }

  #foreignAt(id: string): Uint8Array {
    return keys.foreignId(this.#slot.bucket.before.number, this.#slot.key, id)
  }

  get newest(): number {
    return this.#head.newest
  }

  get(sequence: number): HistoryRecord | undefined {
    if (sequence === 0) return undefined
    const record = this.#tx.get(this.#at(sequence), historyRecord)
    if (record === undefined) expectLost(this.#tx, `version ${sequence} is in the history that links to it`)
    return record
  }

  change(sequence: number, fields: Partial<HistoryRecord>): void {
    const record = this.get(sequence)
    if (record !== undefined) this.#tx.put(this.#at(sequence), historyRecord, { ...record, ...fields })
  }

  push(object: ObjectRecord, isMarker: boolean, replacedMs: number): void {
    this.insert({ newer: 0, older: this.newest, replacedMs, isMarker, object })
  }

  /** Links the record between the neighbours that it names. */
  insert(record: HistoryRecord): void {
    const { newest, nullSequence } = this.#head
    const sequence = sequenceOf(record.object)
    this.change(record.newer, { older: sequence })
    this.change(record.older, { newer: sequence })
    this.#tx.put(this.#at(sequence), historyRecord, record)
    const { foreignId } = record.object
    if (foreignId !== undefined) this.#tx.put(this.#foreignAt(foreignId), foreignIdRecord, { sequence })
    this.#tx.put(this.#headAt, historyHead, {
      newest: record.newer === 0 ? sequence : newest,
      nullSequence: record.object.hasId === true ? nullSequence : sequence,
    })
  }

  unlink(sequence: number): void {
    const { newer = 0, older = 0, object } = this.get(sequence) ?? {}
    if (object?.foreignId !== undefined) this.#tx.del(this.#foreignAt(object.foreignId))
    this.change(newer, { older })
    this.change(older, { newer })
    this.#tx.del(this.#at(sequence))
    const head = this.#head
    const newest = head.newest === sequence ? older : head.newest
    const nullSequence = head.nullSequence === sequence ? 0 : head.nullSequence
    if (newest === 0) this.#tx.del(this.#headAt)
    else this.#tx.put(this.#headAt, historyHead, { newest, nullSequence })
  }

  /** Notes that a delete marker is no longer the latest version. */
  retireMarker(): void {
    if (this.#slot.current !== undefined) return
    const { newest } = this.#head
    if (this.get(newest)?.replacedMs === 0) this.change(newest, { replacedMs: replacedNow(this.#tx) })
  }

  /** Makes the newest entry the latest version. The key must have no current version. */
  promote(): void {
    const { newest } = this.#head
    const record = this.get(newest)
    if (record === undefined || record.replacedMs === 0) return
    const object = touched(this.#tx, record.object)
    if (record.isMarker) return this.change(newest, { replacedMs: 0, object })
    this.unlink(newest)
    this.#tx.put(this.#slot.at, objectRecord, object)
    // A walk reads the current versions before the history, so it could miss this one.
    queueForErasure(this.#tx, this.#slot.bucket.before.number, this.#slot.key, undefined, object)
  }
}
