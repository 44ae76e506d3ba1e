/** The rights that the calls on a bucket's settings need. Each setting has the actions that S3 uses for it. */

import type { S3Action } from '../../model/access/actions.ts'
import { checkBucketName } from '../../model/names.ts'
import { type SettingName, settingNames } from '../../model/objects/bucket-config.ts'
import { parseBucketChange } from '../../model/objects/check-settings.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CallerScope } from './caller-scope.ts'
import { asGateway, type Need, onBucket, onListing } from './rights.ts'
import { aclContext } from './write-context.ts'

/** The actions that read, set and remove each setting. Most are removed with the action that sets them. */
const settingActions: Readonly<Record<SettingName, readonly [S3Action, S3Action, S3Action?]>> = {
  versioning: ['s3:GetBucketVersioning', 's3:PutBucketVersioning'],
  objectLock: ['s3:GetBucketObjectLockConfiguration', 's3:PutBucketObjectLockConfiguration'],
  encryption: ['s3:GetEncryptionConfiguration', 's3:PutEncryptionConfiguration'],
  policy: ['s3:GetBucketPolicy', 's3:PutBucketPolicy', 's3:DeleteBucketPolicy'],
  acl: ['s3:GetBucketAcl', 's3:PutBucketAcl'],
  ownership: ['s3:GetBucketOwnershipControls', 's3:PutBucketOwnershipControls'],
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

function settingNeeds(name: string, json: string): Need[] {
  checkBucketName(name)
  const change = parseBucketChange(json)
  const context = change.acl ? aclContext(change.acl) : {}
  return settingNames.flatMap((setting) => {
    const [, put, remove = put] = settingActions[setting]
    if (change[setting] === undefined) return []
    return [{ ...onBucket(change[setting] === null ? remove : put, name), context }]
  })
}

export function createConfiguredNeeds({ name, owner, config }: holdfast.v1.CreateConfiguredBucketRequest): Need[] {
  const settings = settingNeeds(name, config).map((need) => ({ ...need, isNewBucket: true }))
  return [createNeed(name), ...ownerNeeds(owner), ...settings]
}

/** An empty change only reads. */
export function configureNeeds({ name, change }: holdfast.v1.ConfigureBucketRequest): Need[] {
  const needs = settingNeeds(name, change)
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
  const hidden = settingNames.filter((setting) => !rights.allows(onBucket(settingActions[setting][0], name)))
  if (hidden.length === 0) return reply
  const config = JSON.parse(reply.config ?? '{}') as Record<string, unknown>
  for (const setting of hidden) config[setting] = undefined
  return { ...reply, config: JSON.stringify(config), hidden }
}
