/**
 * The Files port over node:fs: small whole files in one directory. `write` is atomic: temporary file, fsync, rename,
 * directory fsync. Temporary files left by a crash are not listed, and the next write overwrites them.
 */

import { constants } from 'node:fs'
import { mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import type { Files } from '../../ports/files.ts'
import { filesystemSpace } from './filesystem-space.ts'
import { openNoteFile } from './note-file.ts'

const temporarySuffix = '.tmp'

/** Makes creates, renames and deletes in `directory` durable. */
export async function syncDirectory(directory: string): Promise<void> {
  const handle = await open(directory, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Runs `change` and fsyncs `directory`. Opens the directory first, so that EMFILE cannot leave a change unsynced. */
export async function changeNames(directory: string, change: () => Promise<void>): Promise<void> {
  const handle = await open(directory, 'r')
  try {
    await change()
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Durably renames `name` to `NAME.damaged-N`. Returns the new path, or undefined if `name` does not exist. */
export async function setAside(directory: string, name: string): Promise<string | undefined> {
  const from = join(directory, name)
  if (!(await isThere(from))) return undefined
  let number = 1
  while (await isThere(`${from}.damaged-${number}`)) number++
  const to = `${from}.damaged-${number}`
  await changeNames(directory, () => rename(from, to))
  return to
}

/**
 * Like `mkdir -p`. Node's `recursive` option loops forever if mkdir returns ENOENT in an existing directory (/proc).
 */
export async function makeDirectory(directory: string): Promise<void> {
  const missing: string[] = []
  for (let at = resolve(directory); !(await isThere(at)); at = dirname(at)) missing.push(at)
  for (const path of missing.reverse()) {
    await mkdir(path).catch((error: unknown) => {
      // Another process created it meanwhile.
      if (systemCode(error) !== 'EEXIST') throw error
    })
  }
}

/** False only for ENOENT. Other errors are thrown. */
export async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path)
    return true
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return false
    throw error
  }
}

async function guard<T>(doing: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw fileError(error, doing)
  }
}

async function writeNew(path: string, bytes: Uint8Array): Promise<void> {
  const handle = await open(path, 'w')
  try {
    let at = 0
    while (at < bytes.length) at += (await handle.write(bytes, at, bytes.length - at, at)).bytesWritten
    await handle.sync()
  } finally {
    await handle.close()
  }
}

const inPlace = constants.O_RDWR | constants.O_DSYNC

/** O_DSYNC makes each write durable. The close is not awaited, because a Raft vote waits for this write. */
async function overwriteWhole(path: string, bytes: Uint8Array): Promise<void> {
  const handle = await open(path, inPlace)
  try {
    let at = 0
    while (at < bytes.length) at += (await handle.write(bytes, at, bytes.length - at, at)).bytesWritten
  } finally {
    handle.close().catch(() => undefined)
  }
}

/** `directory` is created on the first write. */
export function createFiles(directory: string): Files {
  return {
    read: (name) =>
      guard(`read ${join(directory, name)}`, async () => {
        try {
          return await readFile(join(directory, name))
        } catch (error) {
          if (systemCode(error) === 'ENOENT') return undefined
          throw error
        }
      }),
    write: (name, bytes) =>
      guard(`write ${join(directory, name)}`, async () => {
        await makeDirectory(directory)
        const path = join(directory, name)
        await writeNew(path + temporarySuffix, bytes)
        await changeNames(directory, () => rename(path + temporarySuffix, path))
      }),
    overwrite: (name, bytes) =>
      guard(`write ${join(directory, name)}`, async () => {
        const path = join(directory, name)
        try {
          await overwriteWhole(path, bytes)
        } catch (error) {
          if (systemCode(error) !== 'ENOENT') throw error
          await makeDirectory(directory)
          await writeNew(path, bytes)
          await syncDirectory(directory)
        }
      }),
    openNote: (name) => guard(`open ${join(directory, name)}`, () => openNoteFile(join(directory, name))),
    remove: (name) =>
      guard(`remove ${join(directory, name)}`, async () => {
        await rm(join(directory, name), { force: true })
        await syncDirectory(directory)
      }),
    list: () =>
      guard(`list ${directory}`, async () => {
        try {
          const entries = await readdir(directory, { withFileTypes: true })
          return entries
            .filter((e) => e.isFile() && !e.name.endsWith(temporarySuffix))
            .map((e) => e.name)
            .sort()
        } catch (error) {
          if (systemCode(error) === 'ENOENT') return []
          throw error
        }
      }),
    capacityBytes: () => guard(`read the size of ${directory}`, async () => (await filesystemSpace(directory)).total),
    freeBytes: () =>
      guard(`read the free space of ${directory}`, async () => {
        const space = await filesystemSpace(directory).catch(async () => {
          await makeDirectory(directory)
          return filesystemSpace(directory)
        })
        return space.free
      }),
  }
}
