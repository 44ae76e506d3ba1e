/** Buckets and usage totals. Invariant: totals reflect every change and always fit in a record. */

import { checkBucketSyntax, volumesBucket } from '../../../model/names.ts'
import { expiringVersion, volumesVersion } from '../../../model/volumes.ts'
import type { CommitId } from '../../../model/ids.ts'
import { expiringOfKey } from '../../volume/keys.ts'
import { getBucketSettings, initSettings, removeSettings } from '../access/bucket-settings.ts'
import { getDefaults } from '../defaults/read.ts'
import { announceFeed } from '../feed/record.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { BucketSettings } from '../schema/bucket-settings.ts'
import { keys } from '../schema/keys.ts'
import { type BucketRecord, bucketRecord, clusterRecord, type ObjectRecord } from '../schema/records.ts'
import { refuse, totalLeft } from '../refuse.ts'
import { removePairingRecord } from '../replica/guards.ts'
import { orphanUploads } from '../uploads/open-uploads.ts'
import { putPolicy } from '../stripes/totals.ts'
import { forgetTraffic } from '../usage/traffic.ts'
import type { Transaction } from '../view.ts'
import { forgetLifecyclePass } from '../work/execute.ts'
import { keepBucket } from '../undo/queue.ts'

/** Keeps the bucket list within one message. The reserved bucket does not count. */
export const bucketsMax = 10_000

type OwnedBucket = Extract<Command, { kind: 'createOwnedBucket' }>

/** `owned`: the owner and the settings that the request names. */
export function createBucket(tx: Transaction, name: string, commitId: CommitId, owned?: OwnedBucket): Reply {
  checkBucketSyntax(name)
  const existing = tx.get(keys.bucket(name), bucketRecord)
  if (existing !== undefined) {
    if (existing.commitId !== commitId)
      refuse('ALREADY_EXISTS', `bucket ${name} exists: use it, or choose another name`)
    return { ok: true, kind: 'bucket', name, createdMs: existing.createdMs }
  }
  if (tx.cluster().buckets >= bucketsMax) {
    refuse('OVERLOADED', `the cluster has ${bucketsMax} buckets: remove one, or use prefixes in one bucket`)
  }
  const number = tx.cluster().nextBucket
  addBucket(tx, name, commitId)
  initSettings(tx, name, owned?.owner, owned?.change)
  // Also if the cluster no longer holds the scheme. Puts then store replicas.
  const { erasure } = getDefaults(tx)
  if (erasure !== undefined) putPolicy(tx, number, name, [{ ...erasure, afterMs: 0 }])
  return { ok: true, kind: 'bucket', name, createdMs: tx.nowMs }
}

function addBucket(tx: Transaction, name: string, commitId: CommitId): void {
  const cluster = tx.cluster()
  // A recovery may have dropped an earlier bucket of this name and kept its settings.
  if (cluster.incarnation > 1) removeSettings(tx, name)
  tx.put(keys.bucket(name), bucketRecord, {
    number: cluster.nextBucket,
    createdMs: tx.nowMs,
    commitId,
    objects: 0,
    bytes: 0,
    bytesMax: 0,
    objectsMax: 0,
  })
  tx.put(keys.cluster(), clusterRecord, {
    ...cluster,
    nextBucket: cluster.nextBucket + 1,
    buckets: cluster.buckets + (name === volumesBucket ? 0 : 1),
  })
}

/**
 * Also accepts the reserved bucket, from the cluster version of volumes on. Below it the refusal has the words of earlier
 * releases, because sessions store it and all members must store the same.
 */
export function checkBucketAt(tx: Transaction, name: string): void {
  if (name !== volumesBucket || tx.cluster().version < volumesVersion) checkBucketSyntax(name)
}

export function createOwnedBucket(tx: Transaction, body: OwnedBucket): void {
  createBucket(tx, body.name, body.commitId, body)
}

export function deleteBucket(tx: Transaction, name: string): void {
  const bucket = mustBucket(tx, name)
  removePairingRecord(tx, name, bucket.number)
  if (bucket.objects > 0) {
    refuse('CONDITION_FAILED', `bucket ${name} has ${bucket.objects} objects: remove them first`, 'not-empty')
  }
  if (getBucketSettings(tx, name).feed !== undefined) announceFeed(tx, name)
  tx.del(keys.bucket(name))
  orphanUploads(tx, bucket.number)
  forgetTraffic(tx, 'bucket', name)
  putPolicy(tx, bucket.number, name, [])
  const cluster = tx.cluster()
  tx.put(keys.cluster(), clusterRecord, { ...cluster, buckets: cluster.buckets - 1 })
  removeSettings(tx, name)
  forgetLifecyclePass(tx, name)
  keepBucket(tx, bucket.number)
}

/** A user's bucket. Throws NOT_FOUND if it does not exist. */
export function mustBucket(tx: Transaction, name: string): BucketRecord {
  checkBucketSyntax(name)
  return mustBucketOrVolumes(tx, name)
}

/** For commits and quotas. The reserved bucket is created on first use, so that no user owns it. */
export function mustBucketOrVolumes(tx: Transaction, name: string, at: Uint8Array = keys.bucket(name)): BucketRecord {
  checkBucketAt(tx, name)
  if (name === volumesBucket && tx.get(at, bucketRecord) === undefined) addBucket(tx, name, '0'.repeat(32))
  const bucket = tx.get(at, bucketRecord)
  if (bucket === undefined) refuse('NOT_FOUND', `bucket ${name} does not exist: make it first`, 'no-bucket')
  return bucket
}

/** A bucket that a commit changes: its record before, and what the commit adds. */
export interface Changed {
  readonly name: string
  readonly at: Uint8Array
  readonly before: BucketRecord
  /** Read once for all operations on the bucket. */
  settings: BucketSettings | undefined
  objects: number
  bytes: number
}

/** Accumulates a commit's usage changes, so that each bucket is written once. */
export class Totals {
  readonly #cluster: Usage
  /** In order of first use. A commit touches few buckets. */
  readonly #buckets: Changed[] = []

  constructor(tx: Transaction) {
    const { objects, bytes } = tx.counters
    this.#cluster = { objects, bytes }
  }

  /** The bucket of an operation. NOT_FOUND when there is none. */
  bucket(tx: Transaction, name: string): Changed {
    for (const one of this.#buckets) if (one.name === name) return one
    const at = keys.bucket(name)
    const changed = { name, at, before: mustBucketOrVolumes(tx, name, at), settings: undefined, objects: 0, bytes: 0 }
    this.#buckets.push(changed)
    return changed
  }

  /** Writes the totals and returns their old and new values. */
  write(tx: Transaction): Before {
    let { objects, bytes } = this.#cluster
    const buckets = this.#buckets.map((one) => {
      const { name, at, before } = one
      // Field by field, because repeated spreading gives V8 no stable object shape.
      const after: BucketRecord = {
        number: before.number,
        createdMs: before.createdMs,
        commitId: before.commitId,
        objects: totalLeft(tx, before.objects + one.objects, 'objects of a bucket'),
        bytes: totalLeft(tx, before.bytes + one.bytes, 'bytes of a bucket'),
        bytesMax: before.bytesMax,
        objectsMax: before.objectsMax,
      }
      checkCountable(after.bytes, `bucket ${name}`)
      tx.put(at, bucketRecord, after)
      objects = totalLeft(tx, objects + one.objects, 'objects')
      bytes = totalLeft(tx, bytes + one.bytes, 'bytes')
      return { name, before, after }
    })
    checkCountable(bytes, 'the cluster')
    tx.count({ objects, bytes })
    return { cluster: this.#cluster, buckets }
  }
}

/** Object copies use no space, so a few thousand copies of the largest object can overflow a total. */
function checkCountable(bytes: number, where: string): void {
  if (Number.isSafeInteger(bytes)) return
  refuse('QUOTA_EXCEEDED', `${where} would hold over 9 PB, more than can be counted: remove objects first`)
}

type Sized = Pick<ObjectRecord, 'size'>

/** The objects of expiring snapshots count in no total, and so in no quota (docs/RULES.md, snapshot rule 5). */
export function isCounted(
  tx: Transaction,
  { bucket, key }: { readonly bucket: Changed; readonly key: string },
): boolean {
  return bucket.name !== volumesBucket || tx.cluster().version < expiringVersion || expiringOfKey(key) === undefined
}

/** Accounts for a created, replaced or deleted object. */
export function count(changed: Changed, before: Sized | undefined, after: Sized | undefined): void {
  changed.objects += (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1)
  changed.bytes += (after?.size ?? 0) - (before?.size ?? 0)
}

export interface Usage {
  readonly objects: number
  readonly bytes: number
}

/** Totals before a commit, to compare with those after it. */
export interface Before {
  readonly cluster: Usage
  readonly buckets: readonly { readonly name: string; readonly before: BucketRecord; readonly after: BucketRecord }[]
}
