/**
 * Read-only access to the disk of a stopped storage node.
 *
 * Opening LevelDB writes files, so the index is opened in a shadow: a temporary directory with symlinks to the
 * immutable tables and copies of the small files. The shadow's LOCK links to the real one. A node therefore cannot
 * start meanwhile, and a running node causes LOCKED.
 */

import { copyFile, mkdir, mkdtemp, readdir, rm, stat, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../ports/extents.ts'
import type { Kv } from '../../ports/kv.ts'
import { listExtents, withExtentPath } from './extent-names.ts'
import { fileError, isFull, systemCode } from '../../model/disks/file-errors.ts'
import { createLevelFactory } from '../leveldb/kv.ts'
import { checkLevel, type LevelCheck } from '../leveldb/check.ts'
import { openWithFinalizer } from './open-file.ts'

function refuse(): Promise<never> {
  return Promise.reject(new StoreError('IO', 'the disk is open read-only'))
}

export function readExtentFiles(directory: string): ExtentFiles {
  const sizeOf = async (number: number): Promise<number | undefined> => {
    try {
      return (await withExtentPath(directory, number, (path) => stat(path))).size
    } catch (error) {
      if (systemCode(error) === 'ENOENT') return undefined
      throw fileError(error, `read ${directory}`)
    }
  }
  const openFile = async (number: number): Promise<ExtentFile> => {
    try {
      const handle = await withExtentPath(directory, number, (path) => openWithFinalizer(path, 'r'))
      const { size } = await handle.stat()
      const read = async (into: Uint8Array, offset: number): Promise<number> => {
        let at = 0
        while (at < into.length) {
          const { bytesRead } = await handle.read(into, at, into.length - at, offset + at)
          if (bytesRead === 0) break
          at += bytesRead
        }
        return at
      }
      return { number, size, write: refuse, sync: refuse, read, close: () => handle.close() }
    } catch (error) {
      throw fileError(error, `open extent ${number} in ${directory}`)
    }
  }
  return {
    alignment: 4096,
    mode: 'buffered',
    list: () => listExtents(directory),
    sizeOf,
    open: openFile,
    create: refuse,
    rename: refuse,
    remove: refuse,
    arena: (size) => new Uint8Array(size),
    space: refuse,
  }
}

/** A locked, read-only view of a disk's index. */
export interface IndexShadow {
  /** The result of checking all its files. */
  readonly check: LevelCheck
  /** Undefined when it is missing, damaged, or does not open. */
  readonly kv: Kv | undefined
  /** Why there is no `kv`. */
  readonly reason: string
  close(): Promise<void>
}

/** Makes `shadow` a view of the LevelDB in `source`. */
async function link(source: string, shadow: string): Promise<void> {
  await mkdir(shadow)
  for (const name of await readdir(source)) {
    if (/^\d+\.(ldb|sst)$/.test(name)) await symlink(resolve(source, name), join(shadow, name))
    else if (/^(CURRENT|MANIFEST-\d+|\d+\.log)$/.test(name)) await copyFile(join(source, name), join(shadow, name))
  }
}

async function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  )
}

/** Locks the LevelDB in `source` through an empty one in `place`. A read-only filesystem needs no lock. */
async function takeLock(directory: string, source: string, place: string): Promise<Kv | undefined> {
  if (!(await exists(join(source, 'LOCK')))) return undefined
  await mkdir(join(place, 'lock'))
  await symlink(resolve(source, 'LOCK'), join(place, 'lock', 'LOCK'))
  try {
    return await createLevelFactory(place).open('lock')
  } catch (error) {
    if (isStoreError(error) && /read-only file ?system/i.test(error.message)) return undefined
    if (!isStoreError(error) || error.code !== 'LOCKED') throw error
    throw new StoreError('LOCKED', `disk ${directory} is in use by another process: stop its node first`, {
      cause: error,
    })
  }
}

function isOutOfSpace(error: unknown): boolean {
  return isFull(error) || (isStoreError(error) && error.code === 'NO_SPACE')
}

/** Locks and opens a disk's index. Throws LOCKED, IO, or NO_SPACE if the temporary directory is full. */
export async function openIndexShadow(directory: string, name: string): Promise<IndexShadow> {
  try {
    return await makeShadow(directory, name)
  } catch (error) {
    if (!isOutOfSpace(error)) throw error
    const message = `inspect disk ${directory}: no space for temporary files in ${tmpdir()}; set TMPDIR to a directory with free space`
    throw new StoreError('NO_SPACE', message, { cause: error })
  }
}

async function makeShadow(directory: string, name: string): Promise<IndexShadow> {
  const source = join(directory, name)
  const place = await mkdtemp(join(tmpdir(), 'holdfast-inspect-'))
  let lock: Kv | undefined
  try {
    lock = await takeLock(directory, source, place)
    const check = await checkLevel(source, Number.POSITIVE_INFINITY)
    let kv: Kv | undefined
    let reason = check.damage ?? ''
    if (!(await exists(join(source, 'CURRENT')))) reason = check.damage ?? 'there is none'
    else if (check.damage === undefined) {
      await link(source, join(place, name))
      kv = await createLevelFactory(place)
        .open(name)
        .catch((error: unknown) => {
          if (isOutOfSpace(error)) throw error
          reason = error instanceof Error ? error.message : String(error)
          return undefined
        })
    }
    const close = async (): Promise<void> => {
      await kv?.close()
      await lock?.close()
      await rm(place, { recursive: true, force: true })
    }
    return { check, kv, reason, close }
  } catch (error) {
    await lock?.close()
    await rm(place, { recursive: true, force: true })
    throw error
  }
}
