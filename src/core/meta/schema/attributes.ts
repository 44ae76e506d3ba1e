/** The stored form of object attributes, and of the parts of replies that show them (cluster version 3). */

import { bool, bytes, list, oneOf, type Schema, sparse, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import {
  type AclGrant,
  aclGroups,
  aclPermissions,
  checksumAlgorithms,
  checksumTypes,
  encryptionKinds,
  type Owner,
  retentionModes,
  type StoredAttributes,
  type StoredEncryption,
} from '../../../model/objects/attributes.ts'
import type { KmsKey } from '../../../model/objects/kms.ts'
import { importOutcomes } from '../../../model/replication/pairing.ts'
import { type FieldStamps, makeStamps } from '../../../model/replication/stamps.ts'

export type { StoredAttributes } from '../../../model/objects/attributes.ts'

const pairs = list(struct({ name: text, value: text }))

/** Sorted by name, so that equal maps have equal bytes. */
export const textMap: Schema<Readonly<Record<string, string>>> = {
  write: (writer, map) => {
    const named = Object.entries(map).map(([name, value]) => ({ name, value }))
    pairs.write(
      writer,
      named.sort((a, b) => (a.name < b.name ? -1 : 1)),
    )
  },
  read: (reader) => Object.fromEntries(pairs.read(reader).map(({ name, value }) => [name, value])),
}

export const owner: Schema<Owner> = struct({ name: text, number: uint })
const group = oneOf(aclGroups)

const grantee: Schema<AclGrant['grantee']> = {
  write: (writer, value) => {
    bool.write(writer, typeof value === 'string')
    if (typeof value === 'string') group.write(writer, value)
    else owner.write(writer, value)
  },
  read: (reader) => (bool.read(reader) ? group.read(reader) : owner.read(reader)),
}

export const acl: Schema<readonly AclGrant[]> = list(struct({ grantee, permission: oneOf(aclPermissions) }))
export const retention = struct({ mode: oneOf(retentionModes), untilMs: uint })
export const checksum = struct({ algorithm: oneOf(checksumAlgorithms), type: oneOf(checksumTypes), value: text })

const kmsFields = struct({ keyId: text, bucketKey: bool })
const kms: Schema<KmsKey> = {
  write: (writer, { keyId, bucketKey = false }) => kmsFields.write(writer, { keyId, bucketKey }),
  read: (reader) => {
    const { keyId, bucketKey } = kmsFields.read(reader)
    return bucketKey ? { keyId, bucketKey } : { keyId }
  },
}

/** Since cluster version 7, the stored kind `kms` stands for `cluster`, and announces the key's id. */
const encryptionFields = struct({ kind: oneOf([...encryptionKinds, 'kms']), plainSize: uint, data: bytes })
const encryption: Schema<StoredEncryption> = {
  write: (writer, value) => {
    if (value.kms === undefined) return encryptionFields.write(writer, value)
    encryptionFields.write(writer, { ...value, kind: 'kms' })
    kms.write(writer, value.kms)
  },
  read: (reader) => {
    const value = encryptionFields.read(reader)
    return value.kind === 'kms' ? { ...value, kind: 'cluster', kms: kms.read(reader) } : (value as StoredEncryption)
  },
}

export const storedAttributes: Schema<StoredAttributes> = sparse({
  s3Etag: text,
  checksum,
  headers: textMap,
  tags: textMap,
  owner,
  acl,
  retention,
  legalHold: bool,
  encryption,
  parts: uint,
  /** Since cluster version 4. */
  writer: uint,
})

export const replaceModes = ['older', 'never', 'always'] as const
/** The changes of existing versions that an import needs further rights for. Stored by position. */
export const importRights = ['destroy', 'tags', 'retention', 'legalHold', 'bypass'] as const
export type ImportRight = (typeof importRights)[number]

const firstStamps = struct({
  updated: uint,
  tags: uint,
  hold0: uint,
  hold1: uint,
  retention0: uint,
  retention1: uint,
})

/** Announces stamps with `released`, from cluster version 5. No real stamp exceeds an `updated` above 0. */
const releasedFollows = { ...makeStamps(() => 0), updated: 1, tags: 2 }

export const fieldStamps: Schema<FieldStamps> = {
  write: (writer, value) => {
    if (value.released !== undefined) {
      firstStamps.write(writer, releasedFollows)
      uint.write(writer, value.released)
    }
    firstStamps.write(writer, value)
  },
  read: (reader) => {
    const first = firstStamps.read(reader)
    if (first.updated !== releasedFollows.updated || first.tags !== releasedFollows.tags) return first
    return { released: uint.read(reader), ...firstStamps.read(reader) }
  },
}

const firstImport = struct({
  epoch: uint,
  versionId: text,
  sequence: uint,
  updated: uint,
  modifiedMs: uint,
  replace: oneOf(replaceModes),
  /** The sequence of an entry of the key's history near the version's place, or 0. */
  near: uint,
  /** The rights that the caller lacks. */
  withheld: list(oneOf(importRights)),
})

/** Since cluster version 4. The fields are those of the message VersionImport. */
const importOrigin = sparse({
  stamps: fieldStamps,
  expired: uint,
  isUnversioned: bool,
  isForeign: bool,
  follows: text,
  keepsAge: bool,
})
export type ImportOrigin = TypeOf<typeof importOrigin>
export type VersionImport = TypeOf<typeof firstImport> & { readonly origin?: ImportOrigin | undefined }

/** Announces an origin. No earlier import has an empty version id. */
const originFollows = { versionId: '' }

/** Makes a write the import of a version of the paired bucket (../replica/). It is not the last part of its commands. */
export const versionImport: Schema<VersionImport> = {
  write: (writer, value) => {
    if (value.origin === undefined) return firstImport.write(writer, value)
    firstImport.write(writer, { ...value, ...originFollows })
    text.write(writer, value.versionId)
    importOrigin.write(writer, value.origin)
  },
  read: (reader) => {
    const first = firstImport.read(reader)
    if (first.versionId !== originFollows.versionId) return first
    return { ...first, versionId: text.read(reader), origin: importOrigin.read(reader) }
  },
}

/** `latestSequence` is 0 if the key had no version or marker. */
const importResult = struct({ outcome: oneOf(importOutcomes), latestSequence: uint, latestVersionId: text })
export type ImportResult = TypeOf<typeof importResult>

/** What the reply to a write says about a version, beside its native fields. */
export const versionFacts = sparse({
  versionId: text,
  sourceVersionId: text,
  s3Etag: text,
  checksum,
  encryption: oneOf(encryptionKinds),
  imported: importResult,
  /** Since cluster version 7. */
  kms,
})
export type VersionFacts = TypeOf<typeof versionFacts>

/** The outcome of removing one key or version. `code` and `reason` are set if that was refused. */
export const removal = sparse({ versionId: text, isMarker: bool, code: text, reason: text })
export type Removal = TypeOf<typeof removal>
