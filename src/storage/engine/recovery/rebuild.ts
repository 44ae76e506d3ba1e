/**
 * Manual, offline rebuild of a disk's index from its log. Startup does the same for a damaged index. An intact index is
 * kept until the new one has a checkpoint, and is restored if the rebuild does not finish (engine/index/state.ts).
 */

import type { Damage } from '../../../core/chunk/recovery.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError, isStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Kv } from '../../../ports/kv.ts'
import { ChunkIndex } from '../index/chunk-index.ts'
import { openDisk } from '../open.ts'
import { type Gaps, gapsOfLog, hiddenChunks } from './hidden-chunks.ts'
import { identityGone, readIdentity } from './identity-file.ts'
import { damageOfIndex, inUse, keepIndex, openStore, readMark, refuseInUse, restoreIndex } from '../index/state.ts'
import type { DiskDeps, DiskOptions } from '../types.ts'

export interface RebuildReport {
  readonly diskId: string
  /** Groups replayed. */
  readonly groups: number
  readonly chunks: number
  /** The old index's chunk count, if it was shut down cleanly. */
  readonly chunksBefore: number | undefined
  /** The disk has no extent: it was never written, or all that it held is gone. */
  readonly empty: boolean
  /** Parts of the log that could not be read. */
  readonly damage: readonly Damage[]
  /** Quarantined chunks, which the node reports at startup. `known`: quarantined before the rebuild. */
  readonly corrupt: readonly { readonly id: ChunkId; readonly finding: string; readonly known: boolean }[]
}

interface OldIndex {
  readonly isSound: boolean
  /** Its chunk count after a clean shutdown, if nothing was written since. */
  readonly chunks: number | undefined
  /** Chunks that the log alone cannot recover. */
  readonly hidden: readonly ChunkId[]
}

const nothing: OldIndex = { isSound: false, chunks: undefined, hidden: [] }

/**
 * Handles an error reading the old index. A corrupt index counts as empty. Any other may be intact and know more than
 * the log, so it is discarded only after an I/O error and with `discard`.
 */
function nothingOf(error: unknown, path: string, discard: boolean): OldIndex {
  if (isStoreError(error) && error.code === 'CORRUPT') return nothing
  if (isStoreError(error) && error.code === 'LOCKED') throw inUse(path, error)
  const kind = ioErrorClass(error)
  if (kind === 'full') throw error
  if (discard && kind === 'io') return nothing
  const { message: reason } = asStoreError(error, 'read the index')
  const orDiscard = kind === 'io' ? ', or give --yes to discard the chunks that only the index knows' : ''
  const message = `the index was left as it is: that of disk ${path} could not be read, and may be sound (${reason}): run it again${orDiscard}`
  throw new StoreError('IO', message, { cause: error })
}

async function inspectOldIndex(deps: DiskDeps, path: string, sum: Sum, discard: boolean): Promise<OldIndex> {
  let kv: Kv
  try {
    // Opening a damaged store, or reading a damaged table, may end the process.
    if ((await damageOfIndex(deps, true)) !== undefined) return nothing
    kv = await openStore(deps, path, sum)
  } catch (error) {
    return nothingOf(error, path, discard)
  }
  try {
    // If this fails, the log cannot yield an index, so the old one must stay.
    const gaps = await gapsOfLog(deps.extents, sum)
    return await askIndex(new ChunkIndex(kv, sum), gaps).catch((error: unknown) => nothingOf(error, path, discard))
  } finally {
    await kv.close()
  }
}

async function askIndex(index: ChunkIndex, gaps: Gaps): Promise<OldIndex> {
  const checkpoint = await index.checkpoint()
  if (checkpoint === 'damaged' || checkpoint === undefined) return nothing
  const hidden = await hiddenChunks(index, gaps)
  return { isSound: true, chunks: checkpoint.clean ? checkpoint.chunks : undefined, hidden }
}

/** Verifies the hidden chunks, which appends them to the log again. Skips those that find no space. */
async function appendHiddenChunks(deps: DiskDeps, options: DiskOptions, hidden: readonly ChunkId[]): Promise<void> {
  const disk = await openDisk(deps, options)
  try {
    for (const id of hidden) {
      await disk.verify(id).catch((error: unknown) => {
        if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      })
    }
  } finally {
    await disk.close()
  }
}

/** Inspects the old index after bringing it and the log up to date with each other. */
async function reconciled(deps: DiskDeps, options: DiskOptions, sum: Sum, discard: boolean): Promise<OldIndex> {
  const before = await inspectOldIndex(deps, options.path, sum, discard)
  // A rebuild is already due.
  if ((await readMark(deps.files))?.state === 'wanted') return { ...before, isSound: false, hidden: [] }
  const { isSound, chunks, hidden } = before
  if (!isSound || (hidden.length === 0 && chunks !== undefined)) return before
  await appendHiddenChunks(deps, options, hidden).catch((error: unknown) => {
    // Without hidden chunks only the count is missing, and the disk may need the rebuild to open at all.
    if (hidden.length > 0) throw error
  })
  const after = await inspectOldIndex(deps, options.path, sum, discard)
  // Prefer the earlier count, which includes chunks found lost meanwhile.
  return { ...after, chunks: chunks ?? after.chunks }
}

/** Restores the old index after a failed rebuild, and explains a lack of space. */
async function abandonRebuild(deps: DiskDeps, path: string, error: unknown): Promise<never> {
  // Another process has the disk now, so leave its files alone.
  if (isStoreError(error) && error.code === 'LOCKED') throw error
  const left = (await restoreIndex(deps)) ? 'the index was left as it is' : 'the index was not rebuilt'
  if (ioErrorClass(error) !== 'full') throw error
  const message = `${left}: the filesystem of disk ${path} has no room for a new one: free some space and run it again`
  throw new StoreError('NO_SPACE', message, { cause: error })
}

/**
 * First appends to the log the chunks that only the index knows. Throws CONDITION_FAILED if they do not fit, unless
 * `discard` is set. Also throws NOT_FOUND (no disk), LOCKED, CORRUPT, INCOMPATIBLE_VERSION, IO or NO_SPACE. After the
 * last two, an intact index is unchanged.
 */
export async function rebuildIndex(
  deps: DiskDeps,
  options: DiskOptions,
  discard: boolean = false,
): Promise<RebuildReport> {
  const sum: Sum = (bytes, out, at) => deps.hasher.sumInto(bytes, out, at)
  const identity = await readIdentity(deps.files, options.path, sum)
  const empty = (await deps.extents.list()).length === 0
  if (identity === undefined && !empty) throw identityGone(options.path)
  if (identity === undefined) {
    throw new StoreError('NOT_FOUND', `rebuild the index: ${options.path} holds no disk; give the directory of a disk`)
  }
  await refuseInUse(deps, options.path)
  await restoreIndex(deps)
  const { isSound, chunks: chunksBefore, hidden } = await reconciled(deps, options, sum, discard)
  const { length: left } = hidden
  if (left > 0 && !discard) {
    throw new StoreError(
      'CONDITION_FAILED',
      `the index was left as it is: the log of disk ${options.path} is damaged, ${left} ${left === 1 ? 'chunk is' : 'chunks are'} known only by its index, which is sound, and there is no room to write them to the log: free some space, or give --yes to discard them`,
    )
  }
  let groups = 0
  let damage: readonly Damage[] = []
  let suspects: readonly ChunkId[] = []
  const onReplayed: DiskOptions['onReplayed'] = (found) => {
    groups = found.groups
    damage = found.damage
    suspects = found.suspects
  }
  const disk = await (isSound ? keepIndex(deps) : Promise.resolve())
    .then(() => openDisk(deps, { ...options, rebuildIndex: true, onReplayed }))
    .catch((error: unknown) => abandonRebuild(deps, options.path, error))
  const corrupt: RebuildReport['corrupt'][number][] = []
  disk.onCorrupt((id, finding) => corrupt.push({ id, finding, known: !suspects.includes(id) }))
  const { chunks } = disk.status()
  await disk.close()
  return { diskId: disk.id, groups, chunks, chunksBefore, empty, damage, corrupt }
}
