/**
 * The work that the Raft core hands to its host, one `Ready` at a time. `send` may go out at once. An append task's
 * `sendAfter` goes out after the task is durable and `appendDone(seq)` was called. An apply task ends with `applyDone`.
 * At most one task of each kind is in flight.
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
  /** Commit hint, stored with the entries. It never forces a sync. */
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
  /** Reads cancelled because this node stepped down or lost its leader. */
  readonly droppedReads: readonly number[]
}
