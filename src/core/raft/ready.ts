/**
 * The work that the Raft core hands to its host.
 *
 * Contract: the host steps messages and ticks in, takes one `Ready` at a time, and carries out
 * its lanes. `send` may leave at once. `append` is the only append task in flight; its `sendAfter` leaves after it is
 * durable and `appendDone(seq)` was called. `apply` is the only apply task in flight, confirmed with `applyDone`.
 */

import type { NodeId } from '../../model/ids.ts'
import type { Message } from './messages.ts'
import type { Entry, HardState } from './types.ts'

export interface AppendTask {
  readonly seq: number
  /** Entries from this index on are replaced by `entries`; absent when nothing is removed. */
  readonly truncateFrom: number | undefined
  readonly entries: readonly Entry[]
  /** Present when term or vote changed. */
  readonly hardState: HardState | undefined
  /** Hint to be stored with it, never a reason to sync. */
  readonly commit: number
  /** False when the task only orders its messages behind earlier ones: nothing is written. */
  readonly mustSync: boolean
  readonly sendAfter: readonly Message[]
}

/** Committed and locally durable entries `first..last`; those not in memory are read from the log store. */
export interface ApplyTask {
  readonly first: number
  readonly last: number
  readonly entries: readonly Entry[] | undefined
}

/** Entries that a peer needs and that are not in memory any more: read them, then call `fetched`. */
export interface FetchTask {
  readonly to: NodeId
  readonly first: number
  readonly last: number
  readonly bytes: number
}

export interface Ready {
  readonly send: readonly Message[]
  readonly append: AppendTask | undefined
  readonly apply: ApplyTask | undefined
  readonly fetches: readonly FetchTask[]
  /** Peers to stream a snapshot to; answered with `snapshotSent`. */
  readonly snapshots: readonly { readonly to: NodeId; readonly term: number }[]
  /** Reads whose index is confirmed: serve once `index` is applied. */
  readonly reads: readonly { readonly token: number; readonly index: number }[]
  /** Reads that were given up because this node stopped leading, or lost the leader that it had asked. */
  readonly droppedReads: readonly number[]
}
