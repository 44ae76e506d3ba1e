/** The components of an open disk. */

import type { DiskIdentity } from '../../core/chunk/identity.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { Arena } from './arena.ts'
import type { Checkpointer } from './log/checkpointer.ts'
import type { ChunkIndex } from './index/chunk-index.ts'
import type { ExtentTable } from './log/extent-table.ts'
import type { IndexGuard } from './index/state.ts'
import type { KeyedLocks } from './keyed-locks.ts'
import type { SpaceAccounting } from './index/space-accounting.ts'
import type { LogWriter } from './log/writer.ts'
import type { LostExtents } from './recovery/lost-extents.ts'
import type { ReplayResult } from './recovery/replay.ts'
import type { FilesystemSpace } from './space/filesystem-space.ts'
import type { DiskDeps, DiskGate } from './types.ts'
import type { TaskTracker } from './work.ts'

export interface DiskParts {
  readonly identity: DiskIdentity
  readonly index: ChunkIndex
  readonly ledger: SpaceAccounting
  readonly table: ExtentTable
  readonly checkpointer: Checkpointer
  readonly log: LogWriter
  readonly space: FilesystemSpace
  /** Highest id that is held, 0 when none is. */
  readonly idMax: ChunkId
  /** Reports index reads that LevelDB finds corrupt. */
  readonly guard: IndexGuard
  readonly clean: boolean
  /** The index was rebuilt from the log, now or since meta last registered the disk. */
  readonly rebuilt: boolean
  readonly replayed: ReplayResult
  /** Extents found missing or truncated at startup. */
  readonly lost: LostExtents
  /** Extents whose files are not examined yet (recovery/extent-sizes.ts). */
  readonly unsized: number[]
  /** True if the index may refer to missing data and must be scanned. */
  readonly suspicious: boolean
}

/** What the replica, scrub and compaction code needs of an open disk. */
export interface OpenDisk {
  /** The directory, for messages. */
  readonly path: string
  readonly deps: DiskDeps
  readonly parts: DiskParts
  readonly gate: DiskGate
  readonly sum: Sum
  readonly locks: KeyedLocks
  readonly arena: Arena
  readonly work: TaskTracker
}
