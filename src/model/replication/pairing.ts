/** The pairing of two buckets in different clusters (docs/RULES.md, rule 23). It needs cluster version 3. */

import type { Side } from './sequence.ts'
import type { FieldStamps } from './stamps.ts'
import type { KmsKey } from '../objects/kms.ts'

/** From this cluster version on, fields merge separately, and a bucket's settings also apply to its copies. */
export const mergeVersion = 4

/** Clients write to a `primary`. Under the pairing's prefix, a `replica` accepts only imports. Stored by position. */
export const bucketRoles = ['primary', 'replica'] as const
export type BucketRole = (typeof bucketRoles)[number]

export interface PairingTerms {
  /** 32 hex digits, the same on both sides. */
  readonly id: string
  /** 0 in the cluster that has the replication rule. */
  readonly side: Side
  readonly role: BucketRole
  readonly prefix: string
  /** Both sides are primaries. */
  readonly twoWay: boolean
  /** Names the other bucket in messages. */
  readonly peer: string
}

const migrationWords = 'migration from '

/** The `peer` of a bucket that a migration fills. Messages about such a bucket give other advice. */
export function migrationPeer(source: string): string {
  return migrationWords + source
}

export function isMigrationPeer(peer: string): boolean {
  return peer.startsWith(migrationWords)
}

/** The `peer` of a bucket that `holdfast archive get` fills. */
export const archivePeer = 'a point of the archive'

export interface Promotion {
  readonly atMs: number
  /** The pairing's `completeToMs` at the promotion. */
  readonly completeToMs: number
  /** The position of this bucket's feed at the promotion. */
  readonly cursor: string
  /** True if the former primary was not drained first. */
  readonly forced: boolean
}

export interface Pairing extends PairingTerms {
  /** The number of failovers that this side knows of. */
  readonly failovers: number
  /** This bucket has every change that the peer committed before this time of the peer. 0 until the first copy ends. */
  readonly completeToMs: number
  /** The latest promotion. A demotion removes it. */
  readonly promotion?: Promotion | undefined
  /** The highest sequence that the bucket's own lifecycle rules have removed since it became a replica. */
  readonly expiredTo?: number | undefined
}

/** Tells a bucket whose rule is in the other cluster what its peer has, so that its lifecycle rules can expire that. */
export interface DeliveryReport {
  /** Every change of the bucket up to this cursor is delivered or parked. Empty: nothing is known to be delivered. */
  readonly cursor: string
  /** The CRC-32C of `versionId:key` for each version that has a parked change, at most 1,024. */
  readonly parked: readonly number[]
}

export const reportedVersionsMax = 1024

/** A version or delete marker, with all that two sides compare. */
export interface ReplicaVersion {
  readonly key: string
  /** `null` for the null version, also in a bucket that never had versioning. */
  readonly versionId: string
  readonly sequence: number
  /** The sequence of the latest change of its tags or lock since the pairing. 0 if there was none. */
  readonly updated: number
  readonly isDeleteMarker: boolean
  readonly size: number
  /** The native etag, which the cluster computed from the stored bytes. */
  readonly etag: string
  readonly s3Etag: string
  readonly isEncrypted: boolean
  /** An import loses it if the cluster has not declared its name. */
  readonly kms?: KmsKey | undefined
  readonly modifiedMs: number
  /** The number of parts, if a multipart upload made it. Its native etag then comes from the upload's id. */
  readonly parts?: number | undefined
  /** Absent below cluster version 4. A marker with `expired` has those of the expired version. */
  readonly stamps?: FieldStamps | undefined
  /** For the marker or removal of a lifecycle rule: the sequence of the version that expired. */
  readonly expired?: number | undefined
  /** The bucket has it because of its own settings, and the peer is not meant to have it. */
  readonly isLocal?: boolean | undefined
  /**
   * Another store gave it its id, which need not match the sequence. An import finds it by that id, and raises a sequence
   * that is taken. It needs cluster version 4. A null version may be imported with it, and is listed without it.
   */
  readonly isForeign?: boolean | undefined
}

/**
 * `applied`: the bucket changed. `present`: it already had that state. `superseded`: it has a newer null version, newer
 * attributes, or a change that an expiry or a removal had not seen.
 * `absent`: the version to update or remove is not there.
 */
export const importOutcomes = ['applied', 'present', 'superseded', 'absent'] as const
export type ImportOutcome = (typeof importOutcomes)[number]

export interface Imported {
  readonly outcome: ImportOutcome
  /** The key's latest version or marker before the import. */
  readonly latest?: { readonly sequence: number; readonly versionId: string } | undefined
}
