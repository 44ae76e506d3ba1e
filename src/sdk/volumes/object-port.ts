/** What volumes need of the object store. All keys are in the reserved bucket. Tests replace it with one in memory. */

import type { WriteConcern } from '../../model/states.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Log } from '../../ports/log.ts'
import type { PageCheck } from '../../core/volume/page-check.ts'
import type { WithTasks } from '../../ports/tasks.ts'

/** An empty object that carries a text. */
export interface StoredRecord {
  readonly text: string
  readonly version: number
  readonly modifiedMs: number
}

export interface DataObject {
  readonly key: string
  readonly size: number
}

export interface RecordChange {
  readonly kind: 'record'
  readonly key: string
  readonly text: string
  readonly ifVersion: number | 'absent'
}

export type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/** A failed condition is CONDITION_FAILED. A missing source or deleted key is NOT_FOUND. */
export type ObjectChange =
  | RecordChange
  | { readonly kind: 'put'; readonly key: string; readonly size: number; readonly body: () => Pieces }
  | { readonly kind: 'copy'; readonly key: string; readonly from: string }
  | { readonly kind: 'delete'; readonly key: string; readonly ifVersion?: number }

/**
 * Decides when a commit is sent, after its data is stored. `send` adds a record to the commit and resolves to that record's
 * new version. It may be called again after a rejection. The commit counts as done when the guard resolves.
 */
export type Guard = (send: (record: RecordChange) => Promise<number>) => Promise<void>

export interface CommitOptions {
  readonly signal: AbortSignal
  readonly replicas?: number
  readonly write?: WriteConcern
  readonly guard?: Guard
  /** The commit leads to less stored data, so it may use the reserve of a full cluster. */
  readonly freesSpace?: boolean | undefined
}

export interface SpaceReport {
  /** Bytes of replicas. Room includes what can be reclaimed. Undefined if the cluster does not tell. */
  readonly disks: { readonly roomBytes: number; readonly usedBytes: number } | undefined
  /** What the quotas would leave without the objects that were asked about. */
  readonly quotaBytes: number
  /** For each of those objects, whether a copy keeps its data. */
  readonly shared: readonly boolean[]
  /** The cluster's time and its period of undo. A leader of release 0.6 or older gives 0. */
  readonly timeMs: number
  readonly undoMs: number
}

/** Reads verified bytes from `from` to `to`, exclusive. The last user of the result may return it to `pieceMemory`. */
export type RangeReader = (from: number, to: number, pageCheck?: PageCheck) => Promise<Uint8Array>

export interface ObjectPort {
  /** Rejects with INCOMPATIBLE_VERSION if the cluster cannot hold volumes. */
  checkVersion(signal: AbortSignal): Promise<void>
  /** True if the cluster has at least this version. */
  reaches(version: number, signal: AbortSignal): Promise<boolean>
  /** Linearizable. Undefined if the key does not exist. */
  record(key: string, signal: AbortSignal): Promise<StoredRecord | undefined>
  /** The objects under a prefix at one instant. Rejects with CHANGED if that cannot be done. */
  list(prefix: string, signal: AbortSignal): Promise<DataObject[]>
  /** The distinct starts of the keys below `prefix`, up to the next slash. */
  names(signal: AbortSignal, prefix?: string): Promise<string[]>
  /** The signal applies to the reads too. */
  open(key: string, signal: AbortSignal): Promise<RangeReader>
  /** Keeps the objects readable for `open` with the same signal, even if they are deleted. */
  keep?(keys: readonly string[], signal: AbortSignal): Promise<void>
  /** Asks about as many existing objects as one commit could delete. */
  space(keys: readonly string[], signal: AbortSignal): Promise<SpaceReport>
  /** Applies all changes or none. */
  commit(changes: readonly ObjectChange[], options: CommitOptions): Promise<void>
}

export interface VolumeEnv extends WithTasks {
  readonly clock: Clock
  readonly entropy: Entropy
  readonly hasher: Hasher
  readonly log: Log
  readonly objects: ObjectPort
}
