/** Converts the attributes in replies to the SDK's public types. Every result is a fresh copy. */

import {
  aclGroups,
  aclPermissions,
  checksumAlgorithms,
  type EncryptionKind,
  encryptionKinds,
  nativeS3Etag,
  retentionModes,
} from '../../model/objects/attributes.ts'
import { storageClassOf } from '../../model/objects/storage-class.ts'
import { kmsFromWire } from '../../wire/attributes.ts'
import { nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AclGrant, Checksum, ObjectHead, Owner, PageEntry, VersionFacts } from '../api/object-types.ts'

type Maybe<T> = T | null | undefined
type Entry = holdfast.v1.ObjectEntry

export function ownerOf(owner: Maybe<holdfast.v1.ObjectOwner>): Owner | undefined {
  return owner ? { name: owner.name, number: owner.number } : undefined
}

export function checksumOf(message: Maybe<holdfast.v1.ObjectAttributes | holdfast.v1.PartEntry>): Checksum | undefined {
  const checksum = message?.extendedChecksum ?? message?.checksum
  if (!checksum) return undefined
  return {
    algorithm: nameOf(checksum.algorithm, checksumAlgorithms, 'algorithm'),
    type: nameOf(checksum.type, ['FULL_OBJECT', 'COMPOSITE'] as const, 'type'),
    value: checksum.value,
  }
}

function grantOf({ user, group, permission }: holdfast.v1.ObjectGrant): AclGrant {
  return {
    grantee: ownerOf(user) ?? nameOf(group, aclGroups, 'group'),
    permission: nameOf(permission, aclPermissions, 'permission'),
  }
}

export function encryptionKindOf(encryption: Maybe<holdfast.v1.ObjectEncryption>): EncryptionKind | undefined {
  return encryption ? nameOf(encryption.kind, encryptionKinds, 'kind') : undefined
}

/** To spread into a result, which has no `kms` if the message has none. */
export function withKms(
  message: Maybe<Pick<holdfast.v1.ObjectEncryption, 'kms'>>,
): Pick<ObjectHead, 'kms'> | undefined {
  return message?.kms ? { kms: kmsFromWire(message.kms) } : undefined
}

function s3EtagOf({ attributes, etag, size }: Entry): string {
  return attributes?.s3Etag || nativeS3Etag(etag, size)
}

/** Facts that do not apply are left out. */
export function factsOf(entry: Entry): VersionFacts {
  const facts: { -readonly [Name in keyof VersionFacts]: VersionFacts[Name] } = { s3Etag: s3EtagOf(entry) }
  if (entry.versionId) facts.versionId = entry.versionId
  const encryption = encryptionKindOf(entry.attributes?.encryption)
  if (encryption !== undefined) facts.encryption = encryption
  return Object.assign(facts, withKms(entry.attributes?.encryption))
}

export function pageEntryOf(entry: Entry): PageEntry {
  const listed = {
    key: entry.key,
    size: safeCounter(entry.size, 'size'),
    etag: entry.etag,
    s3Etag: s3EtagOf(entry),
    modifiedMs: safeCounter(entry.modifiedMs, 'modified_ms'),
    owner: ownerOf(entry.attributes?.owner),
    checksum: checksumOf(entry.attributes),
  }
  const storageClass = storageClassOf(entry.attributes?.headers?.entries)
  return storageClass === undefined ? listed : { ...listed, storageClass }
}

export function headOf(entry: Entry, bucket: string): ObjectHead {
  const { headers, tags, owner, acl, retention, legalHold, encryption, parts } = entry.attributes ?? {}
  return {
    bucket,
    key: entry.key,
    size: safeCounter(entry.size, 'size'),
    etag: entry.etag,
    s3Etag: s3EtagOf(entry),
    version: safeCounter(entry.version, 'version'),
    versionId: entry.versionId || undefined,
    modifiedMs: safeCounter(entry.modifiedMs, 'modified_ms'),
    contentType: entry.contentType,
    metadata: { ...entry.metadata },
    headers: headers ? { ...headers.entries } : undefined,
    tags: tags ? { ...tags.entries } : undefined,
    owner: ownerOf(owner),
    acl: acl?.grants.map(grantOf),
    retention: retention
      ? { mode: nameOf(retention.mode, retentionModes, 'mode'), untilMs: retention.untilMs }
      : undefined,
    legalHold: legalHold ? legalHold === 'ON' : undefined,
    checksum: checksumOf(entry.attributes),
    encryption: encryptionKindOf(encryption),
    parts: parts || undefined,
    ...withKms(encryption),
  }
}
