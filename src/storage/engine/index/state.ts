/**
 * The index at the start: is it there, is it whole, is it to be made again from the log.
 *
 * A rebuild is wanted durably before anything is removed, and is over only when a synced checkpoint stands behind it: the
 * file `index-rebuild` says `wanted` from before the first step to then, so an index that is half made is never believed,
 * whatever ends the process. After that it says `done` until meta has registered the disk (`adopt`): that the disk had to
 * rebuild is not forgotten by a second crash.
 *
 * LevelDB does not check what it reads, so its files are checked before it opens them (KvFactory.check): a damaged table or
 * MANIFEST makes keys vanish without a word otherwise, or ends the process in a compaction. The lock is LevelDB's: what was
 * found damaged is not opened, and removed only when the lock was seen to be free.
 *
 * LevelDB maps its tables into memory, so a sector that cannot be read ends the process when it is met there. Of a large index the check
 * leaves old tables out, and the next process might end at the same place, and so on. The file `index-open` says that the index was not
 * closed in order, and how often in a row: after the second time everything is checked.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import type { Checkpoint } from '../../../core/chunk/index-record.ts'
import type { Position } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { Files } from '../../../ports/files.ts'
import type { Kv, KvEntry, KvFactory, KvRange } from '../../../ports/kv.ts'
import { ballastBytesMax, giveBallast, giveFreeExtent, makeIndexRoom } from '../space/ballast.ts'
import { ChunkIndex } from './chunk-index.ts'
import type { DiskDeps } from '../types.ts'

export const indexName = 'index'
/** A sound index while another one is made at somebody's wish. */
const keptName = 'index.kept'
const markName = 'index-rebuild'
const openName = 'index-open'

/** Why an index is made anew that is sound. */
const keptReason = 'it was asked for, and the old one is kept until then'

export interface IndexState {
  readonly index: ChunkIndex
  /** Undefined when there is nothing to go by: a new disk, or a lost index. */
  readonly checkpoint: Checkpoint | undefined
  readonly live: Map<number, number>
  /** Up to where the log is in the index, as far as that is known. */
  readonly indexed: Position
  /** The index was lost: it is empty, and is to be filled from the log. */
  readonly rebuilt: boolean
  /** It was rebuilt in an earlier life, and meta has not registered the disk since. */
  readonly unreported: boolean
  /** What a value of the index that LevelDB cannot give leads to. */
  readonly guard: IndexGuard
}

export interface RebuildMark {
  readonly state: 'wanted' | 'done'
  readonly reason: string
}

const untold: RebuildMark = { state: 'done', reason: 'meta has not registered the disk since' }

/** The mark of the disk; one that says nothing asks for a rebuild, which harms nothing. */
export async function readMark(files: Files): Promise<RebuildMark | undefined> {
  const bytes = await files.read(markName)
  if (bytes === undefined) return undefined
  const [state, ...reason] = (fromUtf8(bytes) ?? '').trimEnd().split(' ')
  return { state: state === 'done' ? 'done' : 'wanted', reason: reason.join(' ') || `the file ${markName} asks for it` }
}

async function writeMark(files: Files, { state, reason }: RebuildMark): Promise<void> {
  await files.write(markName, utf8(`${state} ${reason.replaceAll('\n', ' ')}\n`))
}

/** The index is to be made anew at the next start. */
export function wantRebuild(files: Files, reason: string): Promise<void> {
  return writeMark(files, { state: 'wanted', reason })
}

/** A checkpoint stands behind the rebuilt index; meta is to hear of it. */
export async function rebuildDone({ files, kv }: DiskDeps): Promise<void> {
  await writeMark(files, untold)
  await dropKept(kv)
}

/** The old index is out of date from now on. */
async function dropKept(kv: KvFactory): Promise<void> {
  if (kv.rename !== undefined) await kv.destroy(keptName)
}

/** Keeps a sound index beside the one that is asked for: the disk opens with it when that one is not finished. */
export async function keepIndex({ files, kv }: DiskDeps): Promise<void> {
  if (kv.rename === undefined) return
  await wantRebuild(files, keptReason)
  await kv.rename(indexName, keptName)
}

/** Name of the index that the next start goes by; `has`: there is a store of that name. */
export async function nextIndexName(files: Files, has: (name: string) => boolean): Promise<string> {
  const mark = await readMark(files)
  return mark?.state === 'wanted' && mark.reason === keptReason && has(keptName) ? keptName : indexName
}

/** Puts the index that was kept back, if the one that was asked for is not finished. True when there was one. Nobody may have the disk. */
export async function restoreIndex({ files, kv }: DiskDeps): Promise<boolean> {
  const mark = await readMark(files)
  if (mark?.state !== 'wanted' || mark.reason !== keptReason) return false
  if ((await kv.rename?.(keptName, indexName)) !== true) return false
  // Meta may not have heard yet of a rebuild before this one. A full filesystem may have no room for the note.
  await writeMark(files, untold).catch(() => forgetRebuild(files))
  return true
}

/**
 * What is damaged in the files of the index. An error of reading counts, and may pass, and what only the index knows would go with
 * it: so damage has to show twice.
 */
export async function damageOfIndex({ kv }: DiskDeps, whole: boolean): Promise<string | undefined> {
  const found = await kv.check?.(indexName, { whole })
  return found === undefined ? undefined : kv.check?.(indexName, { whole })
}

/** Meta has registered the disk. */
export function forgetRebuild(files: Files): Promise<void> {
  return files.remove(markName)
}

/** Ends in a row that were not orderly, since everything was checked; 0 after one that was. */
async function crashesOf(files: Files): Promise<number> {
  const bytes = await files.read(openName)
  return bytes === undefined ? 0 : 1 + (Number.parseInt(fromUtf8(bytes) ?? '', 10) || 0)
}

/** The index was closed in order. */
export function closedInOrder(files: Files): Promise<void> {
  return files.remove(openName)
}

/** Passes a store through; reads that LevelDB calls corrupt are told to `onDamage`, whose error the reader gets. */
export class IndexGuard {
  onDamage: ((error: StoreError) => Error) | undefined
  /** Settles when it is on disk that the index is to be rebuilt. */
  marked: Promise<void> | undefined
  /** Held by who changes the mark: one that is written while an earlier one is taken away would be lost. */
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
 * Throws LOCKED while another process has the disk. Asked before anything is looked at: one that is about to end still makes, renames and
 * removes files, and what was seen of them would be wrong when its lock is free.
 */
export async function refuseInUse({ kv }: DiskDeps, path: string): Promise<void> {
  await kv.probeLock?.(indexName).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'LOCKED') throw inUse(path, error)
    // A full disk, or one that takes no writes, is still read from. After a failed sync nothing on it can be relied on.
    if (ioErrorClass(error) === 'io') throw error
  })
}

/** Opens the store. On a full filesystem, what the disk can do without makes room for it. NO_SPACE when that is not enough. */
export async function openStore({ kv, extents }: DiskDeps, path: string, sum: Sum): Promise<Kv> {
  for (;;) {
    try {
      return await kv.open(indexName)
    } catch (error) {
      if (ioErrorClass(error) !== 'full') throw error
      if ((await giveBallast(extents)) || (await giveFreeExtent(extents, sum))) continue
      const mib = ballastBytesMax / 1024 / 1024
      const message = `open the index of disk ${path}: its filesystem is full; free ${mib} MiB there and start again`
      throw new StoreError('NO_SPACE', message, { cause: error })
    }
  }
}

/** Opens the store, whatever state it is in. LOCKED; anything else is given as what is wrong with it. */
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

/** What the index says of itself, or one line that says why it is not believed. */
export async function readBooks(index: ChunkIndex, used: boolean): Promise<Loaded | string> {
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
 * Opens the index. One that is damaged, or has no checkpoint although the disk is `used`, is removed and comes back empty, as
 * `rebuilt`: the caller fills it from the log, and calls `rebuildDone` when a checkpoint stands behind it. `distrust` says
 * that this is known already, and why.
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
  // The process ended before it could do that.
  if (mark?.state === 'done') await dropKept(deps.kv)
  const crashes = await crashesOf(deps.files)
  const whole = crashes > 1
  let reason = distrust ?? (mark?.state === 'wanted' ? mark.reason : await damageOfIndex(deps, whole))
  const opened = await tryOpen(deps, path, sum, reason !== undefined)
  // A full disk has no room for it, and starts all the same.
  await deps.files.write(openName, utf8(`${whole ? 0 : crashes}\n`)).catch(() => undefined)
  const guard = new IndexGuard()
  if (opened.kv === undefined) {
    const { error } = opened
    if (reason === undefined && (!isStoreError(error) || error.code !== 'CORRUPT')) throw error
    reason ??= error instanceof Error ? error.message : String(error)
  } else if (reason === undefined) {
    const index = new ChunkIndex(guard.wrap(opened.kv), sum)
    const books = await readBooks(index, used).catch(async (error: unknown) => {
      await index.close().catch(() => undefined)
      throw error
    })
    if (typeof books !== 'string') return { index, ...books, rebuilt: false, unreported: mark?.state === 'done', guard }
    reason = books
  }
  if (distrust === undefined) deps.log.error('the index is damaged and is rebuilt', { disk: path, reason })
  else deps.log.info('the index is rebuilt', { disk: path, reason })
  if (mark?.state !== 'wanted') await wantRebuild(deps.files, reason)
  await opened.kv?.close()
  await deps.kv.destroy(indexName)
  const index = new ChunkIndex(guard.wrap(await openStore(deps, path, sum)), sum)
  return {
    index,
    checkpoint: undefined,
    live: new Map(),
    indexed: { extent: 0, offset: 0 },
    rebuilt: true,
    unreported: false,
    guard,
  }
}
