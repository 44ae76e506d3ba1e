/**
 * The ordered key-value store port over LevelDB (package `level`). docs/design/leveldb.md lists the faults of that library
 * and their guards.
 *
 * Assumptions, checked in LevelDB's source and tested: a batch is one atomic log record; a `sync` write fsyncs the log;
 * a flush needs proof (flush.ts); a second process gets LOCKED. Node cannot enable read checksums, so callers must
 * checksum their values or scan for corruption.
 */

import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { StoreError } from '../../model/errors.ts'
import { changeNames, isThere, makeDirectory, syncDirectory } from '../fs/files.ts'
import { checkLevel, Damage } from './check.ts'
import { copyTables } from './copy-tables.ts'
import { type Database, openDatabase, probeLock } from './database.ts'
import { guard, openError } from './errors.ts'
import { memoryOptions } from './memory.ts'
import { plainStore } from './plain-store.ts'
import { preload } from './reads/scan.ts'
import { repairLevel } from './repair.ts'
import { findCorruption } from './corruption-scan.ts'
import { StaleKeys } from './tables/stale-keys.ts'
import { UncheckedTables } from './tables/unchecked.ts'
import { VerifiedStore } from './tables/verified-store.ts'
import type { Kv, KvFactory } from '../../ports/kv.ts'

/** Open tables per store. LevelDB maps each 2 MiB table, so this limits a scan's resident memory to about 300 MiB. */
const openFilesMax = 160
/** Table data that `check` reads by default: a few seconds' worth. Further tables get only a structure check. */
const checkedBytesMax = 1024 * 1024 * 1024

function wrapVerified(db: Database, name: string, bufferBytes: number, unchecked: UncheckedTables): Promise<Kv> {
  const doing = `read store ${name}`
  return guard(doing, () =>
    VerifiedStore.over({
      directory: db.location,
      unchecked,
      bufferBytes,
      plain: (check) => plainStore(db, name, bufferBytes, check),
      preload: (key) => preload(db, key),
      guard: (work) => guard(doing, work),
    }),
  )
}

export interface LevelOptions {
  /** Memtable size; up to twice as much memory is used. A larger one absorbs overwrites and reduces compaction. */
  readonly writeBufferBytes?: number
  readonly openFiles?: number
  /** Chooses the stores whose reads are verified (tables/verified-store.ts). */
  readonly isVerified?: (name: string) => boolean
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

async function openStore(directory: string, name: string, options: LevelOptions): Promise<Kv> {
  const location = join(directory, name)
  const doing = `open store ${name}`
  try {
    await makeDirectory(location)
    await syncDirectory(directory)
  } catch (error) {
    throw openError(error, name, location)
  }
  // Both come first, because LevelDB may begin a compaction as it opens.
  const unchecked = options.isVerified?.(name) ? await guard(doing, () => UncheckedTables.link(location)) : undefined
  const staleKeys = await StaleKeys.survey(location)
  const memory = memoryOptions(options.writeBufferBytes)
  const db = await openDatabase(name, location, { ...memory, maxOpenFiles: options.openFiles ?? openFilesMax })
  try {
    const bufferBytes = memory.writeBufferSize
    return await staleKeys.rewriteIn(
      unchecked === undefined
        ? plainStore(db, name, bufferBytes)
        : await wrapVerified(db, name, bufferBytes, unchecked),
    )
  } catch (error) {
    await db.close()
    throw error
  }
}

/** Stores below `directory`, one subdirectory each. */
export function createLevelFactory(directory: string, options: LevelOptions = {}): KvFactory {
  return {
    open: (name) => openStore(directory, name, options),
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
