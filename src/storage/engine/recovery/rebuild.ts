/**
 * Makes the index of a disk anew from its log, while no node runs on it.
 *
 * It is what a start does with a damaged index, asked for by hand: durably wanted before anything is removed, and over when
 * a checkpoint stands behind it. A sound index is kept until then, and is the disk's again when the new one is not finished, by whatever
 * ended it (storage/engine/index/state.ts).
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
  /** Groups of the log that were repeated. */
  readonly groups: number
  readonly chunks: number
  /** Chunks that the old index had after a stop in order; undefined when that is not known. */
  readonly chunksBefore: number | undefined
  /** The disk has no extent: it was never written, or all that it held is gone. */
  readonly empty: boolean
  /** Parts of the log that could not be read. */
  readonly damage: readonly Damage[]
  /** Chunks that are in quarantine, and reported when the node starts; `known`: they were before. */
  readonly corrupt: readonly { readonly id: ChunkId; readonly finding: string; readonly known: boolean }[]
}

/** What the old index has. */
interface Before {
  readonly isSound: boolean
  /** Its chunks after a stop in order, when nothing was written since. */
  readonly chunks: number | undefined
  /** Chunks that only it knows. */
  readonly hidden: readonly ChunkId[]
}

const nothing: Before = { isSound: false, chunks: undefined, hidden: [] }

/**
 * What an index has that failed to tell: nothing when it is damaged. Else it may be sound, and know more than the log, so that it is
 * given up only when the disk cannot read it and `discard` says so.
 */
function nothingOf(error: unknown, path: string, discard: boolean): Before {
  if (isStoreError(error) && error.code === 'CORRUPT') return nothing
  if (isStoreError(error) && error.code === 'LOCKED') throw inUse(path, error)
  const kind = ioErrorClass(error)
  if (kind === 'full') throw error
  if (discard && kind === 'io') return nothing
  const { message: reason } = asStoreError(error, 'read the index')
  const orDiscard = kind === 'io' ? ', or give --yes to go on without what only the index knows' : ''
  const message = `the index was left as it is: that of disk ${path} could not be read, and may be sound (${reason}): run it again${orDiscard}`
  throw new StoreError('IO', message, { cause: error })
}

async function lookBefore(deps: DiskDeps, path: string, sum: Sum, discard: boolean): Promise<Before> {
  let kv: Kv
  try {
    // Opening a damaged store, or reading a damaged table, may end the process.
    if ((await damageOfIndex(deps, true)) !== undefined) return nothing
    kv = await openStore(deps, path, sum)
  } catch (error) {
    return nothingOf(error, path, discard)
  }
  try {
    // When this fails no index can be made of the log, and the old one is to stay.
    const gaps = await gapsOfLog(deps.extents, sum)
    return await askIndex(new ChunkIndex(kv, sum), gaps).catch((error: unknown) => nothingOf(error, path, discard))
  } finally {
    await kv.close()
  }
}

async function askIndex(index: ChunkIndex, gaps: Gaps): Promise<Before> {
  const checkpoint = await index.checkpoint()
  if (checkpoint === 'damaged' || checkpoint === undefined) return nothing
  const hidden = await hiddenChunks(index, gaps)
  return { isSound: true, chunks: checkpoint.clean ? checkpoint.chunks : undefined, hidden }
}

/** Appends what only the index knows to the log again, as the scrub does when it meets it. What finds no room stays as it is. */
async function tellLog(deps: DiskDeps, options: DiskOptions, hidden: readonly ChunkId[]): Promise<void> {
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

/** What the old index has, after log and index were told what only the other one knew. */
async function levelled(deps: DiskDeps, options: DiskOptions, sum: Sum, discard: boolean): Promise<Before> {
  const before = await lookBefore(deps, options.path, sum, discard)
  // The next start makes it anew anyway.
  if ((await readMark(deps.files))?.state === 'wanted') return { ...before, isSound: false, hidden: [] }
  const { isSound, chunks, hidden } = before
  if (!isSound || (hidden.length === 0 && chunks !== undefined)) return before
  await tellLog(deps, options, hidden).catch((error: unknown) => {
    // Else only the count of chunks is missing, and a new index may be what the disk needs to open.
    if (hidden.length > 0) throw error
  })
  const after = await lookBefore(deps, options.path, sum, discard)
  // What was found to be gone meanwhile was there before.
  return { ...after, chunks: chunks ?? after.chunks }
}

/** No new index came of it. Puts a sound one back, and says what to do where there was no room for two. */
async function giveUp(deps: DiskDeps, path: string, error: unknown): Promise<never> {
  // Whoever has the disk by now goes on with what is there.
  if (isStoreError(error) && error.code === 'LOCKED') throw error
  const left = (await restoreIndex(deps)) ? 'the index was left as it is' : 'the index is not made'
  if (ioErrorClass(error) !== 'full') throw error
  const message = `${left}: the filesystem of disk ${path} has no room for a new one: free some space and run it again`
  throw new StoreError('NO_SPACE', message, { cause: error })
}

/**
 * Chunks that only the index knows are appended to the log first. Throws NOT_FOUND for a directory
 * that holds no disk, LOCKED, CORRUPT, INCOMPATIBLE_VERSION, and with a sound index as it was: IO, NO_SPACE; CONDITION_FAILED when there
 * is no room for these chunks, unless `discard` says that they may be lost.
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
  const { isSound, chunks: chunksBefore, hidden } = await levelled(deps, options, sum, discard)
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
    .catch((error: unknown) => giveUp(deps, options.path, error))
  const corrupt: RebuildReport['corrupt'][number][] = []
  disk.onCorrupt((id, finding) => corrupt.push({ id, finding, known: !suspects.includes(id) }))
  const { chunks } = disk.status()
  await disk.close()
  return { diskId: disk.id, groups, chunks, chunksBefore, empty, damage, corrupt }
}
