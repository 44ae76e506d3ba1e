/** Gets, puts and deletes the settings of a bucket. */

import { parseBucketPolicy, parseStoredBucketPolicy } from '../../../core/auth/bucket-policy.ts'
import { aclAliases } from '../../../core/auth/deny/acl-keys.ts'
import { impliedBySettings, type SettingsInForce, subscribedRules } from '../../../core/auth/deny/setting-effects.ts'
import { fromUtf8 } from '../../../base/bytes.ts'
import { corsXml, readCors } from '../../../core/s3/buckets/cors-xml.ts'
import { lifecycleXml, readLifecycle } from '../../../core/s3/buckets/lifecycle-xml.ts'
import { checkTarget, isWrittenForMinio, withWebhook } from '../../../core/s3/buckets/notification-targets.ts'
import { notificationsXml, readNotifications } from '../../../core/s3/buckets/notification-xml.ts'
import {
  encryptionXml,
  objectLockXml,
  ownershipXml,
  publicAccessBlockXml,
  readBucketKey,
  readEncryption,
  readObjectLock,
  readOwnership,
  readPublicAccessBlock,
  readVersioning,
  versioningXml,
} from '../../../core/s3/buckets/settings-xml.ts'
import { S3Error, type S3ErrorCode } from '../../../core/s3/errors.ts'
import { aclXml } from '../../../core/s3/objects/acl.ts'
import { bucketTagsMax, taggingXml, tagsOfXml } from '../../../core/s3/objects/tags.ts'
import { element, root } from '../../../core/s3/xml.ts'
import { isPublicAcl } from '../../../model/access/acl.ts'
import { formatOf, minioWebhooksVersion, webhookOf } from '../../../model/replication/webhooks.ts'
import { isStoreError } from '../../../model/errors.ts'
import { bucketKeyVersion } from '../../../model/objects/bucket-config.ts'
import { kmsVersion } from '../../../model/objects/kms.ts'
import type { BucketChange, BucketConfig, BucketDetails } from '../../../sdk/api/bucket-types.ts'
import type { Operation, S3Call, S3Response } from '../call.ts'
import { hasVersion, requireVersion } from '../cluster-version.ts'
import { aclOfRequest, checkAclChange } from '../objects/shared/request-acl.ts'

interface Setting {
  readonly subresource: string
  /** The name of its operations, without the verb. */
  readonly name: string
  /** The name of its actions, without `s3:Get` or `s3:Put`. Default: `name`. */
  readonly action?: string
  /** Undefined if the setting is not configured. */
  readonly get: (config: BucketConfig, bucket: BucketDetails, call: S3Call) => S3Response['body']
  /** The error for a setting that is not configured. */
  readonly absent?: S3ErrorCode
  /** Of the answers to get and put. */
  readonly headers?: S3Response['headers']
  readonly put?: (call: S3Call) => Promise<BucketChange>
  /** Default 200. */
  readonly putStatus?: (call: S3Call) => number
  /** What a delete removes. */
  readonly removes?: keyof BucketConfig
  /** Default: the action of a put. */
  readonly deleteAction?: string
}

/** Above the store's limit for a policy, so that its message reaches the client. */
const policyBytesMax = 256 * 1024

async function putPolicy(call: S3Call): Promise<BucketChange> {
  const policy = fromUtf8(await call.payload.bytes(policyBytesMax))
  if (policy === undefined) throw new S3Error('MalformedPolicy', 'A policy must be JSON in UTF-8.')
  try {
    parseBucketPolicy(call.bucketName, policy)
  } catch (error) {
    throw isStoreError(error) ? new S3Error('MalformedPolicy', error.message) : error
  }
  return { policy }
}

function isPublic({ name, config: { policy, acl, publicAccessBlock } }: BucketDetails): boolean {
  if (isPublicAcl(acl) && publicAccessBlock?.ignorePublicAcls !== true) return true
  return policy !== undefined && parseStoredBucketPolicy(name, policy).isPublic
}

async function putAcl(call: S3Call): Promise<BucketChange> {
  const bucket = await currentBucket(call)
  const { owner } = bucket
  const acl = await aclOfRequest(call, owner)
  await call.authorize({ action: 's3:PutBucketAcl', effect: { aliases: aclAliases(acl, [owner]) } })
  checkAclChange(bucket, call.headers, acl, [owner])
  return { acl }
}

async function putVersioning(call: S3Call): Promise<BucketChange> {
  const versioning = readVersioning(await call.payload.xml('VersioningConfiguration'))
  return versioning === undefined ? {} : { versioning }
}

async function putEncryption(call: S3Call): Promise<BucketChange> {
  const document = await call.payload.xml('ServerSideEncryptionConfiguration')
  const change = readEncryption(document)
  if (change.kms !== undefined) await requireVersion(call, kmsVersion, 'aws:kms')
  if (!readBucketKey(document)) return change
  await requireVersion(call, bucketKeyVersion, 'BucketKeyEnabled')
  return { ...change, bucketKey: true }
}

async function putTags(call: S3Call): Promise<BucketChange> {
  const tags = tagsOfXml(await call.payload.xml('Tagging'), bucketTagsMax)
  return { tags: Object.keys(tags).length === 0 ? null : tags }
}

/** S3's default. Terraform waits until it reads back the value that it put. */
const [transitionHeader, transitionDefault] = [
  'x-amz-transition-default-minimum-object-size',
  'all_storage_classes_128K',
]

async function putLifecycle(call: S3Call): Promise<BucketChange> {
  if ((call.headers[transitionHeader] ?? transitionDefault) !== transitionDefault) {
    throw new S3Error('NotImplemented', `Transitions are not implemented: leave out ${transitionHeader}.`)
  }
  return { lifecycle: readLifecycle(await call.payload.xml('LifecycleConfiguration'), call.id) }
}

async function putNotifications(call: S3Call): Promise<BucketChange> {
  const rules = readNotifications(await call.payload.xml('NotificationConfiguration'), call.id)
  if (!rules.some(isWrittenForMinio)) return { notifications: rules.length === 0 ? null : rules }
  const { jobs } = await call.store.admin.jobs.list({ signal: call.signal })
  const webhooks = new Map(jobs.flatMap(({ kind, name, spec }) => (kind === 'webhook' ? [[name, formatOf(spec)]] : [])))
  // An older cluster cannot store the choice, so the end of the ARN still counts there.
  const chooses = await hasVersion(call, minioWebhooksVersion)
  const notifications = chooses ? rules.map((rule) => withWebhook(rule, webhooks)) : rules
  for (const rule of notifications) {
    if (!chooses && webhookOf(rule) === 'webhook' && !webhooks.has('webhook'))
      await requireVersion(call, minioWebhooksVersion, "A rule for one of MinIO's targets", 'InvalidArgument')
    checkTarget(rule, webhooks)
  }
  return { notifications }
}

const settings: readonly Setting[] = [
  { subresource: 'acl', name: 'BucketAcl', get: ({ acl }, { owner }) => aclXml(owner, acl), put: putAcl },
  {
    subresource: 'cors',
    name: 'BucketCors',
    action: 'BucketCORS',
    get: ({ cors }) => cors && corsXml(cors),
    absent: 'NoSuchCORSConfiguration',
    put: async (call) => ({ cors: readCors(await call.payload.xml('CORSConfiguration')) }),
    removes: 'cors',
  },
  {
    subresource: 'encryption',
    name: 'BucketEncryption',
    action: 'EncryptionConfiguration',
    get: (config) => config.encryption && encryptionXml(config),
    absent: 'ServerSideEncryptionConfigurationNotFoundError',
    put: putEncryption,
    removes: 'encryption',
  },
  {
    subresource: 'lifecycle',
    name: 'BucketLifecycle',
    action: 'LifecycleConfiguration',
    get: ({ lifecycle }) => lifecycle && lifecycleXml(lifecycle),
    absent: 'NoSuchLifecycleConfiguration',
    headers: { [transitionHeader]: transitionDefault },
    put: putLifecycle,
    removes: 'lifecycle',
  },
  {
    subresource: 'location',
    name: 'BucketLocation',
    // S3 leaves the constraint of its first region empty.
    get: (config, _bucket, call) =>
      root('LocationConstraint', (config.region ?? call.region).replace(/^us-east-1$/, '')),
  },
  {
    subresource: 'notification',
    name: 'BucketNotificationConfiguration',
    action: 'BucketNotification',
    get: ({ notifications }) => notificationsXml(notifications ?? []),
    put: putNotifications,
  },
  {
    subresource: 'object-lock',
    name: 'ObjectLockConfiguration',
    action: 'BucketObjectLockConfiguration',
    get: ({ objectLock }) => objectLock && objectLockXml(objectLock),
    absent: 'ObjectLockConfigurationNotFoundError',
    put: async (call) => ({ objectLock: readObjectLock(await call.payload.xml('ObjectLockConfiguration')) }),
  },
  {
    subresource: 'ownershipControls',
    name: 'BucketOwnershipControls',
    get: ({ ownership }) => ownership && ownershipXml(ownership),
    absent: 'OwnershipControlsNotFoundError',
    put: async (call) => ({ ownership: readOwnership(await call.payload.xml('OwnershipControls')) }),
    removes: 'ownership',
  },
  {
    subresource: 'policy',
    name: 'BucketPolicy',
    get: ({ policy }) => policy,
    absent: 'NoSuchBucketPolicy',
    headers: { 'content-type': 'application/json' },
    put: putPolicy,
    putStatus: () => 204,
    removes: 'policy',
    deleteAction: 's3:DeleteBucketPolicy',
  },
  {
    subresource: 'policyStatus',
    name: 'BucketPolicyStatus',
    get: (_config, bucket) => root('PolicyStatus', element('IsPublic', isPublic(bucket))),
  },
  {
    subresource: 'publicAccessBlock',
    name: 'PublicAccessBlock',
    action: 'BucketPublicAccessBlock',
    get: ({ publicAccessBlock }) => publicAccessBlock && publicAccessBlockXml(publicAccessBlock),
    absent: 'NoSuchPublicAccessBlockConfiguration',
    put: async (call) => ({
      publicAccessBlock: readPublicAccessBlock(await call.payload.xml('PublicAccessBlockConfiguration')),
    }),
    removes: 'publicAccessBlock',
  },
  {
    subresource: 'tagging',
    name: 'BucketTagging',
    get: ({ tags }) => tags && taggingXml(tags),
    absent: 'NoSuchTagSet',
    put: putTags,
    // minio-js takes S3's 204 for a failure.
    putStatus: ({ headers }) => (headers['user-agent']?.includes('minio-js') ? 200 : 204),
    removes: 'tags',
  },
  {
    subresource: 'versioning',
    name: 'BucketVersioning',
    get: ({ versioning }) => versioningXml(versioning),
    put: putVersioning,
  },
]

/** Not from the cache: a client must see the change that it just made through another gateway. */
export function currentBucket(call: S3Call): Promise<BucketDetails> {
  return call.store.buckets.get(call.bucketName, { signal: call.signal })
}

/** Reads only what the change replaces. */
async function settingsInForce(call: S3Call, change: BucketChange): Promise<SettingsInForce> {
  const config = (change.lifecycle ?? change.notifications) ? (await currentBucket(call)).config : {}
  const rules = (change.notifications && config.notifications) ?? []
  const jobs = change.notifications ? (await call.store.admin.jobs.list({ signal: call.signal })).jobs : []
  const specOf = (name: string): string | undefined =>
    jobs.find((job) => job.kind === 'webhook' && job.name === name)?.spec
  const lifecycle = (change.lifecycle && config.lifecycle) ?? []
  const isReplica =
    lifecycle.length > 0 &&
    (await call.store.replica.pairing(call.bucketName, { signal: call.signal }))?.role === 'replica'
  const notifications = subscribedRules(call.bucketName, rules, specOf)
  return { lifecycle: isReplica ? [] : lifecycle, notifications, specOf }
}

/** The bucket key goes with the encryption that it came with. It is named only if set: version 3 refuses the name. */
async function withoutOldBucketKey(call: S3Call, change: BucketChange): Promise<BucketChange> {
  if (change.encryption === undefined || change.bucketKey !== undefined) return change
  return (await currentBucket(call)).config.bucketKey ? { ...change, bucketKey: null } : change
}

async function configure(call: S3Call, wanted: BucketChange): Promise<void> {
  const change = await withoutOldBucketKey(call, wanted)
  const before = await settingsInForce(call, change)
  for (const implied of impliedBySettings(call.bucketName, change, before)) await call.authorize(implied)
  try {
    await call.store.buckets.configure(call.bucketName, change, { signal: call.signal })
  } finally {
    await call.bucketChanged()
  }
}

function operationsOf(setting: Setting): Operation[] {
  const { subresource, name, action = name, headers = {}, put, removes } = setting
  const operations: Operation[] = []
  const add = (verb: string, needed: string, run: Operation['run']): void => {
    operations.push({
      name: verb + name,
      method: verb.toUpperCase() as Operation['method'],
      target: 'bucket',
      subresource,
      run: (call) => call.authorize({ action: needed }).then(() => run(call)),
    })
  }
  add('Get', `s3:Get${action}`, async (call) => {
    const bucket = await currentBucket(call)
    const body = setting.get(bucket.config, bucket, call)
    if (body !== undefined) return { headers, body }
    throw new S3Error(setting.absent ?? 'NoSuchConfiguration', `The bucket has no ${subresource} configuration.`, {
      fields: { BucketName: call.bucketName },
    })
  })
  if (put !== undefined) {
    add('Put', `s3:Put${action}`, async (call) => {
      const change = await put(call)
      // The client decides how long its body takes, and the name may belong to another user's bucket by now.
      await call.authorize({ action: `s3:Put${action}` })
      await configure(call, change)
      return { status: setting.putStatus?.(call) ?? 200, headers }
    })
  }
  if (removes !== undefined) {
    add('Delete', setting.deleteAction ?? `s3:Put${action}`, async (call) => {
      await configure(call, { [removes]: null })
      return { status: 204 }
    })
  }
  return operations
}

export const settingOperations: readonly Operation[] = settings.flatMap(operationsOf)
