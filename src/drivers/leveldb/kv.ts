/**
 * The ordered key-value store port over LevelDB (package `level`).
 *
 * Assumptions, checked in LevelDB's source and tested: a batch is one atomic log record; a `sync` write fsyncs the log;
 * a flush needs proof (flush.ts); a second process gets LOCKED. Node cannot enable read checksums, so callers must
 * checksum their values or scan for corruption.
 */

import { mkdir, readdir, rename, rm, stat, symlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Level } from 'level'
import { emptyBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { changeNames, isThere, makeDirectory, syncDirectory } from '../fs/files.ts'
import { checkLevel, Damage } from './check.ts'
import { copyTables } from './copy-tables.ts'
import { LevelFlusher } from './flush.ts'
import { Lookups } from './lookups.ts'
import { memoryOptions } from './memory.ts'
import { countNativeGarbage, reservedEntryBytes } from './native-garbage.ts'
import { repairLevel } from './repair.ts'
import { findCorruption } from './corruption-scan.ts'
import { UncheckedTables } from './tables/unchecked.ts'
import { type ScanCheck, VerifiedStore } from './tables/verified-store.ts'
import type { Kv, KvEntry, KvFactory, KvOperation, KvRange, KvSnapshot } from '../../ports/kv.ts'

type Database = Level<Uint8Array, Uint8Array>
type LevelSnapshot = ReturnType<Database['snapshot']>

/** Entries fetched from an iterator at once: amortizes the crossing into native code. */
const iterateBatch = 512
/** Bytes an iterator may hold: bounds the memory of a scan over large values. */
const iterateBytesMax = 256 * 1024
/** Open tables per store. LevelDB maps each 2 MiB table, so this limits a scan's resident memory to about 300 MiB. */
const openFilesMax = 160
/** Table data that `check` reads by default: a few seconds' worth. Further tables get only a structure check. */
const checkedBytesMax = 1024 * 1024 * 1024
const corruptAdvice = 'restore the directory or replace it'

function rangeOptions(range: KvRange, snapshot: LevelSnapshot | undefined) {
  return {
    ...(range.gte === undefined ? {} : { gte: range.gte }),
    ...(range.lt === undefined ? {} : { lt: range.lt }),
    reverse: range.reverse ?? false,
    limit: range.limit ?? -1,
    values: range.keysOnly !== true,
    highWaterMarkBytes: iterateBytesMax,
    ...(snapshot === undefined ? {} : { snapshot }),
  }
}

async function* iterateLevel(
  db: Database,
  range: KvRange,
  snapshot: LevelSnapshot | undefined,
  name: string,
  check: ScanCheck | undefined,
): AsyncGenerator<KvEntry> {
  const iterator = db.iterator(rangeOptions(range, snapshot))
  const atOnce = range.atOnce ?? iterateBatch
  let lastBytes = 0
  try {
    for (;;) {
      const entries = await guard(`read store ${name}`, () => iterator.nextv(atOnce))
      const isAtLimit = entries.length === 0 && iterator.count === range.limit
      if (check !== undefined && !isAtLimit)
        await guard(`read store ${name}`, () =>
          check(
            range,
            entries.map(([key]) => key),
          ),
        )
      if (entries.length === 0) return
      lastBytes = entries.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0)
      for (const [key, value] of entries) yield { key, value: value ?? emptyBytes }
    }
  } finally {
    await iterator.close()
    countNativeGarbage(lastBytes + reservedEntryBytes * Math.min(atOnce, iterator.limit))
  }
}

function saysFull(reason: string): boolean {
  return /no space left|disk quota exceeded/i.test(reason)
}

/** Runs `work` and maps its errors to NO_SPACE, CORRUPT or IO, prefixed with `doing`. */
async function guard<T>(doing: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const cause = error instanceof Error ? (error.cause ?? error) : error
    const reason = cause instanceof Error ? cause.message : String(cause)
    if (reason.startsWith('Corruption') || error instanceof Damage) {
      throw new StoreError('CORRUPT', `${doing}: ${reason}; ${corruptAdvice}`, { cause: error })
    }
    throw new StoreError(saysFull(reason) ? 'NO_SPACE' : 'IO', `${doing}: ${reason}`, { cause: error })
  }
}

/**
 * A chained batch needs a tenth of the main-thread time of an array batch, which clones each operation and reads its
 * fields from native code. Both are atomic.
 */
async function writeBatch(db: Database, operations: readonly KvOperation[], sync: boolean): Promise<void> {
  const batch = db.batch()
  let bytes = 0
  for (const operation of operations) {
    bytes += operation.key.length + (operation.type === 'put' ? operation.value.length : 0)
    if (operation.type === 'put') batch.put(operation.key, operation.value)
    else batch.del(operation.key)
  }
  await batch.write({ sync })
  countNativeGarbage(bytes)
}

/** The package's types leave these methods out. */
interface WithTables {
  approximateSize(start: Uint8Array, end: Uint8Array): Promise<number>
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>
}

function wrap(db: Database, name: string, check?: ScanCheck): Kv {
  const snapshotOf = (snapshot: LevelSnapshot): KvSnapshot => ({
    get: (key) => guard(`read store ${name}`, () => db.get<Uint8Array, Uint8Array>(key, { snapshot })),
    iterate: (range) => iterateLevel(db, range, snapshot, name, check),
    close: () => snapshot.close(),
  })
  const lookups = new Lookups(db)
  const flusher = new LevelFlusher(db)
  const tables = db as unknown as WithTables
  return {
    tables: {
      bytes: ({ gte, lt }) => guard(`measure store ${name}`, () => tables.approximateSize(gte, lt)),
      compact: ({ gte, lt }) => guard(`compact store ${name}`, () => tables.compactRange(gte, lt)),
    },
    get: (key) => guard(`read store ${name}`, () => lookups.get(key)),
    getSync: (key) => db.getSync(key),
    batch: (operations, options) =>
      guard(`write store ${name}`, () => flusher.write(() => writeBatch(db, operations, options.sync))),
    iterate: (range) => iterateLevel(db, range, undefined, name, check),
    snapshot: () => snapshotOf(db.snapshot()),
    flush: () => guard(`flush store ${name}`, () => flusher.flush()),
    close: () => guard(`close store ${name}`, () => db.close()),
  }
}

async function wrapVerified(db: Database, name: string, unchecked: UncheckedTables): Promise<Kv> {
  const doing = `read store ${name}`
  try {
    return await guard(doing, () =>
      VerifiedStore.over({
        directory: db.location,
        unchecked,
        plain: (check) => wrap(db, name, check),
        preload: (key) => db.has(key),
        guard: (work) => guard(doing, work),
      }),
    )
  } catch (error) {
    await db.close()
    throw error
  }
}

function openError(error: unknown, name: string, location: string): StoreError {
  const cause = error instanceof Error ? error.cause : undefined
  const code = (cause as { code?: unknown } | undefined)?.code
  const reason = cause instanceof Error ? cause.message : String(error)
  if (code === 'LEVEL_LOCKED') {
    return new StoreError(
      'LOCKED',
      `open ${location}: another process has locked it; stop that process or use another directory`,
      {
        cause: error,
      },
    )
  }
  if (code === 'LEVEL_CORRUPTION') {
    return new StoreError('CORRUPT', `open store ${name} in ${location}: ${reason}; ${corruptAdvice}`, {
      cause: error,
    })
  }
  const full = saysFull(reason)
  const advice = full ? '; free some space' : ''
  return new StoreError(full ? 'NO_SPACE' : 'IO', `open store ${name} in ${location}: ${reason}${advice}`, {
    cause: error,
  })
}

export interface LevelOptions {
  /** Memtable size; up to twice as much memory is used. A larger one absorbs overwrites and reduces compaction. */
  readonly writeBufferBytes?: number
  readonly openFiles?: number
  /** Chooses the stores whose reads are verified (tables/verified-store.ts). */
  readonly isVerified?: (name: string) => boolean
}

/**
 * Tests the lock of `name` by opening an empty store whose LOCK links to it. LevelDB has no lock API, and opening a
 * damaged store can abort the process (a compaction assertion on key order).
 */
async function probeLock(directory: string, name: string): Promise<void> {
  // A relative target would be resolved from the link's own directory.
  const lock = resolve(directory, name, 'LOCK')
  if (!(await stat(lock).then(Boolean, () => false))) return
  const location = join(directory, `${name}.probe`)
  await rm(location, { recursive: true, force: true })
  try {
    await mkdir(location)
    await symlink(lock, join(location, 'LOCK'))
    const db = new Level(location)
    await db.open()
    await db.close()
  } catch (error) {
    throw openError(error, name, join(directory, name))
  } finally {
    await rm(location, { recursive: true, force: true })
  }
}

async function* corruptionIn(location: string, name: string, isOpen: boolean): AsyncGenerator<string | undefined> {
  const found = findCorruption(location, isOpen)
  for (;;) {
    const next = await guard(`scan store ${name} for corruption`, () => found.next())
    if (next.done === true) return
    yield next.value
  }
}

async function removeStore(directory: string, name: string): Promise<void> {
  // Rename first: after a crash, a partly deleted store could open as an older or empty one.
  const doomed = join(directory, `${name}.removed`)
  await rm(doomed, { recursive: true, force: true })
  if (await isThere(join(directory, name))) await rename(join(directory, name), doomed)
  await syncDirectory(directory)
  await rm(doomed, { recursive: true, force: true })
}

/** Stores below `directory`, one subdirectory each. */
export function createLevelFactory(directory: string, options: LevelOptions = {}): KvFactory {
  return {
    open: async (name) => {
      const location = join(directory, name)
      try {
        await makeDirectory(location)
        await syncDirectory(directory)
      } catch (error) {
        throw openError(error, name, location)
      }
      const unchecked = options.isVerified?.(name)
        ? await guard(`open store ${name}`, () => UncheckedTables.link(location))
        : undefined
      const db: Database = new Level(location, {
        keyEncoding: 'view',
        valueEncoding: 'view',
        ...memoryOptions(options.writeBufferBytes),
        maxOpenFiles: options.openFiles ?? openFilesMax,
      })
      try {
        await db.open()
      } catch (error) {
        throw openError(error, name, location)
      }
      return unchecked === undefined ? wrap(db, name) : wrapVerified(db, name, unchecked)
    },
    list: () =>
      guard(`list the stores in ${directory}`, async () => {
        const entries = await readdir(directory, { withFileTypes: true })
        return entries.flatMap((entry) => (entry.isDirectory() ? [entry.name] : [])).sort()
      }),
    destroy: (name) => guard(`remove store ${name}`, () => removeStore(directory, name)),
    rename: (from, to) =>
      guard(`rename store ${from}`, async () => {
        if (!(await isThere(join(directory, from)))) return false
        await removeStore(directory, to)
        await changeNames(directory, () => rename(join(directory, from), join(directory, to)))
        return true
      }),
    copyFlushed: (from, to) =>
      guard(`copy store ${from}`, () => copyTables(join(directory, from), join(directory, to))),
    probeLock: (name) => probeLock(directory, name),
    check: (name, { whole = false, io, sampled } = {}) =>
      guard(`check store ${name}`, async () => {
        const dataBytesMax = whole ? Number.POSITIVE_INFINITY : checkedBytesMax
        return (await checkLevel(join(directory, name), dataBytesMax, io, whole ? undefined : sampled)).damage
      }),
    repair: async (name, dry) => {
      try {
        const repaired = await guard(`repair store ${name}`, () => repairLevel(join(directory, name), dry))
        // Opening the store makes LevelDB skip the damaged log records and start a new log.
        if (!dry && repaired.lost.length > 0) await (await createLevelFactory(directory, options).open(name)).close()
        return repaired
      } catch (error) {
        const { cause } = error as StoreError
        if (!(cause instanceof Damage)) throw error
        throw new StoreError('CORRUPT', `repair store ${name}: ${cause.message}: restore a backup`, { cause })
      }
    },
    scanForCorruption: (name, isOpen) => corruptionIn(join(directory, name), name, isOpen),
  }
}
