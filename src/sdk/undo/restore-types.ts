/** The public types of `store.undo` (docs/operating/undo.md). */

import type { CallLimits } from '../api/call-limits.ts'
import type { RewindStep } from '../rewind/types.ts'

export interface UndoScopeOptions extends CallLimits {
  readonly prefix?: string | undefined
  /** Only the key that equals `prefix`. */
  readonly exact?: boolean | undefined
  /** Selects only removed buckets, and gives the name under which they come back. Default: their own. */
  readonly into?: string | undefined
}

/** Some keys of one bucket, which may have been removed. It is plain data. */
export interface UndoScope {
  readonly bucket: string
  readonly prefix: string
  readonly exact: boolean
  /** The bucket's number, if the versions that undo keeps are used. Otherwise only versioning is. */
  readonly keptOf?: number | undefined
  /** 0: the bucket exists. */
  readonly removedMs: number
  /** Set if the bucket was removed: the new bucket for its objects. The first step that restores one creates it. */
  readonly into?: string | undefined
  /** What the caller cannot see, and what a restore does not bring back. */
  readonly warnings: readonly string[]
}

export interface DeletedOptions extends CallLimits {
  readonly delimiter?: string | undefined
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** 1 to 1,000. Default 1,000. */
  readonly limit?: number | undefined
}

export interface DeletedObject {
  /** `overwritten`: the key now has other content. */
  readonly kind: 'deleted' | 'overwritten'
  readonly key: string
  /** The version that a restore brings back. `get` and `head` take this id. */
  readonly versionId: string
  readonly size: number
  readonly modifiedMs: number
  /** When it was deleted or overwritten. */
  readonly changedMs: number
}

export type DeletedEntry = DeletedObject | { readonly kind: 'prefix'; readonly key: string }

export interface DeletedPage {
  /** In byte order of the keys. A page can be short or empty, and still have a `next`. */
  readonly entries: readonly DeletedEntry[]
  readonly next?: string | undefined
}

/** Changes of one kind in one folder, from `firstMs` to `lastMs`. */
export interface ChangeRange {
  readonly kind: 'delete' | 'overwrite' | 'restore'
  /** How long their versions had existed: under `4 ** lifetime` seconds, and at least a quarter of that unless it is 0. */
  readonly lifetime: number
  readonly folder: string
  /** False: only the keys directly in the folder. */
  readonly isRecursive: boolean
  readonly firstMs: number
  readonly lastMs: number
}

/** Deletes and overwrites that followed each other closely. It is plain data. */
export interface Burst {
  /** It stays the same while the burst grows, and after it was undone. */
  readonly id: string
  /**
   * `restore`: these overwrites copied older versions back, as undo and revert do. `steady`: a program kept replacing what it had just
   * written. Those changes are part of no burst, and only a rewind takes them back.
   */
  readonly kind: 'change' | 'restore' | 'steady'
  readonly firstMs: number
  readonly lastMs: number
  readonly deletes: number
  readonly overwrites: number
  /** Of both, those whose key has its earlier content again. It is 0 in a removed bucket. */
  readonly undone: number
  /** The size of the versions that they took away. */
  readonly bytes: number
  /** The deepest folder that holds all their keys, with its slash. Empty: the whole bucket. */
  readonly folder: string
  /** The key, if there is only one change. */
  readonly key?: string | undefined
  /** In an exact scope, each change is a burst. This is the version that it took away. */
  readonly versionId?: string | undefined
  /** The steady changes of that time. */
  readonly except: readonly ChangeRange[]
}

export interface BurstOptions extends CallLimits {
  /** Gets the number of changes that were read so far. */
  readonly onProgress?: ((changes: number) => void) | undefined
}

export interface BurstList {
  /** Latest start first. Of more than 1,000, the 500 latest and the 500 largest of the others. */
  readonly bursts: readonly Burst[]
  readonly omitted: number
  /** Cluster time. */
  readonly timeMs: number
  /** Undo has every change since this time. 0 without undo. */
  readonly horizonMs: number
}

export interface UndoStepOptions extends CallLimits {
  /** Without it, every deleted key is restored. In an exact scope, the key's latest change is undone. */
  readonly burst?: Burst | undefined
  readonly dryRun?: boolean | undefined
  /** The `next` of the previous step. */
  readonly after?: string | undefined
  /** The most keys of the step, 1 to 1,000. Default 1,000. */
  readonly limit?: number | undefined
}

/** It uses what undo keeps if the caller has `holdfast:Undo`, and the bucket's versions. */
export interface Undo {
  /**
   * The bucket with this name, and then up to 8 removed ones that had it, newest first. The list is never empty.
   * CONDITION_FAILED if the caller can use neither versioning nor undo.
   */
  scopes(bucket: string, options?: UndoScopeOptions): Promise<UndoScope[]>
  /** One page of the deleted keys, and of the overwritten ones whose earlier version only undo keeps. */
  list(scope: UndoScope, options?: DeletedOptions): Promise<DeletedPage>
  /** It reads every kept and old version of the scope. The timeout applies to each page. */
  bursts(scope: UndoScope, options?: BurstOptions): Promise<BurstList>
  /**
   * Gives the next keys the content that they had before the burst. It deletes nothing, and can be repeated. Unless the
   * scope is exact, a key that got other content after the burst is `changed`, and stays.
   */
  step(scope: UndoScope, options?: UndoStepOptions): Promise<RewindStep>
}
