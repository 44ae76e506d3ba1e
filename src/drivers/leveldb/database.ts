/** Opens a LevelDB, and tests its lock. */

import { mkdir, readFile, realpath, rm, stat, symlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Level } from 'level'
import { openError } from './errors.ts'
import type { MemoryOptions } from './memory.ts'

export type Database = Level<Uint8Array, Uint8Array>

type DatabaseOptions = MemoryOptions & { readonly maxOpenFiles: number }

/**
 * The real paths of the lock files that this thread holds. Closing any descriptor of a file ends the process's POSIX lock on
 * it, so LevelDB gives up the lock of an open store when it refuses to open that store again.
 */
const heldLocks = new Set<string>()

/** Returns the function that releases the claim. */
async function claimLock(name: string, location: string): Promise<() => void> {
  const lock = await realpath(join(location, 'LOCK')).catch(async () => join(await realpath(location), 'LOCK'))
  if (heldLocks.has(lock)) {
    const cause = Object.assign(new Error('already held by this process'), { code: 'LEVEL_LOCKED' })
    throw openError(new Error('locked', { cause }), name, location)
  }
  heldLocks.add(lock)
  return () => void heldLocks.delete(lock)
}

/**
 * True if a crash ended the store's first opening, so that nothing was ever written. LevelDB does not sync its first
 * MANIFEST, and replaces it before the store is open.
 */
export async function isUnfinished(location: string): Promise<boolean> {
  return (await readFile(join(location, 'CURRENT'), 'latin1').catch(() => '')) === 'MANIFEST-000001\n'
}

async function openLevel(location: string, options: DatabaseOptions): Promise<Database> {
  const db: Database = new Level(location, { keyEncoding: 'view', valueEncoding: 'view', ...options })
  try {
    await db.open()
  } catch (error) {
    const code = ((error as Error).cause as { code?: unknown } | undefined)?.code
    if (code !== 'LEVEL_CORRUPTION' || !(await isUnfinished(location))) throw error
    await rm(join(location, 'CURRENT'))
    await db.open()
  }
  return db
}

/** The directory must exist. */
export async function openDatabase(name: string, location: string, options: DatabaseOptions): Promise<Database> {
  const release = await claimLock(name, location)
  try {
    return (await openLevel(location, options)).once('closed', release)
  } catch (error) {
    release()
    throw openError(error, name, location)
  }
}

/**
 * Tests the lock of `name` by opening an empty store whose LOCK links to it. LevelDB has no lock API, and opening a
 * damaged store can abort the process (a compaction assertion on key order).
 */
export async function probeLock(directory: string, name: string): Promise<void> {
  // A relative target would be resolved from the link's own directory.
  const lock = resolve(directory, name, 'LOCK')
  if (!(await stat(lock).then(Boolean, () => false))) return
  const release = await claimLock(name, join(directory, name))
  const location = join(directory, `${name}.probe`)
  try {
    await rm(location, { recursive: true, force: true })
    await mkdir(location)
    await symlink(lock, join(location, 'LOCK'))
    const db = new Level(location)
    await db.open()
    await db.close()
  } catch (error) {
    throw openError(error, name, join(directory, name))
  } finally {
    release()
    await rm(location, { recursive: true, force: true })
  }
}
