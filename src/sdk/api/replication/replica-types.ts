/** The types of `store.replica`: the calls with which a replicator writes another cluster's versions into a bucket. */

import type { Digests, ObjectAttributes } from '../../../model/objects/attributes.ts'
import type {
  DeliveryReport,
  Imported,
  Pairing,
  PairingTerms,
  ReplicaVersion,
} from '../../../model/replication/pairing.ts'
import type { CallLimits } from '../call-limits.ts'
import type { ObjectHead } from '../object-types.ts'
import type { Body } from '../put-types.ts'
import type { StoredObject } from '../stored-types.ts'

export type * from '../../../model/replication/pairing.ts'

export interface VersionName {
  readonly key: string
  /** `null` for the null version. */
  readonly versionId: string
}

export interface ImportOptions extends CallLimits {
  /**
   * What to do if the bucket has another null version, or other content under the version id. `older` (default) replaces a
   * null version with a lower sequence. `never` replaces nothing, and gives CONFLICT. `always` replaces either.
   */
  readonly replace?: 'older' | 'never' | 'always' | undefined
  /** The source never had versioning. A bucket with versioning then keeps the null version that is replaced or removed. */
  readonly isUnversioned?: boolean | undefined
  /** For a foreign version: the id of the next older one at the source. A new version is placed above that one. */
  readonly follows?: string | undefined
  /**
   * Lifecycle rules count the version's age from its `modifiedMs` instead of its arrival. It counts as noncurrent since the
   * `modifiedMs` of the next version, if that keeps its age too. It needs cluster version 4.
   */
  readonly keepsAge?: boolean | undefined
}

/** With `stamps`, the removal lifts a legal hold or a GOVERNANCE retention that the source had seen. */
export type RemovedVersion = VersionName & Pick<ReplicaVersion, 'sequence' | 'stamps' | 'expired' | 'isForeign'>

export interface ImportPutOptions extends ImportOptions {
  /** Cuts a body in plain text into chunks of these sizes, so that it keeps its native etag. The last size repeats. */
  readonly chunkSizes?: readonly number[] | undefined
}

export interface ImportPartsOptions extends ImportOptions {
  /** Called when all parts are stored. If it rejects, nothing is imported. */
  readonly beforeCommit?: (() => Promise<void>) | undefined
}

/** A version with content. Owners and ACLs name the users of one cluster, so they are not copied. */
export interface ImportedObject
  extends Pick<ObjectHead, 'contentType' | 'metadata'>,
    Pick<ObjectAttributes, 'headers' | 'tags' | 'retention' | 'legalHold'>,
    Pick<Digests, 'checksum'> {
  readonly version: ReplicaVersion
  /**
   * The bodies are blocks that are encrypted already. Sizes remain those of the plain text, and each chunk size must hold
   * whole blocks. `data` is the data key for `cluster`, and the wrapped data key for `customer`.
   */
  readonly cipherText?: { readonly kind: 'cluster' | 'customer'; readonly data: Uint8Array } | undefined
}

export interface ImportedPart extends Digests {
  /** Default: its position, from 1. */
  readonly number?: number | undefined
  readonly size: number
  readonly body: Body
}

export interface SourcePart extends Digests, Pick<StoredObject, 'stream'> {
  readonly size: number
}

/** An opened version with content. Its reads give CHANGED once the version's data is gone. */
export interface SourceObject {
  readonly attributes: ImportedObject
  /** The plain text. Throws INVALID_ARGUMENT with the reason `key-required` for an object under a customer key. */
  content(): StoredObject
  /** For `ImportPutOptions`. */
  chunkSizes(): Promise<readonly number[]>
  /** In order. None unless a multipart upload made the object. */
  parts(): AsyncGenerator<SourcePart, void, void>
}

export interface SourceVersion extends Pick<ImportOptions, 'isUnversioned'> {
  readonly version: ReplicaVersion
  /** Undefined for a delete marker. */
  readonly object?: SourceObject | undefined
}

/** Writes to a paired bucket. Once a newer session is open or the role changed, every call gives FENCED. */
export interface ImportSession {
  readonly pairing: Pairing
  /** As in `SessionOptions`. */
  readonly stranded?: boolean | undefined
  put(object: ImportedObject, body: Body, options?: ImportPutOptions): Promise<Imported>
  /** For an object that a multipart upload made. It keeps the parts' boundaries, and reads several parts at once. */
  putParts(
    object: ImportedObject,
    parts: Iterable<ImportedPart> | AsyncIterable<ImportedPart>,
    options?: ImportPartsOptions,
  ): Promise<Imported>
  putMarker(version: ReplicaVersion, options?: ImportOptions): Promise<Imported>
  /** Merges the tags and lock into the version with the same sequence or foreign id. Without `stamps`, the higher `updated` wins. */
  update(object: ImportedObject, options?: ImportOptions): Promise<Imported>
  /** Removes a version permanently, unless its sequence is above `sequence` and its id is not foreign. */
  remove(version: RemovedVersion, options?: Omit<ImportOptions, 'replace'>): Promise<Imported>
  /** Raises the pairing's `completeToMs`. */
  reportComplete(completeToMs: number, options?: CallLimits): Promise<void>
}

export interface SessionOptions extends CallLimits {
  readonly id: string
  /** The generation of the job's lease. FENCED if the bucket has seen a higher one. */
  readonly generation: number
  /**
   * Imports the writes that a former primary never sent. Each gets a version id, and leaves the key's current state as it
   * is. The feed shows them as local changes, so that they reach the former primary in their new form.
   */
  readonly stranded?: boolean | undefined
}

export interface ReplicaListOptions extends CallLimits {
  readonly prefix?: string | undefined
  /** Only keys after this one. */
  readonly after?: string | undefined
  /** Continues with the versions of the key `after` that are below this sequence. */
  readonly afterSequence?: number | undefined
}

export interface Replica {
  /** Undefined if the bucket is not paired. */
  pairing(bucket: string, options?: CallLimits): Promise<Pairing | undefined>
  /** Also switches the bucket's feed on. ALREADY_EXISTS if the bucket has a pairing with another id. */
  pair(bucket: string, terms: PairingTerms, options?: CallLimits): Promise<Pairing>
  /** Makes the bucket an ordinary one. With `id`, it leaves another pairing alone. */
  unpair(bucket: string, options?: CallLimits & { readonly id?: string | undefined }): Promise<void>
  /** Makes a replica the primary, and counts a failover. It changes nothing in a primary. */
  promote(bucket: string, options: CallLimits & { readonly id: string; readonly forced: boolean }): Promise<Pairing>
  /**
   * Sets the role without a promotion, and raises `failovers` to the given number. CONDITION_FAILED if the bucket's
   * `failovers` is higher, so that a late call cannot undo a promotion. FENCED if it has seen a higher generation.
   */
  setRole(
    bucket: string,
    options: CallLimits & Pick<Pairing, 'id' | 'role' | 'failovers'> & { readonly generation: number },
  ): Promise<Pairing>
  /** Needs cluster version 4. FENCED if the bucket has seen a higher generation. */
  reportDelivered(bucket: string, options: DeliveryReport & Omit<SessionOptions, 'stranded'>): Promise<void>
  /** Fences all earlier sessions. A one-way primary refuses with the reason `promoted`, unless `stranded` is set. */
  open(bucket: string, options: SessionOptions): Promise<ImportSession>
  /** Like `read`, for the key's current object. Undefined if it has none. */
  current(bucket: string, key: string, options?: CallLimits): Promise<SourceObject | undefined>
  /** Undefined if the bucket has no such version or marker. */
  version(bucket: string, name: VersionName, options?: CallLimits): Promise<ReplicaVersion | undefined>
  /**
   * Opens a version for a copy; undefined if there is none. Its sequence, attributes and bytes belong together, even if a
   * null version is replaced meanwhile. PERMISSION_DENIED if it has tags or a lock that the caller may not read.
   */
  read(bucket: string, name: VersionName, options?: CallLimits): Promise<SourceVersion | undefined>
  /** All versions and markers: keys in byte order, and the highest sequence of each key first. */
  versions(bucket: string, options?: ReplicaListOptions): AsyncGenerator<ReplicaVersion, void, void>
}
