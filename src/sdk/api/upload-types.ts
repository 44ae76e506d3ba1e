/** The public types of `store.uploads`: multipart uploads, which outlive their client. They need cluster version 3. */

import type { Checksum, ChecksumAlgorithm, ChecksumType, Digests } from '../../model/objects/attributes.ts'
import type { CallLimits } from './call-limits.ts'
import type {
  AttributeOptions,
  DigestOptions,
  ObjectHead,
  Page,
  PageEntry,
  PageOptions,
  VersionOptions,
} from './object-types.ts'
import type { Body, Conditions, PutOptions, WriteResult } from './put-types.ts'

export interface UploadName {
  readonly bucket: string
  readonly key: string
  /** URL-safe. Ids of one key sort by their creation. */
  readonly uploadId: string
}

export interface CreateUploadOptions
  extends CallLimits,
    AttributeOptions,
    Pick<PutOptions, 'contentType' | 'metadata'> {
  readonly checksum?: { readonly algorithm: ChecksumAlgorithm; readonly type: ChecksumType } | undefined
}

export interface UploadEntry
  extends UploadName,
    Pick<ObjectHead, 'owner' | 'encryption' | 'kms'>,
    Pick<PageEntry, 'storageClass'> {
  readonly createdMs: number
  readonly checksum?: CreateUploadOptions['checksum']
}

export interface PartEntry {
  /** 1 to 10,000. */
  readonly number: number
  readonly size: number
  readonly s3Etag: string
  readonly checksum?: Checksum | undefined
  readonly modifiedMs: number
}

export interface PutPartOptions
  extends DigestOptions,
    CallLimits,
    Pick<PutOptions, 'replicas' | 'write' | 'size' | 'onProgress'> {
  /** The key that the upload was created with. */
  readonly customerKey?: Uint8Array | undefined
}

export interface PartsOptions extends CallLimits {
  /** Only parts with a higher number. */
  readonly after?: number | undefined
  /** 1 to 1,000. Default 1,000. */
  readonly limit?: number | undefined
}

export interface PartsPage<Part = PartEntry> {
  readonly parts: readonly Part[]
  readonly hasMore: boolean
}

export interface CompleteOptions extends CallLimits, Conditions {
  /** As in `PutOptions`. */
  readonly sourceIp?: string | undefined
  /** As in `PutOptions`. */
  readonly signer?: { readonly accessKeyId: string; readonly user: string } | undefined
  /** Computes the object's digests from the chosen parts. If it throws, nothing changes. */
  readonly digests?: ((parts: readonly PartEntry[], upload: UploadEntry) => Digests | Promise<Digests>) | undefined
  /** The smallest size of every part but the last. */
  readonly partBytesMin?: number | undefined
  /** Not needed, but checked if it is given. */
  readonly customerKey?: Uint8Array | undefined
}

export interface Uploads {
  create(bucket: string, key: string, options?: CreateUploadOptions): Promise<UploadEntry>
  get(upload: UploadName, options?: CallLimits): Promise<UploadEntry>
  /** Stores a part, replacing an earlier one with the same number. */
  putPart(upload: UploadName, number: number, body: Body, options?: PutPartOptions): Promise<PartEntry>
  /**
   * The bytes of a part of an open upload. It needs the rights of a gateway, because no S3 action grants this.
   * Rejects with INCOMPATIBLE_VERSION if the meta node runs 0.4 or older.
   */
  readPart(
    upload: UploadName,
    part: Pick<PartEntry, 'number' | 's3Etag'>,
    options?: CallLimits & Pick<PutPartOptions, 'customerKey'>,
  ): Promise<AsyncIterable<Uint8Array>>
  parts(upload: UploadName, options?: PartsOptions): Promise<PartsPage & { readonly upload: UploadEntry }>
  /**
   * Makes the listed parts an object and drops the others. No bytes move. For a day, repeating the call with the same
   * parts returns the same result.
   */
  complete(
    upload: UploadName,
    parts: readonly Pick<PartEntry, 'number' | 's3Etag'>[],
    options?: CompleteOptions,
  ): Promise<WriteResult & Digests>
  abort(upload: UploadName, options?: CallLimits): Promise<void>
  list(
    bucket: string,
    options?: PageOptions & { readonly afterUploadId?: string | undefined },
  ): Promise<Page<UploadEntry>>
  /** The parts of a completed object, numbered from 1 without gaps. Empty for an object from a single put. */
  partsOf(
    bucket: string,
    key: string,
    options?: PartsOptions & VersionOptions,
  ): Promise<PartsPage<PartEntry & { readonly offset: number }>>
}
