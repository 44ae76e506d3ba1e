/**
 * The SDK's public API: options, results and the `Store` itself.
 *
 * Every call accepts an AbortSignal and a timeout. Every failure is a StoreError. Sizes are bytes, and times are
 * milliseconds since 1970 UTC, unless the name says otherwise.
 */

import type { Refill } from '../refill/types.ts'
import type { UsageCalls } from '../usage/types.ts'
import type { ApplyFile, ApplyOptions, ApplyResult } from '../apply/types.ts'
import type { ImportUsersOptions, ImportUsersResult, MinioArchive } from '../import-users/types.ts'
import type { Rewind } from '../rewind/types.ts'
import type { Undo } from '../undo/restore-types.ts'
import type { Access } from './access-types.ts'
import type { Admin } from './admin-types.ts'
import type {
  BucketChange,
  BucketDetails,
  ConfigureBucketOptions,
  CreateBucketOptions,
  ExpiryPreview,
  LifecycleRule,
} from './bucket-types.ts'
import type { CallLimits } from './call-limits.ts'
import type { ChangeFeed } from './replication/change-types.ts'
import type {
  AttributeOptions,
  DigestOptions,
  HeadOptions,
  ObjectHead,
  Owner,
  Page,
  PageEntry,
  PageOptions,
  Removed,
  RemoveOptions,
  RemoveTarget,
  UpdateOptions,
  VersionEntry,
  VersionPageOptions,
} from './object-types.ts'
import type { Body, Conditions, ObjectEntry, PutOptions, PutResult, WriteResult } from './put-types.ts'
import type { Replica } from './replication/replica-types.ts'
import type { BulkReads } from '../read/bulk-types.ts'
import type { Erasure, StripeDetails } from './erasure-types.ts'
import type { StoredObject } from './stored-types.ts'
import type { Uploads } from './upload-types.ts'
import type { Volumes } from './volume-types.ts'
import type { ByteRange } from '../../core/object/range.ts'
import type { StoreError } from '../../model/errors.ts'
import type { ParkReason, RepairClass, ReplicaState, WriteConcern } from '../../model/states.ts'

export type { ByteRange } from '../../core/object/range.ts'
export type { WriteConcern } from '../../model/states.ts'
export type * from './put-types.ts'
export type * from './stored-types.ts'
export type { CallLimits }

export interface GetOptions extends CallLimits {
  /** First and last byte wanted, inclusive. */
  readonly range?: ByteRange | undefined
  /** Set it if you will read the whole object. A small one may then be read while its version is being confirmed. */
  readonly prefetch?: boolean | undefined
}

/** The version that a copy reads. */
export interface CopySource {
  readonly bucket: string
  readonly key: string
  /** Default: the current version. */
  readonly versionId?: string | undefined
  /** The source must have this S3 ETag. */
  readonly ifMatch?: string | undefined
  /** The key of a source with `customer` encryption. */
  readonly customerKey?: Uint8Array | undefined
}

/** What is given replaces the source's value. The ACL, owner, retention and legal hold are never inherited. */
export interface CopyOptions
  extends CallLimits,
    Pick<PutOptions, 'sourceIp' | 'signer'>,
    Conditions,
    AttributeOptions,
    Pick<PutOptions, 'contentType' | 'metadata'> {}

/** Identifies content: two objects with the same tag have the same bytes. */
export interface ContentTag {
  readonly size: number
  /** 16 hex digits. */
  readonly etag: string
}

/** An entry of a list without a delimiter: an object. */
export interface FlatListEntry extends ObjectEntry {
  readonly isPrefix: false
}

/** An entry of a list: an object, or with a delimiter a common prefix of several. */
export type ListEntry = FlatListEntry | { readonly isPrefix: true; readonly bucket: string; readonly key: string }

export interface ListOptions extends CallLimits {
  readonly prefix?: string | undefined
  /** Only keys after this one. */
  readonly after?: string | undefined
  /** Groups keys that are equal up to the next delimiter into one prefix entry. Usually "/"; at most 8 bytes. */
  readonly delimiter?: string | undefined
  /** Fails with CHANGED if the listing cannot continue from the snapshot that it started with. */
  readonly consistent?: boolean | undefined
}

/** Options of a list without a delimiter: it has objects only. */
export interface FlatListOptions extends ListOptions {
  readonly delimiter?: undefined
}

export interface BucketEntry {
  readonly name: string
  readonly createdMs: number
  readonly objects: number
  readonly bytes: number
  /** True if the caller may not list the whole bucket. `objects` and `bytes` are then 0, whatever it holds. */
  readonly totalsHidden?: boolean | undefined
  /** Undefined if the bucket was created without a user's key. */
  readonly owner?: Owner | undefined
}

export interface ReplicaEntry {
  readonly node: string
  readonly disk: number
  readonly state: ReplicaState
}

export interface ChunkEntry {
  /** 16 hex digits. */
  readonly id: string
  readonly size: number
  /** Root checksum, 16 hex digits. */
  readonly root: string
  readonly replicas: readonly ReplicaEntry[]
  /** The id of the stripe that the chunk is a member of. Absent for a replicated chunk. */
  readonly stripe?: string
}

/** An object with its metadata and the locations of its chunks. */
export interface ObjectDetails extends Omit<ObjectEntry, 'chunks'> {
  readonly metadata: Readonly<Record<string, string>>
  readonly chunks: readonly ChunkEntry[]
}

export interface ChunkDetails extends ChunkEntry {
  /** Replication factor. */
  readonly copies: number
  /** Objects that refer to it. */
  readonly references: number
  readonly pinned: boolean
  /** Set with `stripe`. */
  readonly stripeDetails?: StripeDetails
}

/** A `StoredObject` as the store returns it. */
export interface StoredVersion extends StoredObject {
  readonly head: ObjectHead
  /** Another range of the same version, without a new lookup. Both ends are inclusive. */
  range(first: number, last?: number): StoredVersion
}

/** One operation of an atomic commit. */
export type CommitOperation =
  | {
      readonly put: { readonly bucket: string; readonly key: string; readonly body: Body } & Omit<
        PutOptions,
        keyof CallLimits
      > &
        AttributeOptions &
        DigestOptions
    }
  | { readonly delete: { readonly bucket: string; readonly key: string } & Pick<Conditions, 'ifMatch'> }
  | {
      readonly copy: {
        readonly fromBucket: string
        readonly fromKey: string
        readonly bucket: string
        readonly key: string
      } & Conditions
    }

export interface ChunkPutOptions extends CallLimits {
  readonly replicas?: number | undefined
  readonly write?: WriteConcern | undefined
}

export interface Chunks extends BulkReads {
  readonly refill: Refill
  /** Stores one chunk of 1 byte to 8 MiB, pinned until `rm`; resolves to its id. */
  put(bytes: Uint8Array, options?: ChunkPutOptions): Promise<string>
  /** Reads and verifies the chunk. Locations are cached for 10 s, so a chunk just removed may still be readable. */
  get(id: string, options?: GetOptions): Promise<Uint8Array>
  stat(id: string, options?: CallLimits): Promise<ChunkDetails>
  /** Asks the leader to explain the chunk's redundancy and repair state. */
  why(id: string, options?: CallLimits): Promise<ChunkExplained>
  /** Drops the pin. CONDITION_FAILED while objects refer to the chunk. */
  rm(id: string, options?: CallLimits): Promise<void>
}

export interface ChunkExplained extends Omit<ChunkDetails, 'replicas'> {
  readonly replicas: readonly (ReplicaEntry & {
    /** The replica is valid and available, so it counts towards redundancy. */
    readonly counts: boolean
    /** Why, in a few words. */
    readonly reason: string
  })[]
  /** `none`, `lost` (neither readable nor decodable), or the chunk's repair class. */
  readonly need: 'none' | 'lost' | RepairClass
  readonly state: 'idle' | 'waiting' | 'ready' | 'running' | 'parked'
  /** Why its repair is blocked (parked); null when it is not. */
  readonly parked: ParkReason | null
  /** Human-readable summary, one line. */
  readonly summary: string
  /** Approximate number of chunks ahead of it in the repair queue. */
  readonly ahead: number
  readonly readyInMs: number
  /** Failed repair attempts since the chunk became under-replicated. */
  readonly attempts: number
  readonly lastError: string | null
  /** Latest end of a hold on its repair, such as a pause; null when there is none. */
  readonly heldUntilMs: number | null
}

export interface Buckets {
  create(name: string, options?: CreateBucketOptions): Promise<BucketEntry>
  /** The bucket's owner and settings. */
  get(name: string, options?: CallLimits): Promise<BucketDetails>
  /** Replaces the given settings and keeps the others. */
  configure(name: string, change: BucketChange, options?: ConfigureBucketOptions): Promise<BucketDetails>
  /** Makes every check of `configure`, and changes nothing. Needs cluster version 4. */
  check(name: string, change: BucketChange, options?: CallLimits): Promise<void>
  /**
   * What these lifecycle rules would delete now. It changes nothing. Needs cluster version 4, and the rights to read and
   * set the rules and to list what they select.
   */
  previewLifecycle(name: string, rules: readonly LifecycleRule[], options?: CallLimits): Promise<ExpiryPreview>
  /** CONDITION_FAILED while it has objects. */
  delete(name: string, options?: CallLimits): Promise<void>
  list(options?: CallLimits): Promise<BucketEntry[]>
}

/** A connection to one cluster. */
export interface Store extends ChangeFeed {
  put(
    bucket: string,
    key: string,
    body: Body,
    options?: PutOptions & AttributeOptions & DigestOptions,
  ): Promise<WriteResult>
  get(bucket: string, key: string, options?: GetOptions & HeadOptions): Promise<StoredVersion>
  /** Reads one record, without the chunks. It needs no customer key, but checks one that is given. */
  head(bucket: string, key: string, options?: HeadOptions): Promise<ObjectHead>
  /** Changes the tags, ACL, retention or legal hold of a version. */
  update(bucket: string, key: string, options: UpdateOptions): Promise<ObjectHead>
  /** Deletes up to 1,000 keys or versions. Returns one outcome for each, in order. A missing one counts as deleted. */
  remove(bucket: string, targets: readonly RemoveTarget[], options?: RemoveOptions): Promise<(Removed | StoreError)[]>
  /** One page of the current objects, in byte order of their keys. */
  listPage(bucket: string, options?: PageOptions): Promise<Page<PageEntry>>
  /** One page of versions and delete markers: keys in byte order, and the newest version of each key first. */
  listVersions(bucket: string, options?: VersionPageOptions): Promise<Page<VersionEntry>>
  stat(bucket: string, key: string, options?: CallLimits): Promise<ObjectDetails>
  delete(bucket: string, key: string, options?: CallLimits & Pick<Conditions, 'ifMatch'>): Promise<void>
  /**
   * Lists objects in byte order of their keys, from a snapshot taken when the first entry is requested. The snapshot is
   * lost when another node leads, after one idle minute, or after ten minutes in total. The listing then continues from
   * the current state, or fails with CHANGED if `consistent` is set.
   */
  list(bucket: string, options?: FlatListOptions): AsyncGenerator<FlatListEntry, void, void>
  list(bucket: string, options: ListOptions): AsyncGenerator<ListEntry, void, void>
  /** Copies by reference. Data is moved only if the copy is encrypted differently from its source. */
  copy(
    from: CopySource,
    to: { readonly bucket: string; readonly key: string },
    options?: CopyOptions,
  ): Promise<WriteResult>
  /** Computes locally the size and etag that a put of `body` by this client would return. */
  contentTag(body: Body, options?: CallLimits): Promise<ContentTag>
  /**
   * Applies up to 128 operations atomically, on distinct keys and with at most 512 new chunks (2 GiB) in total. Returns
   * one result per operation, in order; undefined for a delete. A copy here moves no bytes, so a bucket with default
   * encryption refuses a source in plain text (reason `encryption-required`): use `copy`, or a put.
   */
  commit(operations: readonly CommitOperation[], options?: CallLimits): Promise<(PutResult | undefined)[]>
  /**
   * Makes buckets, quotas, users, groups, policies and roles match a file from `readApplyFile` or `parseApplyFile`.
   * Applies all changes or none. Needs cluster version 4.
   */
  apply(file: ApplyFile, options?: ApplyOptions): Promise<ApplyResult>
  /**
   * Adds the users, groups, service accounts and policies of an archive from `readMinioArchive` or `parseMinioArchive`.
   * It changes nothing that exists, so a repeat completes a call that failed. Needs cluster version 4.
   */
  importUsers(archive: MinioArchive, options?: ImportUsersOptions): Promise<ImportUsersResult>
  readonly buckets: Buckets
  /** Lists a versioned bucket as it was at a past time, and returns it to that time. */
  readonly rewind: Rewind
  /** Lists what was deleted or overwritten, and brings it back without a time. */
  readonly undo: Undo
  /** Multipart uploads. */
  readonly uploads: Uploads
  /** Pairs a bucket with one in another cluster, and imports that one's versions. */
  readonly replica: Replica
  /** Block volumes. */
  readonly volumes: Volumes
  /** Erasure coding of cold data, for each bucket. */
  readonly erasure: Erasure
  readonly chunks: Chunks
  readonly admin: Admin
  /** Users, access keys, policies and the security mode. */
  readonly access: Access
  /** Usage by bucket and by user, and request limits. */
  readonly usage: UsageCalls
  /** Closes open volumes, waits up to 2 s for slow replica writes, releases the writer lease and closes every connection. */
  close(): Promise<void>
}
