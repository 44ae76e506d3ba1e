/**
 * Opens the Raft log's backend, segment files or LevelDB, as named by the identity file.
 *
 * A LevelDB log is migrated at the first start at which a downgrade to Holdfast 0.1 is no longer possible: write and
 * sync the segments, switch the identity atomically, then delete the old store. A crash before the switch leaves the
 * old log active. Invariant: one process has the log at a time, by LevelDB's lock. Segments use an empty store for it.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { ExtentFiles } from '../../ports/extents.ts'
import type { Kv } from '../../ports/kv.ts'
import type { ClusterConfig, Entry, SnapshotMark } from '../../core/raft/types.ts'
import { SegmentLog } from './segment-log.ts'
import { type Salvage, salvageSegments } from './salvage.ts'
import { LevelDbLog } from './leveldb-log.ts'
import { defaultSegmentSizes, type FoundSegment, Segments, type SegmentSizes } from './segments.ts'
import { type FrameCopy, TailCopy, type TailSettings } from './tail-copy.ts'
import type { LogBackend, RaftLog, RecoveredLog } from './types.ts'
import { type LogFormat, logFormats } from '../common/identity.ts'
import type { MetaStores } from '../common/types.ts'

/** All durable storage of a meta node, including the log. */
export interface NodeStores extends MetaStores {
  /** The files of the log, whose directory is made when missing. */
  readonly segments: () => Promise<ExtentFiles>
  readonly entropy: Entropy
  readonly segmentSizes?: SegmentSizes
  /** If absent, the newest frames of the log get no second copy. */
  readonly tailCopy?: TailSettings
  /**
   * Durably renames `name` in the node's directory, to keep it for inspection. Resolves to the new location, or
   * undefined if `name` does not exist. Absent if the platform cannot keep it.
   */
  readonly setAside?: (name: string) => Promise<string | undefined>
}

/** Store names: the LevelDB log, and the empty store whose lock protects the segment files. */
export const logName = 'raft-log'
const lockName = 'raft-lock'
/** The directory of the segment files, below that of the node. */
export const segmentsName = 'raft-segments'

/** Replaces the log with an empty one that starts after `mark`. The state must be at `mark`. */
export async function beginLog(backend: LogBackend, mark: SnapshotMark): Promise<RaftLog> {
  await backend.create(mark.config.config)
  const { store } = await backend.open(0)
  await store.beginInstall(mark)
  await store.finishInstall(mark, false)
  return store
}

/** Bytes of entries migrated per batch. */
const moveBytes = 1024 * 1024

/** Locks a segment log. The lock store is empty, so a damaged one is recreated, unless another process holds it. */
async function openLock({ kv }: NodeStores): Promise<Kv> {
  try {
    return await kv.open(lockName)
  } catch (error) {
    // LevelDB reports a missing file as an I/O error.
    if (!isStoreError(error) || (error.code !== 'CORRUPT' && error.code !== 'IO')) throw error
    await kv.probeLock?.(lockName)
    await kv.destroy(lockName)
    return await kv.open(lockName)
  }
}

/** Opens the backend exclusively. Rejects with LOCKED if another process has it. */
export async function openBackend(stores: NodeStores, format: LogFormat): Promise<LogBackend> {
  if (format === logFormats.level) return new LevelDbBackend(stores, await stores.kv.open(logName))
  const lock = await openLock(stores)
  try {
    return new SegmentBackend(stores, await stores.segments(), lock)
  } catch (error) {
    await lock.close()
    throw error
  }
}

function tailCopyOf({ files, entropy, tailCopy }: NodeStores): TailCopy | undefined {
  return tailCopy && new TailCopy(files, entropy, tailCopy)
}

/** Lends the files of a closed segment log to `read`. The caller holds the backend's lock. */
export async function readSegments<T>(
  stores: NodeStores,
  read: (found: readonly FoundSegment[], copies: readonly FrameCopy[]) => Promise<T>,
): Promise<T> {
  const found = await new Segments(await stores.segments(), stores.entropy, defaultSegmentSizes).find()
  try {
    return await read(found, (await tailCopyOf(stores)?.read(found)) ?? [])
  } finally {
    for (const { file } of found) await file.close()
  }
}

class LevelDbBackend implements LogBackend {
  readonly #stores: NodeStores
  #kv: Kv

  constructor(stores: NodeStores, kv: Kv) {
    this.#stores = stores
    this.#kv = kv
  }

  isEmpty(): Promise<boolean> {
    return LevelDbLog.isEmpty(this.#kv)
  }

  create(config: ClusterConfig, first?: Entry): Promise<void> {
    return LevelDbLog.create(this.#kv, config, first)
  }

  open(cacheBytes: number): Promise<{ store: RaftLog; recovered: RecoveredLog }> {
    return LevelDbLog.open(this.#kv, cacheBytes)
  }

  salvage(salvage: Salvage): Promise<void> {
    return LevelDbLog.salvage(this.#kv, salvage)
  }

  async setAside(): Promise<string | undefined> {
    const { kv, setAside } = this.#stores
    await this.#kv.close()
    const kept = await setAside?.(logName)
    if (kept === undefined) await kv.destroy(logName)
    this.#kv = await kv.open(logName)
    return kept
  }

  close(): Promise<void> {
    return this.#kv.close()
  }
}

class SegmentBackend implements LogBackend {
  readonly #stores: NodeStores
  #files: ExtentFiles
  readonly #lock: Kv
  #open: SegmentLog | undefined

  constructor(stores: NodeStores, files: ExtentFiles, lock: Kv) {
    this.#stores = stores
    this.#files = files
    this.#lock = lock
  }

  #segments(): Segments {
    const { entropy, segmentSizes } = this.#stores
    return new Segments(this.#files, entropy, segmentSizes ?? defaultSegmentSizes)
  }

  async isEmpty(): Promise<boolean> {
    return (await this.#files.list()).length === 0
  }

  async create(config: ClusterConfig, first?: Entry): Promise<void> {
    const base = { index: 0, term: 0, config: { index: 0, config } }
    const hard = { term: first?.term ?? 0, vote: '' }
    await this.#closeFiles()
    // The directory may have been moved aside.
    this.#files = await this.#stores.segments()
    await tailCopyOf(this.#stores)?.remove()
    const log = await SegmentLog.create(this.#segments(), { base, baseChain: 0, hard, commit: 0 })
    if (first !== undefined) await log.append(undefined, [first], undefined, first.index)
    await log.closeFiles()
  }

  async open(cacheBytes: number): Promise<{ store: RaftLog; recovered: RecoveredLog }> {
    await this.#closeFiles()
    const opened = await SegmentLog.open(
      this.#segments(),
      cacheBytes,
      () => this.#lock.close(),
      tailCopyOf(this.#stores),
    )
    this.#open = opened.store
    return opened
  }

  async salvage(salvage: Salvage): Promise<void> {
    await this.#closeFiles()
    await readSegments(this.#stores, (found, copies) => salvageSegments(found, salvage, copies))
  }

  async setAside(): Promise<string | undefined> {
    await this.#closeFiles()
    const kept = await this.#stores.setAside?.(segmentsName)
    this.#files = await this.#stores.segments()
    return kept
  }

  async #closeFiles(): Promise<void> {
    const open = this.#open
    this.#open = undefined
    await open?.closeFiles()
  }

  async close(): Promise<void> {
    await this.#closeFiles()
    await this.#lock.close()
  }

  /** Durably copies the log `from` into this backend. */
  async take(from: RaftLog, recovered: RecoveredLog): Promise<void> {
    const { base, baseChain, hardState, commit, lastIndex, installing } = recovered
    if (installing !== undefined) throw new StoreError('INTERNAL', 'move the raft log: an install is under way')
    const log = await SegmentLog.create(this.#segments(), { base, baseChain, hard: hardState, commit })
    while (log.lastIndex < lastIndex) {
      const entries = await from.read(log.lastIndex + 1, lastIndex, moveBytes)
      if (entries.length === 0)
        throw new StoreError('DATA_LOST', `move the raft log: entry ${log.lastIndex + 1} is gone`)
      await log.append(undefined, entries, undefined, commit)
    }
    await log.closeWatermark(commit)
    await log.closeFiles()
  }
}

/** Migrates a verified log from LevelDB to segment files and closes `from`. The caller deletes the old store. */
export async function migrateLog(
  stores: NodeStores,
  from: LogBackend,
  log: { readonly store: RaftLog; readonly recovered: RecoveredLog },
  settle: () => Promise<void>,
): Promise<LogBackend> {
  const lock = await openLock(stores)
  try {
    const backend = new SegmentBackend(stores, await stores.segments(), lock)
    await backend.take(log.store, log.recovered)
    await settle()
    await from.close()
    return backend
  } catch (error) {
    await lock.close()
    throw error
  }
}
