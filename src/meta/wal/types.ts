/**
 * The interface of the durable Raft log. Backends: segment files (segment-log.ts), or LevelDB (leveldb-log.ts) while a
 * downgrade to Holdfast 0.1 must stay possible.
 *
 * Both guarantee: writes run one at a time, in order. A truncation and its replacement entries are one write. A
 * resolved write is on disk, except a `note` without `sync`. After a failed write, all writes reject with that error.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { ClusterConfig, ConfigAt, Entry, HardState, SnapshotMark } from '../../core/raft/types.ts'
import type { Salvage } from './salvage.ts'

/** The verified contents of a log at open. */
export interface RecoveredLog {
  /** The second copy of term and vote. */
  readonly hardState: HardState
  readonly commit: number
  readonly base: SnapshotMark
  /** Chain value at the base. */
  readonly baseChain: number
  readonly termRuns: readonly { readonly first: number; readonly term: number }[]
  readonly lastIndex: number
  readonly configs: readonly ConfigAt[]
  readonly tail: readonly Entry[]
  /** A snapshot install that did not finish. */
  readonly installing: SnapshotMark | undefined
  /** Entries of a torn tail that were cut off. */
  readonly cut: number
  /** Damaged frames that were rewritten from their copies. Absent if there were none. */
  readonly rewritten?: number
}

export interface RaftLog {
  readonly lastIndex: number
  readonly baseIndex: number
  /** Bytes of all entries, as they count for compaction. */
  readonly bytes: number
  /** Bytes of the files that hold them. Each append takes at least a sector. */
  readonly fileBytes?: number
  /** True when the last entries are synced but no stored watermark says so yet. */
  readonly watermarkBehind: boolean
  /** One atomic, synced write: replaces everything from `truncateFrom` on by `entries`, with hard state and commit hint. */
  append(
    truncateFrom: number | undefined,
    entries: readonly Entry[],
    hard: HardState | undefined,
    commit: number,
  ): Promise<void>
  /** Writes the second copy of a term and vote that the slots hold already. */
  note(hard: HardState, commit: number, sync?: boolean): Promise<void>
  /** Writes the watermark and commit hint on an idle log, so that the watermark covers the last append too. */
  closeWatermark(commit: number): Promise<void>
  /** Entries from `first` to at most `last` and about `bytesMax` bytes, at least one. CORRUPT when one is damaged. */
  read(first: number, last: number, bytesMax: number): Promise<Entry[]>
  /** Drops everything up to `index`, whose term and configuration become the base. */
  compact(index: number, term: number, config: ConfigAt): Promise<void>
  /** Notes durably that the state machine is about to be replaced. */
  beginInstall(mark: SnapshotMark): Promise<void>
  /** Cancels an install that has not changed the state machine. */
  cancelInstall(): Promise<void>
  /** The state machine holds the snapshot: makes the log match it, in one synced write. */
  finishInstall(mark: SnapshotMark, keepSuffix: boolean): Promise<void>
  /** Gives its files the names of cluster version 5, which log cleaners leave alone. */
  upgradeNames?(): Promise<void>
  /** Waits for writes in flight, then closes the log. */
  close(): Promise<void>
}

/** The storage backend of one node's log. */
export interface LogBackend {
  /** True when nothing was ever written here. */
  isEmpty(): Promise<boolean>
  /**
   * Creates a log. `first` is entry 1 of a new cluster. Without it the log is empty, and `config` applies until the
   * leader sends a configuration.
   */
  create(config: ClusterConfig, first?: Entry): Promise<void>
  /**
   * Opens and verifies, closing an already open log first. `cacheBytes` limits the returned tail. Throws DATA_LOST if
   * acknowledged entries are missing or damaged, CORRUPT if another record is.
   */
  open(cacheBytes: number): Promise<{ store: RaftLog; recovered: RecoveredLog }>
  /** Passes the intact parts of a damaged log to `salvage`, in write order. */
  salvage(salvage: Salvage): Promise<void>
  /** Moves a damaged log aside before `create`. Resolves to its new location, if it could be kept. */
  setAside(): Promise<string | undefined>
  /** Closes the log and releases the lock. */
  close(): Promise<void>
}

/** The error for a failed write. The node must stop, because the write may have partly succeeded. */
export function writeFailure(error: unknown): StoreError {
  const cause = asStoreError(error, 'write')
  const advice = cause.code === 'NO_SPACE' ? 'free some space and start the node again' : 'the node stops'
  const code = cause.code === 'NO_SPACE' ? 'NO_SPACE' : 'IO'
  return new StoreError(code, `write the raft log: ${cause.message}: ${advice}`, { cause: error })
}
