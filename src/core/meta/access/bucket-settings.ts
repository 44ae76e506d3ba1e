/**
 * The owner and the settings of a bucket.
 *
 * Invariants: versioning and object lock are never removed, and a bucket with object lock has versioning enabled. A
 * bucket with `BucketOwnerEnforced` grants nothing by ACL. Settings exist only while their bucket does.
 */

import { grantsOthers, includesPermission, isPublicAcl, isPublicGrant, isSameUser } from '../../../model/access/acl.ts'
import type { ObjectAttributes, Owner } from '../../../model/objects/attributes.ts'
import {
  bucketDefaultsVersion,
  bucketKeyVersion,
  documentNames,
  type SettingName,
} from '../../../model/objects/bucket-config.ts'
import { mergeVersion } from '../../../model/replication/pairing.ts'
import { announceFeed, startFeed } from '../feed/record.ts'
import { refuse } from '../refuse.ts'
import { checkPairedSettings } from '../replica/guards.ts'
import {
  bucketKeys,
  type BucketSettings,
  bucketSettingsRecord,
  documentRecord,
  noSettings,
  type SettingsChange,
  writerRecord,
} from '../schema/bucket-settings.ts'
import type { Transaction } from '../view.ts'
import { getAccess, raiseEpoch } from './settings.ts'
import { getDefaults } from '../defaults/read.ts'
import { requireDeclared } from '../keys/kms-names.ts'
import { forgetLifecyclePass } from '../work/execute.ts'

/** Comes from memory after the first read, also for a bucket without settings. */
export function getBucketSettings(tx: Transaction, bucket: string): BucketSettings {
  return tx.getOr(bucketKeys.settings(bucket), bucketSettingsRecord, noSettings)
}

const noChange: SettingsChange = { set: noSettings, documents: [], removed: [] }

/** Gives a new bucket its settings, and each default of the cluster whose setting `change` neither names nor removes. */
export function initSettings(
  tx: Transaction,
  bucket: string,
  owner: Owner | undefined,
  change: SettingsChange | undefined,
): void {
  const defaults = getDefaults(tx)
  const ownership = change?.set.ownership ?? defaults.objectOwnership
  const abortsIdleUploads = tx.cluster().version >= bucketDefaultsVersion || undefined
  if (change === undefined && ownership === undefined && abortsIdleUploads === undefined) return
  const { set, minioCompatible = defaults.minioCompatible, ...rest } = change ?? noChange
  const encryption = set.encryption ?? (defaults.encrypts ? 'cluster' : undefined)
  const withDefaults = { ...set, ownership, encryption }
  storeChange(tx, bucket, { ...noSettings, owner, abortsIdleUploads }, { ...rest, minioCompatible, set: withDefaults })
}

const accessSettings = ['policy', 'acl', 'ownership', 'publicAccessBlock'] as const

export function changeSettings(tx: Transaction, bucket: string, change: SettingsChange): void {
  const before = getBucketSettings(tx, bucket)
  const after = storeChange(tx, bucket, before, change)
  checkPairedSettings(tx, bucket, before, after)
  if (accessSettings.some((name) => before[name] !== after[name])) raiseEpoch(tx)
}

/** Writes nothing for a bucket without settings, so that older binaries apply the same command alike. */
export function removeSettings(tx: Transaction, bucket: string): void {
  const before = getBucketSettings(tx, bucket)
  if (before === noSettings) return
  countWriters(tx, before, noSettings)
  tx.del(bucketKeys.settings(bucket))
  for (const name of documentNames) {
    if (name !== 'bucketKey' || tx.cluster().version >= bucketKeyVersion) tx.del(bucketKeys.document(name, bucket))
  }
}

function storeChange(tx: Transaction, bucket: string, before: BucketSettings, change: SettingsChange): BucketSettings {
  const { set, removed, documents } = change
  const next = <Name extends keyof typeof set & SettingName>(name: Name): (typeof set)[Name] =>
    removed.includes(name) ? undefined : (set[name] ?? (before as typeof set)[name])
  const feed = removed.includes('feed') ? undefined : (change.feed ?? before.feed)
  const minioCompatible = !removed.includes('minioCompatible') && (change.minioCompatible ?? before.minioCompatible)
  const keepsKms = set.encryption === undefined && !removed.includes('encryption') && !removed.includes('kms')
  const kms = change.kms ?? (keepsKms ? before.kms : undefined)
  const opens = tx.cluster().version >= bucketDefaultsVersion && change.keepsOrigins !== true
  const allowsAllOrigins = minioCompatible && (before.minioCompatible ? before.allowsAllOrigins : opens)
  const after: BucketSettings = {
    owner: before.owner,
    versioning: next('versioning'),
    objectLock: next('objectLock'),
    encryption: next('encryption'),
    policy: next('policy'),
    acl: next('acl'),
    ownership: next('ownership'),
    publicAccessBlock: next('publicAccessBlock'),
    ...(kms && { kms }),
    ...(feed && { feed }),
    ...(minioCompatible && { minioCompatible }),
    ...(allowsAllOrigins && { allowsAllOrigins }),
    ...(before.abortsIdleUploads && { abortsIdleUploads: true }),
  }
  checkVersioning(bucket, before, after)
  checkSharing(bucket, set, after)
  if (set.encryption !== undefined) requireMasterKey(tx)
  requireDeclared(tx, change.kms?.keyId)
  countWriters(tx, getBucketSettings(tx, bucket), after)
  tx.put(bucketKeys.settings(bucket), bucketSettingsRecord, after)
  if (feed !== undefined && before.feed === undefined) startFeed(tx, bucket)
  if (feed !== before.feed) announceFeed(tx, bucket)
  for (const name of documentNames) if (removed.includes(name)) tx.del(bucketKeys.document(name, bucket))
  if (removed.includes('lifecycle')) forgetLifecyclePass(tx, bucket)
  for (const { name, json } of documents) {
    const inReplica = name === 'lifecycle' && tx.cluster().version >= mergeVersion ? true : undefined
    tx.put(bucketKeys.document(name, bucket), documentRecord, { json, index: tx.index, inReplica })
    if (name === 'lifecycle') tx.effect({ kind: 'lifecycle', bucket })
  }
  return after
}

export function requireMasterKey(tx: Transaction): void {
  if (getAccess(tx).masterKeyCheck !== '') return
  refuse(
    'CONDITION_FAILED',
    'encryption needs a master key: start the meta nodes with --master-key-file',
    'no-master-key',
  )
}

function checkVersioning(bucket: string, before: BucketSettings, after: BucketSettings): void {
  const fail = (why: string): never => refuse('CONDITION_FAILED', `bucket ${bucket} ${why}`, 'bucket-state')
  if (before.versioning !== undefined && after.versioning === undefined) {
    fail('has versioning, which cannot be removed: suspend it instead')
  }
  if (before.objectLock !== undefined && after.objectLock === undefined) {
    fail('has object lock, which cannot be removed: set it without a default retention instead')
  }
  if (after.objectLock === undefined || after.versioning === 'Enabled') return
  fail(
    before.objectLock === undefined
      ? 'needs versioning for object lock: enable versioning first'
      : 'has object lock, so its versioning cannot be suspended',
  )
}

/** As in Amazon S3, the public access block refuses new public settings and leaves existing ones in place. */
function checkSharing(bucket: string, set: SettingsChange['set'], after: BucketSettings): void {
  if (after.ownership === 'BucketOwnerEnforced' && grantsOthers(after.acl, after.owner)) {
    if (set.ownership === undefined) refuseAcls(bucket)
    const advice = 'make its ACL private first'
    refuse(
      'CONDITION_FAILED',
      `bucket ${bucket} has an ACL, which BucketOwnerEnforced forbids: ${advice}`,
      'acl-in-use',
    )
  }
  const block = after.publicAccessBlock
  const isBlocked =
    (block?.blockPublicAcls === true && isPublicAcl(set.acl)) ||
    (block?.blockPublicPolicy === true && set.policy?.isPublic === true)
  if (isBlocked) refusePublic(bucket)
}

/** Refuses an ACL for an object that the bucket's ownership setting or its public access block forbids. */
export function checkObjectAcl(
  bucket: string,
  settings: BucketSettings,
  { acl, owner }: Pick<ObjectAttributes, 'acl' | 'owner'>,
): void {
  if (acl === undefined) return
  const others = acl.filter(({ grantee }) => typeof grantee === 'string' || !isSameUser(grantee, owner))
  if (settings.ownership === 'BucketOwnerEnforced' && grantsOthers(others, settings.owner)) refuseAcls(bucket)
  if (settings.publicAccessBlock?.blockPublicAcls === true && isPublicAcl(acl)) refusePublic(bucket)
}

/** Refuses a new key that no S3 request could name, because the gateway would remove its leading slash. */
export function checkNewKey(bucket: string, { minioCompatible }: BucketSettings, key: string): void {
  if (minioCompatible !== true || !key.startsWith('/')) return
  const advice = `remove the slash, or run "holdfast bucket minio-compatible ${bucket} off"`
  refuse('CONDITION_FAILED', `bucket ${bucket} takes no key that starts with a slash: ${advice}`, 'bucket-state')
}

function refuseAcls(bucket: string): never {
  refuse('CONDITION_FAILED', `bucket ${bucket} does not allow ACLs: use a bucket policy`, 'acls-disabled')
}

function refusePublic(bucket: string): never {
  const advice = 'change its public access block first'
  refuse('PERMISSION_DENIED', `bucket ${bucket} blocks public access: ${advice}`, 'public-blocked')
}

/** The users whom these settings may allow to put, and so to take a writer lease. `*` stands for all. */
function writersOf({ owner, acl = [], policy }: BucketSettings): Set<string> {
  const writers = new Set(policy?.writers)
  if (owner !== undefined) writers.add(owner.name)
  for (const grant of acl) {
    if (!includesPermission(grant, 'WRITE')) continue
    if (typeof grant.grantee === 'object') writers.add(grant.grantee.name)
    else if (isPublicGrant(grant)) writers.add('*')
  }
  return writers
}

function countWriters(tx: Transaction, before: BucketSettings, after: BucketSettings): void {
  const [old, current] = [writersOf(before), writersOf(after)]
  for (const user of new Set([...old, ...current])) {
    if (old.has(user) === current.has(user)) continue
    const key = bucketKeys.writer(user)
    const buckets = (tx.get(key, writerRecord)?.buckets ?? 0) + (current.has(user) ? 1 : -1)
    if (buckets > 0) tx.put(key, writerRecord, { buckets })
    else tx.del(key)
  }
}
