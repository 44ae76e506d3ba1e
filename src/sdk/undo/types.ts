/** The public types of `store.admin.undo` (docs/operating/undo.md). Those of `store.undo` are in restore-types.ts. */

import type { UndoLimit } from '../../model/objects/undo.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface UndoReach {
  /** The state of each time from this one on is complete. */
  readonly horizonMs: number
  readonly limitedBy: UndoLimit
  /** The kept versions and delete markers. */
  readonly objects: number
  /** The sum of their sizes. */
  readonly bytes: number
}

/** The horizon may lie before `createdMs`. While undo is off, it is the present. */
export interface BucketUndo extends UndoReach {
  readonly name: string
  /** Tells buckets of one name apart. */
  readonly number: number
  readonly createdMs: number
  /** 0: the bucket exists. */
  readonly removedMs: number
  /** 0: undo is off. */
  readonly periodMs: number
  /** The bucket has no period of its own. */
  readonly isDefault: boolean
}

export interface UndoList {
  /** By name, and then oldest first. A removed bucket is listed while something of it is kept. */
  readonly buckets: readonly BucketUndo[]
  /** The period of buckets without their own. 0: off. */
  readonly defaultPeriodMs: number
  /** Cluster time. */
  readonly timeMs: number
}

/** The horizon is the latest of the buckets with undo, or 0 if undo is off everywhere. */
export interface UndoStatus extends UndoReach, Pick<UndoList, 'defaultPeriodMs'> {
  readonly bucketsOn: number
  readonly bucketsOff: number
  /** Whether undo keeps removed volumes. Absent if the cluster has no volume, or its leader is too old to say. */
  readonly volumes?: 'on' | 'off' | 'old-cluster'
}

export interface UndoChange {
  /** Without it, the default changes. That applies to every bucket without a period of its own. */
  readonly bucket?: string | undefined
  /** An hour to 90 days, or 0 for off. `default` removes the bucket's own period. */
  readonly periodMs: number | 'default'
  /** Applies the change even if it gives up kept versions. */
  readonly confirm?: boolean | undefined
}

export interface UndoChanged {
  /** False if the change gives up kept versions and was not confirmed. */
  readonly applied: boolean
  /** The kept versions that the change gives up. */
  readonly objects: number
  /** About the sum of their sizes. */
  readonly bytes: number
}

export interface EraseOptions extends CallLimits {
  /** Only keys that start with this. Empty: the whole bucket. */
  readonly prefix: string
  /** Only the key that equals `prefix`. */
  readonly exact?: boolean | undefined
  /** Only what undo keeps. Objects and their old versions stay. */
  readonly deletedOnly?: boolean | undefined
  /** Only counts. */
  readonly dryRun?: boolean | undefined
  /** Gets the totals after each page. */
  readonly onProgress?: ((totals: EraseTotals) => void) | undefined
}

export interface EraseRefusal {
  readonly key: string
  readonly versionId: string
  /** `locked`, `read-only` or `changed`. */
  readonly reason: string
}

/** When the disks remove erased data from their files. A dry run gives an estimate. */
export interface EraseWipe {
  /** The deadline. It also applies to all data that the disks have deleted before. */
  readonly dueMs: number
  /** The deadline for data that was deleted before, and that a grace period or a backup still keeps. 0: there is none. */
  readonly earlierDueMs: number
  /** The numbers of the disks that cannot begin now. They keep the data until they are back. */
  readonly unavailableDisks: readonly number[]
}

export interface EraseTotals {
  /** Objects, old versions and delete markers. */
  readonly live: number
  /** Versions that undo kept. */
  readonly kept: number
  /** The sum of the sizes of both. */
  readonly bytes: number
  /** The date of the oldest of them. 0: there was none. */
  readonly oldestMs: number
  /** The first 1,000 of the `refusedCount` versions that stay. */
  readonly refused: readonly EraseRefusal[]
  readonly refusedCount: number
  /**
   * The first 1,000 of the `sharedCount` keys whose data a copy under another name still used when they were erased.
   * A dry run finds none.
   */
  readonly shared: readonly string[]
  readonly sharedCount: number
  /** A reply was lost, so the counts, `oldestMs` and `shared` may leave out versions that were erased. */
  readonly isUndercounted: boolean
  /** The versions that are being downloaded. Their data stays until that ends. */
  readonly downloading: number
  /** Null below cluster version 7: the files on the disks then keep the data, without a deadline. */
  readonly wipe: EraseWipe | null
}

/** Each call needs cluster version 6 and the action `holdfast:Undo`. */
export interface UndoAdmin {
  /** Without a name: all buckets. An unknown name gives none. */
  get(bucket?: string, options?: CallLimits): Promise<UndoList>
  /** Repeating a change has no further effect. */
  set(change: UndoChange, options?: CallLimits): Promise<UndoChanged>
  /**
   * Erases versions permanently, also in removed buckets of this name. Live ones also need `s3:DeleteObject` and
   * `s3:DeleteObjectVersion`. Open multipart uploads stay. After a failure, repeat the call.
   */
  erase(bucket: string, options: EraseOptions): Promise<EraseTotals>
}
