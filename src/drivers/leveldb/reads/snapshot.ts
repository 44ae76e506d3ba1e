/**
 * A consistent view of a LevelDB. It begins as one of LevelDB's snapshots. When the guard releases that, two iterators take its
 * place, one for each direction, and all further reads share them.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { compareBytes, concatBytes, emptyBytes, equalBytes } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import type { KvEntry, KvRange } from '../../../ports/kv.ts'
import type { Database } from '../database.ts'
import { guard } from '../errors.ts'
import {
  type Cursor,
  type NativeIterator,
  type NativeSnapshot,
  type Pair,
  pinnedIterator,
  rangeCursor,
  scan,
  type ScanCheck,
} from './scan.ts'
import type { SnapshotGuard } from './snapshot-guard.ts'

/** Sorts after every key of a store. */
const lastKey = new Uint8Array(4096).fill(0xff)

/** The range of one key. */
export function rangeOf(key: Uint8Array): KvRange {
  return { gte: key, lt: concatBytes([key, Uint8Array.of(0)]), limit: 1 }
}

/** Serves any number of cursors in turns. A seek blocks the event loop, so a cursor seeks only after another one has read. */
class SharedIterator {
  readonly #iterator: NativeIterator
  readonly #isReverse: boolean
  readonly #turns = new Mutex()
  /** Finds the key at which this direction ends. */
  readonly #findEnd: () => Promise<Uint8Array>
  #end: Promise<Uint8Array> | undefined
  #reader: Cursor | undefined
  #isAtStart = true

  /** Without `opposite`, it reads in reverse. */
  constructor(db: Database, snapshot: NativeSnapshot, opposite?: SharedIterator) {
    this.#isReverse = opposite === undefined
    this.#iterator = pinnedIterator(db, { reverse: this.#isReverse }, snapshot)
    this.#findEnd = async () => {
      if (opposite === undefined) return emptyBytes
      const [last] = await opposite
        .cursor({})
        .next(1)
        .catch(() => [])
      return last === undefined ? lastKey : Uint8Array.from(last[0])
    }
  }

  cursor({ gte = emptyBytes, lt = lastKey }: KvRange): Cursor {
    /** A seek includes its target. */
    let passed = this.#isReverse ? lt : undefined
    let isOver = false
    const isInRange = ([key]: Pair): boolean =>
      this.#isReverse ? compareBytes(key, gte) >= 0 : compareBytes(key, lt) < 0
    const next = async (count: number): Promise<Pair[]> => {
      if (this.#reader !== cursor) this.#seek(passed ?? gte)
      this.#reader = cursor
      while (!isOver) {
        const pairs = await this.#iterator.nextv(count)
        const wanted = pairs.filter(isInRange)
        isOver = wanted.length < pairs.length || pairs.length === 0
        if (passed !== undefined && wanted[0] !== undefined && equalBytes(wanted[0][0], passed)) wanted.shift()
        if (wanted.length === 0) continue
        passed = Uint8Array.from((wanted.at(-1) as Pair)[0])
        return wanted
      }
      return []
    }
    const cursor: Cursor = {
      next: (count) => this.#turns.run(() => next(count)),
      verify: () => this.#turns.run(() => this.#verify()),
      close: () => Promise.resolve(),
    }
    return cursor
  }

  /** A new iterator finds its start on the thread pool. */
  #seek(key: Uint8Array): void {
    if (!this.#isAtStart || key !== (this.#isReverse ? lastKey : emptyBytes)) this.#iterator.seek(key)
    this.#isAtStart = false
  }

  /**
   * The addon reports an error when the iterator reaches its end. A seek past the last key would step back over every later
   * write beyond it, on the event loop. From the last key, the thread pool passes them 30 times faster.
   */
  async #verify(): Promise<void> {
    this.#reader = undefined
    this.#seek(await (this.#end ??= this.#findEnd()))
    while ((await this.#iterator.nextv(2)).length > 0);
  }

  close(): Promise<void> {
    return this.#iterator.close()
  }
}

export interface SnapshotParts {
  readonly db: Database
  readonly name: string
  readonly guard: SnapshotGuard
  readonly check: ScanCheck | undefined
  /** The open snapshots that have outlived LevelDB's own. */
  readonly old: Set<Snapshot>
}

export class Snapshot {
  readonly #parts: SnapshotParts
  readonly #cursors = new Set<Cursor>()
  readonly #endHold: () => void
  #native: NativeSnapshot | undefined
  #shared: readonly [forward: SharedIterator, reverse: SharedIterator] | undefined
  #failure: StoreError | undefined

  constructor(parts: SnapshotParts) {
    this.#parts = parts
    this.#native = parts.db.snapshot()
    this.#endHold = parts.guard.hold(() => this.#pin())
    if (!parts.guard.allowsSnapshot) this.#pin()
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const { db, name } = this.#parts
    const snapshot = this.#native
    // An asynchronous read would keep the snapshot open while it waits for the thread pool.
    if (snapshot !== undefined)
      return guard(`read store ${name}`, async () => db.getSync<Uint8Array, Uint8Array>(key, { snapshot }))
    for await (const { value } of this.iterate(rangeOf(key))) return value
    return undefined
  }

  async *iterate(range: KvRange): AsyncGenerator<KvEntry> {
    try {
      yield* scan(() => this.#cursor(range), range, this.#parts.name, this.#parts.check)
    } catch (error) {
      throw this.#failure ?? error
    }
  }

  #cursor(range: KvRange): Cursor {
    if (this.#shared !== undefined) return this.#shared[range.reverse === true ? 1 : 0].cursor(range)
    if (this.#native === undefined) throw new Error('the snapshot is closed')
    const cursor = rangeCursor(this.#parts.db, range, this.#native)
    this.#cursors.add(cursor)
    return { ...cursor, close: () => cursor.close().finally(() => this.#cursors.delete(cursor)) }
  }

  #pin(): undefined {
    const { db, old } = this.#parts
    const native = this.#native
    if (native !== undefined && db.status === 'open') {
      const reverse = new SharedIterator(db, native)
      this.#shared = [new SharedIterator(db, native, reverse), reverse]
      old.add(this)
    }
    this.#release()
  }

  #release(): void {
    this.#endHold()
    this.#native?.close().catch(() => undefined)
    this.#native = undefined
  }

  /** Closes the snapshot under its readers. */
  endForSpace(): void {
    const why = 'the filesystem is nearly full, and the files of this old view were freed: try again'
    this.#failure = new StoreError('NO_SPACE', `read store ${this.#parts.name}: ${why}`)
    this.close().catch(() => undefined)
  }

  async close(): Promise<void> {
    this.#release()
    this.#parts.old.delete(this)
    await Promise.all([...(this.#shared ?? []), ...this.#cursors].map((reader) => reader.close()))
  }
}
