/** Translates the settings of another store's bucket, and names each that cannot be kept. */

import type { BucketChange, BucketConfig, LifecycleRule } from '../../model/objects/bucket-config.ts'
import { checkBucketChange } from '../../model/objects/check-settings.ts'
import { kmsNameOf } from '../../model/objects/kms.ts'
import { ruleAllowing } from '../../model/objects/origins.ts'
import type { Loss } from '../../model/replication/migration.ts'
import { type BucketStatement, everyone, parseBucketPolicy } from '../auth/bucket-policy.ts'
import { type JsonObject, readJson } from '../auth/json.ts'
import { importBucketPolicy } from '../auth/minio/documents.ts'
import { lossesOf } from '../auth/minio/losses.ts'
import { readCors } from '../s3/buckets/cors-xml.ts'
import { readLifecycleRule } from '../s3/buckets/lifecycle-xml.ts'
import { readObjectLock, readOwnership, readPublicAccessBlock } from '../s3/buckets/settings-xml.ts'
import { readAcl } from '../s3/client/attributes.ts'
import { childOf, childrenOf, remoteText, textOf } from '../s3/client/document.ts'
import type { BucketSetting, Found } from '../s3/client/settings.ts'
import { bucketTagsMax, tagsOfXml } from '../s3/objects/tags.ts'
import type { XmlElement } from '../s3/xml.ts'

/** These decide how a version is stored, so the bucket gets them before the first one. */
export const firstSettings = ['versioning', 'object-lock', 'encryption'] as const

export interface MinioLimits {
  /** The patterns of the origins that it allows. Empty if it does not allow all, and shows none. */
  readonly origins: 'all' | readonly string[]
  /** Undefined if the bucket has no quota, or the key may not read it. */
  readonly quotaBytes?: number | undefined
}

export type SourceSettings = Partial<Record<BucketSetting, Found<XmlElement>>> & {
  readonly policy?: Found<string>
  /** Only MinIO has it. */
  readonly minio?: MinioLimits | undefined
}

export interface Translated {
  readonly config: BucketConfig
  readonly losses: readonly Loss[]
  /** For a cluster below version 5, which refuses a policy in MinIO's dialect. */
  readonly plainPolicy?: string | undefined
  /** The source does not allow every origin, so MinIO compatibility must not either. */
  readonly limitsOrigins?: boolean | undefined
}

const withoutCounterpart: Partial<Record<BucketSetting, string>> = {
  notification: 'they name targets of the source: add them again with "holdfast webhook add NAME --url URL"',
  replication: 'it names another store: add it again with "holdfast replication add BUCKET --to REMOTE/BUCKET"',
  website: 'Holdfast serves no websites',
  logging: 'Holdfast writes an audit log instead',
  analytics: 'Holdfast has no such reports',
  inventory: 'Holdfast has no such reports',
  metrics: 'Holdfast has Prometheus metrics instead',
  'intelligent-tiering': 'Holdfast has one storage class',
}

/** A store without CORS rules of its own usually allows every origin. */
export const lostOrigins: Loss = {
  what: "the source's default for browsers",
  why: 'it may allow every origin: allow yours with "holdfast bucket cors BUCKET --allow ORIGIN"',
  isNotice: true,
}

/** Rules that the operator has given the bucket make up for it. */
/** The `what` of the loss of a quota. */
export const quotaSetting = 'the quota of the bucket'

export const unknownOrigins: Loss = {
  what: 'the origins that the source allows to browsers',
  why: 'it allows only some, and does not show them to this key, so none is allowed here: add yours with "holdfast bucket cors BUCKET --allow ORIGIN"',
}

/** Only a notice, because the name is a label, and the objects are encrypted without it. */
export function lostKmsKey(why: string): Loss {
  return { what: 'the KMS key of the bucket', why: `it becomes SSE-S3, because ${why}`, isNotice: true }
}

export const readSettings: readonly BucketSetting[] = [
  ...firstSettings,
  ...(['lifecycle', 'cors', 'tagging', 'acl', 'ownershipControls', 'publicAccessBlock'] as const),
  ...(Object.keys(withoutCounterpart) as BucketSetting[]),
]

class Translation {
  config: BucketConfig = {}
  plainPolicy: string | undefined
  limitsOrigins = false
  readonly losses: Loss[] = []

  lose(what: string, why: string): void {
    this.losses.push({ what: remoteText(what), why: remoteText(why, 400) })
  }

  note(what: string, why: string): void {
    this.losses.push({ what: remoteText(what), why, isNotice: true })
  }

  /** The parsers are strict, so a setting with an unknown element is reported instead of being widened. */
  checked(what: string, read: () => BucketConfig): BucketConfig {
    try {
      const config = read()
      checkBucketChange(config)
      return config
    } catch (error) {
      this.lose(what, (error as Error).message)
      return {}
    }
  }

  keep(what: string, read: () => BucketConfig): void {
    this.config = { ...this.config, ...this.checked(what, read) }
  }
}

function keepVersioning(into: Translation, document: XmlElement): void {
  const versioning = textOf(document, 'Status')
  if (versioning === 'Enabled' || versioning === 'Suspended') into.keep('versioning', () => ({ versioning }))
  if (textOf(document, 'MfaDelete') === 'Enabled') into.lose('MFA delete', 'use object lock to protect versions')
  if (childOf(document, 'ExcludedPrefixes') !== undefined || textOf(document, 'ExcludeFolders') === 'true') {
    into.lose('exclusions from versioning', 'versioning applies to every key')
  }
}

function keepLock(into: Translation, document: XmlElement): void {
  if (textOf(document, 'ObjectLockEnabled') !== 'Enabled') return
  into.keep('object lock', () => ({ objectLock: {} }))
  into.keep('the default retention', () => ({ objectLock: readObjectLock(document) }))
}

function keepEncryption(into: Translation, document: XmlElement): void {
  const method = childOf(childOf(document, 'Rule'), 'ApplyServerSideEncryptionByDefault')
  const [algorithm, keyId] = [textOf(method, 'SSEAlgorithm'), textOf(method, 'KMSMasterKeyID')]
  if (algorithm === undefined) return
  into.keep('default encryption', () => ({ encryption: 'cluster' }))
  if (textOf(childOf(document, 'Rule'), 'BucketKeyEnabled') === 'true')
    into.keep('the bucket key', () => ({ bucketKey: true }))
  if (algorithm === 'aws:kms' && (!keyId || kmsNameOf(keyId) !== undefined))
    into.keep('the KMS key of the bucket', () => ({ kms: keyId ? { keyId } : {} }))
  else if (algorithm !== 'AES256') into.losses.push(lostKmsKey('it cannot be kept'))
}

function keepLifecycle(into: Translation, document: XmlElement): void {
  const lifecycle = childrenOf(document, 'Rule').flatMap((rule, at): readonly LifecycleRule[] => {
    const what = `lifecycle rule ${textOf(rule, 'ID') ?? at + 1}`
    const children = rule.children.filter(({ name }) => !name.endsWith('Transition'))
    if (children.length < rule.children.length) {
      into.lose(`the transitions of ${what}`, 'Holdfast has one storage class')
      if (!children.some(({ name }) => /Expiration|Abort/.test(name))) return []
    }
    const read = (): BucketConfig => ({ lifecycle: [readLifecycleRule({ ...rule, children }, `rule-${at + 1}`)] })
    return into.checked(what, read).lifecycle ?? []
  })
  if (lifecycle.length > 0) into.keep('the lifecycle rules', () => ({ lifecycle }))
}

/** SeaweedFS answers with an empty rule for a bucket that has none. */
function keepOwnership(into: Translation, document: XmlElement): void {
  if (textOf(childOf(document, 'Rule'), 'ObjectOwnership') === undefined) return
  into.keep('object ownership', () => ({ ownership: readOwnership(document) }))
}

function reportAcl(into: Translation, document: XmlElement): void {
  const { ownerId = '', grants } = readAcl(document)
  for (const { grantee, permission } of grants) {
    if (grantee === '' || grantee === ownerId) continue
    // The source's accounts end with it. Garage lists the key of the migration itself in every bucket.
    const report = grantee.includes('/groups/') ? 'lose' : 'note'
    into[report](`the bucket's grant of ${permission} to ${grantee}`, 'ACLs are not copied: use a grant or a policy')
  }
}

const translators: Partial<Record<BucketSetting, (into: Translation, document: XmlElement) => void>> = {
  versioning: keepVersioning,
  'object-lock': keepLock,
  encryption: keepEncryption,
  lifecycle: keepLifecycle,
  acl: reportAcl,
  cors: (into, document) => into.keep('the CORS rules', () => ({ cors: readCors(document) })),
  tagging: (into, document) => into.keep("the bucket's tags", () => ({ tags: tagsOfXml(document, bucketTagsMax) })),
  ownershipControls: keepOwnership,
  publicAccessBlock: (into, document) =>
    into.keep('the public access block', () => ({ publicAccessBlock: readPublicAccessBlock(document) })),
}

/** A user of another store may have a namesake here. */
function allowsByName({ effect, principals, source }: BucketStatement): boolean {
  return effect === 'Allow' && (!principals.has(everyone) || /aws:user(name|id)/i.test(JSON.stringify(source)))
}

/** After the public access block. */
function keepPolicy(into: Translation, text: string, { from, to }: BucketNames, block?: Found<unknown>): void {
  const isBlockLost = block?.state === 'denied' || (block?.state === 'set' && !into.config.publicAccessBlock)
  const policy = ['/', '"'].reduce((all, end) => all.replaceAll(`:s3:::${from}${end}`, `:s3:::${to}${end}`), text)
  into.keep('the bucket policy, with any Deny in it', () => {
    const { statements, isPublic } = parseBucketPolicy(to, policy)
    const unnamed = statements.filter((one) => !allowsByName(one))
    if (unnamed.length < statements.length) {
      into.lose(
        'what the bucket policy allows to named users',
        'a name may mean someone else here: use a grant or a policy',
      )
    }
    const kept = unnamed
      .filter(({ effect }) => effect === 'Deny' || !isPublic || !isBlockLost)
      .map(({ source }) => source)
    if (kept.length < unnamed.length) {
      into.lose('what the bucket policy allows to everyone', 'the public access block is not kept, and may forbid it')
    }
    if (kept.length === statements.length) return { policy }
    return kept.length === 0 ? {} : { policy: JSON.stringify({ ...(readJson(policy) as JsonObject), Statement: kept }) }
  })
}

function keepMinioPolicy(into: Translation, text: string, names: BucketNames): void {
  const plain = new Translation()
  keepPolicy(plain, text, names)
  into.plainPolicy = plain.config.policy
  into.keep('the bucket policy', () => {
    const { policy, dropped } = importBucketPolicy(text, names.from, names.to)
    if (dropped > 0)
      into.note('what the bucket policy says about named users', 'MinIO never applies it: use a grant or a policy')
    if (policy === undefined) return {}
    for (const why of lossesOf(parseBucketPolicy(names.to, policy))) into.lose('a part of the bucket policy', why)
    return { policy }
  })
}

function keepMinioLimits(
  into: Translation,
  { origins, quotaBytes }: MinioLimits,
  found: SourceSettings,
  to: string,
): void {
  if (quotaBytes !== undefined) {
    into.lose(quotaSetting, `set it with "holdfast quota set ${to} --bytes ${quotaBytes}"`)
  }
  into.limitsOrigins = origins !== 'all' || found.cors?.state === 'set'
  if (origins === 'all' || found.cors?.state === 'set') return
  if (origins.length === 0) into.losses.push(unknownOrigins)
  const kept = origins.filter((pattern) => !/\?|\*.*\*/.test(pattern))
  for (const pattern of origins.filter((one) => !kept.includes(one))) {
    into.lose(
      `the origins ${pattern}`,
      'a CORS rule takes one "*" and no "?": add them with "holdfast bucket cors BUCKET FILE"',
    )
  }
  if (kept.length > 0) into.keep('the origins of browsers', () => ({ cors: [ruleAllowing(kept)] }))
}

interface BucketNames {
  readonly from: string
  readonly to: string
}

export function translateSettings(found: SourceSettings, names: BucketNames): Translated {
  const into = new Translation()
  for (const name of [...readSettings, 'policy'] as const) {
    const one = found[name]
    if (one?.state === 'denied') into.lose(`the setting ${name}, if there is one`, one.reason)
    if (one?.state !== 'set') continue
    if (typeof one.value === 'string' && found.minio !== undefined) keepMinioPolicy(into, one.value, names)
    else if (typeof one.value === 'string') keepPolicy(into, one.value, names, found.publicAccessBlock)
    else if (name !== 'policy') {
      translators[name]?.(into, one.value)
      const why = withoutCounterpart[name]
      if (why !== undefined) into.lose(`the setting ${name}`, why)
    }
  }
  if (found.minio !== undefined) {
    into.keep('MinIO compatibility', () => ({ minioCompatible: true }))
    keepMinioLimits(into, found.minio, found, names.to)
  } else if (found.cors?.state === 'unsupported') into.losses.push(lostOrigins)
  return into
}

/**
 * What the bucket still needs before versions arrive. A default retention would lock every copy from its arrival, and a
 * bucket that takes imports cannot suspend versioning.
 */
export function firstChange(wanted: BucketConfig, has: BucketConfig): BucketChange {
  const { versioning, objectLock, encryption } = wanted
  return {
    ...(versioning && versioning !== has.versioning && has.versioning !== 'Enabled' && { versioning }),
    ...(objectLock && has.objectLock === undefined && { versioning: 'Enabled', objectLock: {} }),
    ...(encryption && has.encryption === undefined && { encryption }),
  }
}
