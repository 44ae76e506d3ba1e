/** What an object has besides its bytes and user metadata. All of it needs cluster version 3. */

import type { KmsKey } from './kms.ts'

/** The cluster version that adds versions, multipart uploads, object attributes and bucket configurations. */
export const s3Version = 3

/** The cluster version from which checksums of the extended algorithms are stored. Below it, a write drops them. */
export const extendedChecksumsVersion = 5
/** The cluster version that has the condition `ifLatest`. */
export const rewindVersion = 5
const extendedAlgorithms = ['SHA512', 'MD5', 'XXHASH64', 'XXHASH3', 'XXHASH128'] as const

/** True for the algorithms that Holdfast 0.4 cannot decode. */
export function isExtendedAlgorithm(name: string): boolean {
  return extendedAlgorithms.some((one) => one === name)
}

/** Stored by position. */
export const checksumAlgorithms = ['CRC32', 'CRC32C', 'CRC64NVME', 'SHA1', 'SHA256', ...extendedAlgorithms] as const
export type ChecksumAlgorithm = (typeof checksumAlgorithms)[number]
export const checksumTypes = ['FULL_OBJECT', 'COMPOSITE'] as const
export type ChecksumType = (typeof checksumTypes)[number]

/** An S3 checksum. The store keeps it as given; it verifies bytes with its own block checksums. */
export interface Checksum {
  readonly algorithm: ChecksumAlgorithm
  readonly type: ChecksumType
  /** Base64. A composite one ends with `-` and the number of parts. */
  readonly value: string
}

/** A user. The number is never reused, so a re-created user does not match. */
export interface Owner {
  readonly name: string
  readonly number: number
}

export const aclPermissions = ['READ', 'WRITE', 'READ_ACP', 'WRITE_ACP', 'FULL_CONTROL'] as const
export type AclPermission = (typeof aclPermissions)[number]
export const aclGroups = ['AllUsers', 'AuthenticatedUsers', 'LogDelivery'] as const
export type AclGroup = (typeof aclGroups)[number]

export interface AclGrant {
  readonly grantee: Owner | AclGroup
  readonly permission: AclPermission
}

export type Tags = Readonly<Record<string, string>>

export const retentionModes = ['GOVERNANCE', 'COMPLIANCE'] as const
export type RetentionMode = (typeof retentionModes)[number]

/** The version cannot be deleted before `untilMs`. Only GOVERNANCE can be bypassed or shortened. */
export interface Retention {
  readonly mode: RetentionMode
  readonly untilMs: number
}

/** The attributes that a writer chooses. */
export interface ObjectAttributes {
  /** HTTP headers to return with the object, with names in lower case, such as `cache-control`. */
  readonly headers?: Readonly<Record<string, string>> | undefined
  readonly tags?: Tags | undefined
  /** Default: the caller. Only a gateway, or any caller in mode `off`, may name another. Without one, the bucket's. */
  readonly owner?: Owner | undefined
  /** Undefined: the owner has full control. */
  readonly acl?: readonly AclGrant[] | undefined
  /** Default: the bucket's default retention. */
  readonly retention?: Retention | undefined
  readonly legalHold?: boolean | undefined
}

/** What is known only after the last byte of a body. */
export interface Digests {
  /** Without quotes. */
  readonly s3Etag?: string | undefined
  readonly checksum?: Checksum | undefined
}

/** The version id of an object that was written while versioning was not enabled. */
export const nullVersionId = 'null'

/** The limits of attributes. Those of tags and grants are the same as in S3. */
export const attributeLimits = {
  headersMax: 16,
  /** Names and values together. */
  headerBytesMax: 8192,
  tagsMax: 10,
  tagNameCharactersMax: 128,
  tagValueCharactersMax: 256,
  grantsMax: 100,
  ownerNameBytesMax: 128,
  checksumCharactersMax: 96,
  encryptionDataBytesMax: 256,
  /** The longest id still fits into a job's note. */
  versionIdCharactersMax: 120,
  /** Keys or versions in one call that removes them. */
  removeTargetsMax: 1000,
} as const

export const encryptionKinds = ['cluster', 'customer'] as const
export type EncryptionKind = (typeof encryptionKinds)[number]

/**
 * The S3 ETag of an object that was stored without one, from its native etag in hex and its plain size. The suffix stops
 * S3 clients from checking it as an MD5. Clients keep ETags, so this must never change.
 */
export function nativeS3Etag(etag: string, size: number): string {
  return `${etag}${size.toString(16).padStart(16, '0')}-1`
}

/** True for the form of the ids that the store makes: a sequence as 16 hex digits. */
export function isOwnVersionId(text: string): boolean {
  return /^00[01][0-9a-f]{13}$/.test(text)
}

/** From this cluster version on, a version can keep the id that another store gave it. */
export const foreignIdVersion = 4

/**
 * True for `null`, for the store's own ids, and for those of other stores that an import can keep. Those are long, so a
 * word that is sent by mistake stays an invalid argument.
 */
export function isVersionId(text: string): boolean {
  return (
    text === nullVersionId || (text.length <= attributeLimits.versionIdCharactersMax && /^[\w.+/=:~-]{16,}$/.test(text))
  )
}

/** How the chunks of an object are encrypted. */
export interface StoredEncryption {
  readonly kind: EncryptionKind
  readonly plainSize: number
  /** What a reader needs to get the object's key. The store does not interpret it. */
  readonly data: Uint8Array
  /** Only with `cluster`. Needs `kmsVersion`. */
  readonly kms?: KmsKey | undefined
}

/** All attributes that the store keeps with a version. */
export interface StoredAttributes extends ObjectAttributes, Digests {
  readonly encryption?: StoredEncryption | undefined
  /** The number of parts, if a multipart upload made the object. */
  readonly parts?: number | undefined
  /** The number of the user whose usage includes the version. */
  readonly writer?: number | undefined
}
