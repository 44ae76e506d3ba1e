/**
 * Opens the index at startup and decides whether to rebuild it from the log.
 *
 * The marker file `index-rebuild` says `wanted` from before anything is removed until the new index has a synced
 * checkpoint, so a half-built index is never trusted. It then says `done` until meta has registered the disk (`adopt`),
 * so a second crash cannot hide the rebuild from meta.
 *
 * LevelDB does not verify reads: a damaged table or MANIFEST silently loses keys or crashes a compaction. Its files are
 * therefore checked first (KvFactory.check). A damaged index is not opened, and is removed only if its lock is free.
 *
 * The check leaves the older tables of chunk records to the scrub. Those records have checksums, and so does the data that
 * they locate. But LevelDB maps tables into memory, so an unreadable sector could cause a crash loop. The file `index-open`
 * counts unclean shutdowns in quick succession, and after the third one everything is checked.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import type { Checkpoint } from '../../../core/chunk/index-record.ts'
import { laterOf, type Position } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { Files } from '../../../ports/files.ts'
import type { Kv, KvEntry, KvFactory, KvRange } from '../../../ports/kv.ts'
import { ballastBytesMax, shrinkBallast, removeFreeExtent, makeIndexRoom } from '../space/ballast.ts'
import { ChunkIndex, chunkKeys } from './chunk-index.ts'
import { openSyncedNote, readOpenMarker, removeOpenMarker, writeOpenMarker } from './open-marker.ts'
import type { DiskDeps } from '../types.ts'

export const indexName = 'index'
/** The intact old index, kept during a manual rebuild. */
const keptName = 'index.kept'
const markName = 'index-rebuild'
const crashLoop = 3

/** Stored in the marker of a manual rebuild and compared on reading. Do not reword. */
const keptReason = 'it was asked for, and the old one is kept until then'

export interface IndexState {
  readonly index: ChunkIndex
  /** Undefined for a new disk or a lost index. */
  readonly checkpoint: Checkpoint | undefined
  readonly live: Map<number, number>
  /** A position up to which the log is known to be synced. */
  readonly indexed: Position
  /** The index was lost: it is empty, and is to be filled from the log. */
  readonly rebuilt: boolean
  /** An earlier process rebuilt it, and meta has not registered the disk since. */
  readonly unreported: boolean
  /** An earlier release wrote it, or its search for stale keys has not ended (returned-records.ts). */
  readonly isInherited: boolean
  readonly guard: IndexGuard
}

export interface RebuildMark {
  readonly state: 'wanted' | 'done'
  readonly reason: string
}

const doneMark: RebuildMark = { state: 'done', reason: 'meta has not registered the disk since' }

/** Reads the marker. An unparsable one requests a rebuild, which is harmless. */
export async function readMark(files: Files): Promise<RebuildMark | undefined> {
  const bytes = await files.read(markName)
  if (bytes === undefined) return undefined
  const [state, ...reason] = (fromUtf8(bytes) ?? '').trimEnd().split(' ')
  return { state: state === 'done' ? 'done' : 'wanted', reason: reason.join(' ') || `the file ${markName} asks for it` }
}

async function writeMark(files: Files, { state, reason }: RebuildMark): Promise<void> {
  await files.write(markName, utf8(`${state} ${reason.replaceAll('\n', ' ')}\n`))
}

/** Requests a rebuild at the next start. */
export function requestRebuild(files: Files, reason: string): Promise<void> {
  return writeMark(files, { state: 'wanted', reason })
}

/** Call once the rebuilt index has a checkpoint. */
export async function rebuildDone({ files, kv }: DiskDeps): Promise<void> {
  await writeMark(files, doneMark)
  await dropKept(kv)
}

async function dropKept(kv: KvFactory): Promise<void> {
  if (kv.rename !== undefined) await kv.destroy(keptName)
}

/** Sets an intact index aside during a manual rebuild. The disk falls back to it if the rebuild does not finish. */
export async function keepIndex({ files, kv }: DiskDeps): Promise<void> {
  if (kv.rename === undefined) return
  await requestRebuild(files, keptReason)
  await kv.rename(indexName, keptName)
}

/** Name of the index that the next start will use. `has` tells whether a store exists. */
export async function nextIndexName(files: Files, has: (name: string) => boolean): Promise<string> {
  const mark = await readMark(files)
  return mark?.state === 'wanted' && mark.reason === keptReason && has(keptName) ? keptName : indexName
}

/** Restores the kept index after an unfinished rebuild; true if there was one. The disk must not be open. */
export async function restoreIndex({ files, kv }: DiskDeps): Promise<boolean> {
  const mark = await readMark(files)
  if (mark?.state !== 'wanted' || mark.reason !== keptReason) return false
  if ((await kv.rename?.(keptName, indexName)) !== true) return false
  // Meta may not know of an earlier rebuild yet. A full filesystem may have no space for the marker.
  await writeMark(files, doneMark).catch(() => forgetRebuild(files))
  return true
}

/**
 * Damage in the index files. It must show twice: a read error may be transient, and a rebuild loses what only the index
 * knows.
 */
export async function damageOfIndex({ kv }: DiskDeps, whole: boolean): Promise<string | undefined> {
  const options = { whole, sampled: chunkKeys }
  const found = await kv.check?.(indexName, options)
  return found === undefined ? undefined : kv.check?.(indexName, options)
}

/** Meta has registered the disk. */
export function forgetRebuild(files: Files): Promise<void> {
  return files.remove(markName)
}

/** Wraps a store. CORRUPT errors go to `onDamage`, and the caller gets the error that it returns. */
export class IndexGuard {
  onDamage: ((error: StoreError) => Error) | undefined
  /** Settles when the rebuild marker is on disk. */
  marked: Promise<void> | undefined
  /** Serialises marker changes, so that removing an old marker cannot remove a new one. */
  readonly marks = new Mutex()

  #judge(error: unknown): unknown {
    return isStoreError(error) && error.code === 'CORRUPT' && this.onDamage !== undefined ? this.onDamage(error) : error
  }

  wrap(kv: Kv): Kv {
    const guarded = <T>(work: Promise<T>): Promise<T> =>
      work.catch((error: unknown) => {
        throw this.#judge(error)
      })
    return {
      get: (key) => guarded(kv.get(key)),
      tables: kv.tables,
      getSync: (key) => kv.getSync(key),
      batch: (operations, options) => guarded(kv.batch(operations, options)),
      iterate: (range) => this.#iterate(kv, range),
      snapshot: () => kv.snapshot(),
      flush: () => guarded(kv.flush()),
      close: () => kv.close(),
    }
  }

  async *#iterate(kv: Kv, range: KvRange): AsyncGenerator<KvEntry> {
    try {
      for await (const entry of kv.iterate(range)) yield entry
    } catch (error) {
      throw this.#judge(error)
    }
  }
}

export function inUse(path: string, cause: unknown): StoreError {
  const message = `disk ${path} is in use by another process: stop that one or use another directory`
  return new StoreError('LOCKED', message, { cause })
}

/**
 * Throws LOCKED while another process has the disk. Call this before listing files: an exiting process may still
 * create, rename and remove them.
 */
export async function refuseInUse({ kv }: DiskDeps, path: string): Promise<void> {
  await kv.probeLock?.(indexName).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'LOCKED') throw inUse(path, error)
    // A full or read-only disk can still be read. After a failed sync, nothing on it is reliable.
    if (ioErrorClass(error) === 'io') throw error
  })
}

/** Opens the store. On a full filesystem it releases ballast and free extents, then throws NO_SPACE. */
export async function openStore({ kv, extents }: DiskDeps, path: string, sum: Sum): Promise<Kv> {
  for (;;) {
    try {
      return await kv.open(indexName)
    } catch (error) {
      if (ioErrorClass(error) !== 'full') throw error
      if ((await shrinkBallast(extents)) || (await removeFreeExtent(extents, sum))) continue
      const mib = ballastBytesMax / 1024 / 1024
      const message = `open the index of disk ${path}: its filesystem is full; free ${mib} MiB there and start again`
      throw new StoreError('NO_SPACE', message, { cause: error })
    }
  }
}

/** Tries to open the store. Throws LOCKED, and returns any other error. */
async function tryOpen(
  deps: DiskDeps,
  path: string,
  sum: Sum,
  damaged: boolean,
): Promise<{ kv: Kv } | { kv: undefined; error: unknown }> {
  try {
    if (!damaged || deps.kv.probeLock === undefined) return { kv: await openStore(deps, path, sum) }
    await deps.kv.probeLock(indexName)
    return { kv: undefined, error: undefined }
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'LOCKED') return { kv: undefined, error }
    throw inUse(path, error)
  }
}

interface Loaded {
  readonly checkpoint: Checkpoint | undefined
  readonly live: Map<number, number>
  readonly indexed: Position
}

/** The saved checkpoint and accounting, or one line on why the index cannot be trusted. */
export async function readSavedState(index: ChunkIndex, used: boolean): Promise<Loaded | string> {
  try {
    const checkpoint = await index.checkpoint()
    const live = await index.liveBytes()
    const indexed = await index.indexed()
    if (checkpoint === undefined && !used) return { checkpoint, live: new Map(), indexed }
    if (checkpoint === undefined) return 'it has no checkpoint'
    if (checkpoint === 'damaged') return 'its checkpoint is damaged'
    return live === undefined ? 'a figure of an extent is damaged' : { checkpoint, live, indexed }
  } catch (error) {
    if (isStoreError(error) && error.code === 'CORRUPT') return error.message
    throw error
  }
}

/**
 * Opens the index. If it is damaged, or a `used` disk has no checkpoint, it is replaced by an empty one marked
 * `rebuilt`. The caller then fills it from the log, saves a checkpoint and calls `rebuildDone`. `distrust` forces a
 * rebuild and gives the reason.
 */
export async function loadIndex(
  deps: DiskDeps,
  path: string,
  sum: Sum,
  used: boolean,
  distrust?: string,
): Promise<IndexState> {
  await makeIndexRoom(deps.extents)
  if (distrust === undefined) await restoreIndex(deps)
  const mark = await readMark(deps.files)
  // The last process may have ended before dropping it.
  if (mark?.state === 'done') await dropKept(deps.kv)
  const left = await readOpenMarker(deps.files, sum)
  const { synced } = left
  const whole = left.crashes >= crashLoop
  const crashes = whole ? 0 : left.crashes
  let reason = distrust ?? (mark?.state === 'wanted' ? mark.reason : await damageOfIndex(deps, whole))
  const opened = await tryOpen(deps, path, sum, reason !== undefined)
  // The position stays, because this process too may be killed before its first checkpoint.
  await writeOpenMarker(deps.files, { crashes, synced }, sum)
  const guard = new IndexGuard()
  const indexOver = async (kv: Kv): Promise<ChunkIndex> =>
    new ChunkIndex(guard.wrap(kv), sum, await openSyncedNote(deps, crashes, sum))
  let old: ChunkIndex | Kv | undefined = opened.kv
  if (opened.kv === undefined) {
    const { error } = opened
    if (reason === undefined && (!isStoreError(error) || error.code !== 'CORRUPT')) throw error
    reason ??= error instanceof Error ? error.message : String(error)
  } else if (reason === undefined) {
    const index = await indexOver(opened.kv)
    old = index
    const books = await readSavedState(index, used).catch(async (error: unknown) => {
      await index.close().catch(() => undefined)
      throw error
    })
    if (typeof books !== 'string') {
      const indexed = laterOf(books.indexed, synced ?? books.indexed)
      const isInherited = opened.kv.isInherited === true
      return { index, ...books, indexed, rebuilt: false, unreported: mark?.state === 'done', isInherited, guard }
    }
    reason = books
  }
  if (distrust === undefined) deps.log.error('the index is damaged and is rebuilt', { disk: path, reason })
  else deps.log.info('the index is rebuilt', { disk: path, reason })
  if (mark?.state !== 'wanted') await requestRebuild(deps.files, reason)
  await old?.close()
  if (synced !== undefined) {
    // A rebuild trusts only the log, and may end it before this position. Removing works on a full disk too.
    await removeOpenMarker(deps.files)
    await writeOpenMarker(deps.files, { crashes, synced: undefined }, sum)
  }
  await deps.kv.destroy(indexName)
  const index = await indexOver(await openStore(deps, path, sum))
  return {
    index,
    checkpoint: undefined,
    live: new Map(),
    indexed: { extent: 0, offset: 0 },
    rebuilt: true,
    unreported: false,
    isInherited: false,
    guard,
  }
}
