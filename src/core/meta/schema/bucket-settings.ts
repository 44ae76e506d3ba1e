/**
 * The owner and the settings of a bucket (cluster version 3).
 *
 * | key | value |
 * | --- | --- |
 * | `B`, bucket name | the settings that `apply` and authorization read |
 * | `F`, position in `documentNames` u8, bucket name | a setting that only clients and controllers read, as JSON |
 * | `F`, 255, user name or `*` | the number of buckets whose owner, ACL or policy may let that user put |
 */

import { allocateBytes, utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, type Schema, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import {
  type AclGrant,
  aclGroups,
  aclPermissions,
  type Owner,
  retentionModes,
} from '../../../model/objects/attributes.ts'
import {
  documentNames,
  type DocumentName,
  objectOwnerships,
  settingNames,
} from '../../../model/objects/bucket-config.ts'
import { feedConfig } from '../feed/schema.ts'
import { hexId } from './records.ts'

export function optional<T>(item: Schema<T>): Schema<T | undefined> {
  return {
    write: (writer, value) => {
      bool.write(writer, value !== undefined)
      if (value !== undefined) item.write(writer, value)
    },
    read: (reader) => (bool.read(reader) ? item.read(reader) : undefined),
  }
}

const owner: Schema<Owner> = struct({ name: text, number: uint })
const group = oneOf(aclGroups)

const grantee: Schema<AclGrant['grantee']> = {
  write: (writer, value) => {
    bool.write(writer, typeof value === 'string')
    if (typeof value === 'string') group.write(writer, value)
    else owner.write(writer, value)
  },
  read: (reader) => (bool.read(reader) ? group.read(reader) : owner.read(reader)),
}

/** Apply does not parse a policy, so the leader adds what apply must know about it. */
const storedPolicy = struct({
  document: text,
  isPublic: bool,
  /** The names of the users whom it may allow to put, or `*`. */
  writers: list(text),
})
export type StoredPolicy = TypeOf<typeof storedPolicy>

const settingFields = {
  versioning: optional(oneOf(['Enabled', 'Suspended'] as const)),
  objectLock: optional(
    struct({
      defaultRetention: optional(struct({ mode: oneOf(retentionModes), days: optional(uint), years: optional(uint) })),
    }),
  ),
  encryption: optional(oneOf(['cluster'] as const)),
  policy: optional(storedPolicy),
  acl: optional(list(struct({ grantee, permission: oneOf(aclPermissions) }))),
  ownership: optional(oneOf(objectOwnerships)),
  publicAccessBlock: optional(
    struct({ blockPublicAcls: bool, ignorePublicAcls: bool, blockPublicPolicy: bool, restrictPublicBuckets: bool }),
  ),
}

/** `minioCompatible` needs cluster version 5. */
const laterFields = { feed: feedConfig, minioCompatible: bool }

/** Only `apply` sets these, from cluster version 6. So an upgrade changes no existing bucket. */
const impliedFields = {
  /** It has become `minioCompatible` since then, so it allows every origin unless it has CORS rules. */
  allowsAllOrigins: bool,
  /** It was created since then. */
  abortsIdleUploads: bool,
}

/** Since cluster version 7. */
const kms = struct({ keyId: optional(text) })

/** If absent, `noSettings` applies. */
export const bucketSettingsRecord = trailing(struct({ owner: optional(owner), ...settingFields }), {
  ...laterFields,
  ...impliedFields,
  kms,
})
export type BucketSettings = TypeOf<typeof bucketSettingsRecord>
export const noSettings: BucketSettings = {
  owner: undefined,
  versioning: undefined,
  objectLock: undefined,
  encryption: undefined,
  policy: undefined,
  acl: undefined,
  ownership: undefined,
  publicAccessBlock: undefined,
}

/** `index` is the Raft index at which it was set. Since cluster version 4, `inReplica`: the lifecycle rules also run in a replica. */
export const documentRecord = trailing(struct({ json: text, index: uint }), { inReplica: bool })
export type DocumentRecord = TypeOf<typeof documentRecord>
export const writerRecord = struct({ buckets: uint })

/** A setting that is neither set, a document nor removed stays as it is. */
const settingsChange = trailing(
  struct({
    set: struct(settingFields),
    documents: list(struct({ name: oneOf(documentNames), json: text })),
    removed: list(oneOf(settingNames)),
  }),
  // Since cluster version 6: turning on `minioCompatible` allows no further origin.
  { ...laterFields, keepsOrigins: bool, kms },
)
export type SettingsChange = TypeOf<typeof settingsChange>

export const bucketCommands = {
  /** Like `createBucket`, with an owner and settings. */
  createOwnedBucket: {
    tag: 120,
    body: struct({ nowMs: uint, name: text, commitId: hexId, owner: optional(owner), change: settingsChange }),
  },
  configureBucket: { tag: 121, body: struct({ nowMs: uint, name: text, change: settingsChange }) },
}

/** Every put builds one of these keys. */
function keyOf(prefix: readonly number[], name: string): Uint8Array {
  const bytes = utf8(name)
  const key = allocateBytes(prefix.length + bytes.length)
  for (let i = 0; i < prefix.length; i++) key[i] = prefix[i] as number
  key.set(bytes, prefix.length)
  return key
}

const [settingsPrefix, otherPrefix] = [0x42, 0x46]

export const bucketKeys = {
  settings: (bucket: string): Uint8Array => keyOf([settingsPrefix], bucket),
  document: (name: DocumentName, bucket: string): Uint8Array =>
    keyOf([otherPrefix, documentNames.indexOf(name)], bucket),
  writer: (user: string): Uint8Array => keyOf([otherPrefix, 0xff], user),
} as const
