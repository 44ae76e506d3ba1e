/**
 * Scans a LevelDB without holding one of its snapshots (snapshot-guard.ts).
 *
 * LevelDB passes over a table that it cannot read, and then returns the older records below it. The addon reports that error
 * only at the end of an iterator's range. So a scan that stops earlier asks for the error.
 */

import { emptyBytes } from '../../../base/bytes.ts'
import type { KvEntry, KvRange } from '../../../ports/kv.ts'
import type { Database } from '../database.ts'
import { guard } from '../errors.ts'
import { countNativeGarbage, reservedEntryBytes } from '../native-garbage.ts'

export type NativeSnapshot = ReturnType<Database['snapshot']>
export type Pair = readonly [key: Uint8Array, value: Uint8Array | undefined]

export interface NativeIterator {
  nextv(count: number): Promise<Pair[]>
  seek(key: Uint8Array): void
  close(): Promise<void>
}

/** Runs before a scan returns `keys`, which are empty at its end. */
export type ScanCheck = (range: KvRange, keys: readonly Uint8Array[]) => Promise<void>

/** A position in one range. */
export interface Cursor {
  /** Empty at the end of the range. */
  next(count: number): Promise<Pair[]>
  /** Rejects if a read has failed. `next` may not follow. */
  verify(): Promise<void>
  close(): Promise<void>
}

/** Entries fetched from an iterator at once: amortizes the crossing into native code. */
const iterateBatch = 512
/** Bytes an iterator may hold: bounds the memory of a scan over large values. */
const iterateBytesMax = 256 * 1024
/** The package refuses each read of an iterator whose snapshot is closed, unless it cannot count its references. */
const uncounted: PropertyDescriptorMap = { ref: { value: () => undefined }, unref: { value: () => undefined } }

/**
 * An iterator that outlives `snapshot`. It reads the snapshot's sequence number as it is made, and from then on keeps its own
 * write buffers and tables. Without `snapshot`, the addon would take one and hold it until the iterator is closed.
 */
export function pinnedIterator(db: Database, options: object, snapshot?: NativeSnapshot): NativeIterator {
  const source = snapshot ?? db.snapshot()
  // Throws if the snapshot is closed, and its memory therefore freed.
  source.ref()
  try {
    const detached = Object.create(source, uncounted) as NativeSnapshot
    return db.iterator({ ...options, highWaterMarkBytes: iterateBytesMax, snapshot: detached })
  } finally {
    source.unref()
    if (snapshot === undefined) source.close().catch(() => undefined)
  }
}

/** Has an iterator of its own, which seeks on the thread pool. */
export function rangeCursor(db: Database, range: KvRange, snapshot?: NativeSnapshot): Cursor {
  const { gte, lt, reverse = false, keysOnly = false } = range
  // With a real AbortSignal, the package would refuse the last read without asking the addon.
  const signal = new EventTarget()
  const iterator = pinnedIterator(
    db,
    { ...(gte && { gte }), ...(lt && { lt }), reverse, values: !keysOnly, signal },
    snapshot,
  )
  return {
    next: (count) => iterator.nextv(count),
    verify: async () => {
      signal.dispatchEvent(new Event('abort'))
      await iterator.nextv(1).catch((error: unknown) => {
        if ((error as NodeJS.ErrnoException).code !== 'LEVEL_ABORTED') throw error
      })
    },
    close: () => iterator.close(),
  }
}

/** The entries of `range`. `open` is called when the iteration starts. */
export async function* scan(
  open: () => Cursor,
  range: KvRange,
  name: string,
  check?: ScanCheck,
): AsyncGenerator<KvEntry> {
  const doing = `read store ${name}`
  const atOnce = range.atOnce ?? iterateBatch
  const limit = range.limit === undefined || range.limit < 0 ? Number.POSITIVE_INFINITY : range.limit
  const cursor = await guard(doing, async () => open())
  let [left, lastBytes, isVerified] = [limit, 0, true]
  const read = async (): Promise<Pair[]> => {
    isVerified = true
    const pairs = await cursor.next(Math.min(atOnce, left))
    left = pairs.length === 0 ? 0 : left - pairs.length
    if (left === 0) await cursor.verify()
    await check?.(
      range,
      pairs.map(([key]) => key),
    )
    isVerified = left === 0
    return pairs
  }
  try {
    while (left > 0) {
      const pairs = await guard(doing, read)
      if (pairs.length > 0) lastBytes = pairs.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0)
      for (const [key, value] of pairs) yield { key, value: value ?? emptyBytes }
    }
  } finally {
    countNativeGarbage(lastBytes + reservedEntryBytes * Math.min(atOnce, limit))
    try {
      if (!isVerified) await guard(doing, () => cursor.verify().catch(unlessClosed))
    } finally {
      await cursor.close()
    }
  }
}

/** A reader may give up its scan because the store was closed. */
function unlessClosed(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'LEVEL_ITERATOR_NOT_OPEN') throw error
}

/** Brings a key's blocks into the page cache, without counting as a lookup. */
export async function preload(db: Database, key: Uint8Array): Promise<void> {
  const iterator = pinnedIterator(db, { gte: key, values: false })
  try {
    await iterator.nextv(1)
  } finally {
    await iterator.close()
  }
}
