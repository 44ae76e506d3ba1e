/** The rights that the calls on a bucket's settings need. Each setting has the actions that S3 uses for it. */

import { aclAliases, aclContext } from '../../core/auth/deny/acl-keys.ts'
import { impliedBySettings } from '../../core/auth/deny/setting-effects.ts'
import type { S3Action } from '../../model/access/actions.ts'
import { checkBucketName } from '../../model/names.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import { type BucketChange, type SettingName, settingNames } from '../../model/objects/bucket-config.ts'
import { parseBucketChange } from '../../model/objects/check-settings.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CallerScope } from './caller-scope.ts'
import { asGateway, type Need, onBucket, onListing, type Rights } from './rights.ts'

/** The actions that read, set and remove each setting. Most are removed with the action that sets them. */
const settingActions: Readonly<Record<SettingName, readonly [S3Action, S3Action, S3Action?]>> = {
  versioning: ['s3:GetBucketVersioning', 's3:PutBucketVersioning'],
  objectLock: ['s3:GetBucketObjectLockConfiguration', 's3:PutBucketObjectLockConfiguration'],
  encryption: ['s3:GetEncryptionConfiguration', 's3:PutEncryptionConfiguration'],
  kms: ['s3:GetEncryptionConfiguration', 's3:PutEncryptionConfiguration'],
  bucketKey: ['s3:GetEncryptionConfiguration', 's3:PutEncryptionConfiguration'],
  policy: ['s3:GetBucketPolicy', 's3:PutBucketPolicy', 's3:DeleteBucketPolicy'],
  acl: ['s3:GetBucketAcl', 's3:PutBucketAcl'],
  ownership: ['s3:GetBucketOwnershipControls', 's3:PutBucketOwnershipControls'],
  minioCompatible: ['s3:GetBucketOwnershipControls', 's3:PutBucketOwnershipControls'],
  publicAccessBlock: ['s3:GetBucketPublicAccessBlock', 's3:PutBucketPublicAccessBlock'],
  lifecycle: ['s3:GetLifecycleConfiguration', 's3:PutLifecycleConfiguration'],
  cors: ['s3:GetBucketCORS', 's3:PutBucketCORS'],
  tags: ['s3:GetBucketTagging', 's3:PutBucketTagging'],
  region: ['s3:GetBucketLocation', 's3:CreateBucket'],
  notifications: ['s3:GetBucketNotification', 's3:PutBucketNotification'],
  feed: ['s3:GetBucketNotification', 's3:PutBucketNotification'],
}

/** An existing bucket of that name has no say in it. */
export function createNeed(name: string): Need {
  checkBucketName(name)
  const { action, resource } = onBucket('s3:CreateBucket', name)
  return { action, resource }
}

/** Only a gateway may name an owner other than the caller. */
function ownerNeeds(owner: holdfast.v1.UserId.$Properties | null | undefined): Need[] {
  return owner ? [{ ...asGateway, unlessUser: { name: owner.name ?? '', number: owner.number ?? 0 } }] : []
}

/** What the same change tells a policy over S3. */
function factsOf({ acl, region, ownership }: BucketChange, owner: Owner | undefined): Pick<Need, 'context' | 'effect'> {
  const context = {
    ...(acl && aclContext(acl)),
    's3:LocationConstraint': region ?? undefined,
    's3:x-amz-object-ownership': ownership ?? undefined,
  }
  return { context, effect: acl ? { aliases: aclAliases(acl, [owner]) } : undefined }
}

function settingNeeds(
  name: string,
  change: BucketChange,
  owner: Owner | undefined,
  rights: Rights | undefined,
): Need[] {
  const facts = factsOf(change, owner)
  const own = settingNames.flatMap((setting): Need[] => {
    const [, put, remove = put] = settingActions[setting]
    if (change[setting] === undefined) return []
    return [{ ...onBucket(change[setting] === null ? remove : put, name), ...facts }]
  })
  const implied = rights === undefined ? [] : impliedBySettings(name, change, rights.shared.settingsInForce(name))
  return [...own, ...implied.map((request) => ({ ...request, bucket: name }))]
}

export function createConfiguredNeeds(
  { name, owner, config }: holdfast.v1.CreateConfiguredBucketRequest,
  _nowMs: number,
  rights?: Rights,
): Need[] {
  const creation = createNeed(name)
  const given = parseBucketChange(config)
  // Object lock enables versioning.
  const change: BucketChange = given.objectLock ? { versioning: 'Enabled', ...given } : given
  const isOwnerless = rights !== undefined && rights.ownerOfNewBucket(name) === undefined
  const [creator] = rights?.ownersIn(name) ?? []
  const settings = settingNeeds(name, change, creator, rights).map((need) => ({ ...need, isNewBucket: true }))
  return [
    { ...creation, ...factsOf(change, creator) },
    ...(owner && isOwnerless ? [asGateway] : ownerNeeds(owner)),
    ...settings,
  ]
}

/** An empty change only reads. */
export function configureNeeds(
  { name, change }: holdfast.v1.ConfigureBucketRequest,
  _nowMs: number,
  rights?: Rights,
): Need[] {
  checkBucketName(name)
  const needs = settingNeeds(name, parseBucketChange(change), rights?.shared.bucketRules(name).owner, rights)
  return needs.length > 0 ? needs : readNeeds({ name })
}

/** The right to list the bucket or to read any one setting. */
export function readNeeds({ name }: { readonly name: string }): Need[] {
  checkBucketName(name)
  let otherwise: Need | undefined
  for (const setting of settingNames) otherwise = { ...onBucket(settingActions[setting][0], name), otherwise }
  return [{ ...onListing(name, ''), otherwise }]
}

export function hideSettings(
  reply: holdfast.v1.BucketDetails.$Properties,
  { name }: { readonly name: string },
  { rights }: CallerScope,
): holdfast.v1.BucketDetails.$Properties {
  // `minioCompatible` decides what a key means, so every client of the bucket may know it.
  const hidden = settingNames.filter(
    (setting) => setting !== 'minioCompatible' && !rights.allows(onBucket(settingActions[setting][0], name)),
  )
  if (hidden.length === 0) return reply
  const config = JSON.parse(reply.config ?? '{}') as Record<string, unknown>
  for (const setting of hidden) config[setting] = undefined
  // `encryption` stands for all three, so that older clients get only names that they know.
  const named = hidden.filter((setting) => setting !== 'bucketKey' && setting !== 'kms')
  return { ...reply, config: JSON.stringify(config), hidden: named }
}
