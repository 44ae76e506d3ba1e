/** What an object has besides its bytes and user metadata. All of it needs cluster version 3. */

/** The cluster version that adds versions, multipart uploads, object attributes and bucket configurations. */
export const s3Version = 3

export const checksumAlgorithms = ['CRC32', 'CRC32C', 'CRC64NVME', 'SHA1', 'SHA256'] as const
export type ChecksumAlgorithm = (typeof checksumAlgorithms)[number]
export type ChecksumType = 'FULL_OBJECT' | 'COMPOSITE'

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
