/** The public types for object attributes, versions and encryption. They need cluster version 3. */

import type { AclGrant, Digests, ObjectAttributes, Owner, Retention, Tags } from '../../model/objects/attributes.ts'
import type { KmsKey } from '../../model/objects/kms.ts'
import type { CallLimits } from './call-limits.ts'

export type * from '../../model/objects/attributes.ts'
export type { KmsKey }

/**
 * `cluster`: under the cluster's master key. `kms`: the same, with a declared name that S3 shows; it needs cluster version 7.
 * `customerKey`: under a 32-byte key of the caller, which the cluster never stores.
 */
export type Encryption = 'cluster' | { readonly kms: KmsKey } | { readonly customerKey: Uint8Array }

/** Options of a put or a copy. */
export interface AttributeOptions extends ObjectAttributes {
  /** Default: the bucket's setting. */
  readonly encryption?: Encryption | undefined
  /** For gateways: the number of the user whose usage includes the object. With an access key, it is the key's user. */
  readonly writer?: number | undefined
}

export interface DigestOptions {
  /** Computes the MD5 of the body, which S3 clients then see as the ETag. */
  readonly md5?: boolean | undefined
  /** Called after the last byte of the body and before the commit. If it throws, nothing is stored. */
  readonly digests?: (() => Digests | Promise<Digests>) | undefined
}

export interface VersionOptions extends CallLimits {
  /** Default: the current version. */
  readonly versionId?: string | undefined
}

/** What every result tells about a version, in addition to its native fields. */
export interface VersionFacts {
  /** The ETag that S3 shows, without quotes. */
  readonly s3Etag: string
  /** Undefined in a bucket that never had versioning. */
  readonly versionId?: string | undefined
  readonly encryption?: 'cluster' | 'customer' | undefined
  /** Present if S3 shows the encryption as `aws:kms`. */
  readonly kms?: KmsKey | undefined
}

/** An object's record, without its chunks. Sizes are those of the plain text. */
export interface ObjectHead extends ObjectAttributes, Digests {
  readonly bucket: string
  readonly key: string
  readonly size: number
  readonly etag: string
  readonly s3Etag: string
  readonly version: number
  readonly versionId?: string | undefined
  readonly modifiedMs: number
  readonly contentType: string
  readonly metadata: Readonly<Record<string, string>>
  readonly encryption?: 'cluster' | 'customer' | undefined
  /** Present if S3 shows the encryption as `aws:kms`. */
  readonly kms?: KmsKey | undefined
  /** The number of parts, if a multipart upload made the object. */
  readonly parts?: number | undefined
}

export interface HeadOptions extends VersionOptions {
  /** The key of an object with `customer` encryption. A wrong one is refused with the reason `wrong-key`. */
  readonly customerKey?: Uint8Array | undefined
}

/** Changes a version's attributes. Its version id and time stay, and its native `version` rises. */
export interface UpdateOptions extends VersionOptions {
  /** The native `version` that the object must have. CONDITION_FAILED otherwise. */
  readonly ifMatch?: number | undefined
  readonly tags?: Tags | undefined
  readonly acl?: readonly AclGrant[] | undefined
  /** `null` removes it. */
  readonly retention?: Retention | null | undefined
  readonly legalHold?: boolean | undefined
  readonly bypassGovernance?: boolean | undefined
}

export interface RemoveTarget {
  readonly key: string
  /** Removes this version or delete marker. Without it, a versioned bucket gets a delete marker. */
  readonly versionId?: string | undefined
  /** Conditions on the version. `ifMatch` takes an S3 ETag or `*`, and the time is compared in whole seconds. */
  readonly ifMatch?: string | undefined
  readonly ifSize?: number | undefined
  readonly ifModifiedMs?: number | undefined
}

export interface Removed {
  readonly key: string
  /** The version that was removed, or the delete marker that was added. */
  readonly versionId?: string | undefined
  /** True if a delete marker was added or removed. */
  readonly deleteMarker: boolean
}

export interface RemoveOptions extends CallLimits {
  /** As in `PutOptions`. */
  readonly sourceIp?: string | undefined
  /** As in `PutOptions`. */
  readonly signer?: { readonly accessKeyId: string; readonly user: string } | undefined
  readonly bypassGovernance?: boolean | undefined
  /** The owner of new delete markers, as in `ObjectAttributes`. */
  readonly owner?: Owner | undefined
}

export interface PageOptions extends CallLimits {
  readonly prefix?: string | undefined
  readonly delimiter?: string | undefined
  /** Only keys after this one. If it is a common prefix of this listing, all keys under it are skipped. */
  readonly after?: string | undefined
  /** Entries and common prefixes together, 1 to 1,000. Default 1,000. */
  readonly limit?: number | undefined
}

/** One page of a listing, from the current state. */
export interface Page<Entry> {
  readonly entries: readonly Entry[]
  readonly prefixes: readonly string[]
  /** Undefined on the last page. `id` is the version id or upload id of the last entry. */
  readonly next?: { readonly after: string; readonly id?: string | undefined } | undefined
}

export interface PageEntry
  extends Pick<ObjectHead, 'key' | 'size' | 'etag' | 's3Etag' | 'modifiedMs' | 'owner' | 'checksum'> {
  /** The stored header `x-amz-storage-class`. Absent for STANDARD. */
  readonly storageClass?: string | undefined
}

export interface VersionEntry extends PageEntry {
  readonly versionId: string
  readonly isLatest: boolean
  readonly isDeleteMarker: boolean
}

export interface VersionPageOptions extends PageOptions {
  /** Continues with the older versions of the key `after`. */
  readonly afterVersionId?: string | undefined
}
