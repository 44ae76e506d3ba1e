/** The `Folder` port on a real directory. Only the owner can read what it creates. */

import { type FileHandle, mkdir, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { FileReader, FileWriter, Folder, FolderEntry } from '../../ports/folder.ts'
import { collectYoung } from '../system/collector.ts'
import { changeNames, syncDirectory } from './files.ts'
import { openWithFinalizer } from './open-file.ts'

const uncollectedBytesMax = 4 * 1024 * 1024
let uncollectedBytes = 0

/**
 * Streaming a file makes many buffers and few other objects. V8 would collect them only after 64 MiB, and glibc would then
 * keep that memory.
 */
function countBuffer(bytes: number): void {
  uncollectedBytes += bytes
  if (uncollectedBytes < uncollectedBytesMax) return
  uncollectedBytes = 0
  collectYoung()
}

/** Resolves to undefined if `work` fails with that system error. */
export function ignoring<T>(code: string, work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (systemCode(error) === code) return undefined
    throw error
  })
}

/** Turns a system error into a typed one. */
export function withFileError<T>(doing: string, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw isStoreError(error) ? error : fileError(error, doing)
  })
}

async function list(path: string, isWanted?: (name: string) => boolean): Promise<FolderEntry[]> {
  const entries: FolderEntry[] = []
  for (const name of (await ignoring('ENOENT', readdir(path))) ?? []) {
    if (isWanted?.(name) === false) continue
    const found = await ignoring('ENOENT', stat(join(path, name)))
    if (found?.isFile() === true) entries.push({ name, bytes: found.size })
  }
  return entries
}

async function openReader(file: string): Promise<FileReader> {
  const handle = await openWithFinalizer(file, 'r')
  return {
    read: async (lengthMax) => {
      countBuffer(lengthMax)
      const reading = handle.read(new Uint8Array(lengthMax), 0, lengthMax, null)
      const { buffer, bytesRead } = await withFileError(`read ${file}`, reading)
      return buffer.subarray(0, bytesRead)
    },
    close: () => withFileError(`close ${file}`, handle.close()),
  }
}

async function syncNamed(handle: FileHandle, file: string): Promise<void> {
  await handle.datasync()
  const [opened, named] = await Promise.all([handle.stat(), ignoring('ENOENT', stat(file))])
  if (named?.ino !== opened.ino || named.dev !== opened.dev)
    throw new StoreError('IO', `sync ${file}: the file was deleted, moved or replaced`)
}

async function createWriter(path: string, file: string): Promise<FileWriter> {
  await ignoring('EEXIST', mkdir(path, { mode: 0o700 }))
  await syncDirectory(dirname(path))
  const handle = await openWithFinalizer(file, 'w', 0o600)
  await syncDirectory(path).catch(async (error: unknown) => {
    await handle.close()
    throw error
  })
  return {
    append: (bytes) => {
      countBuffer(bytes.length)
      return withFileError(`write ${file}`, handle.writeFile(bytes))
    },
    sync: () => withFileError(`sync ${file}`, syncNamed(handle, file)),
    close: () => withFileError(`close ${file}`, handle.close()),
  }
}

export function createFolder(path: string): Folder {
  const at = (name: string): string => join(path, name)
  const move = (from: string, to: string): Promise<void> => changeNames(path, () => rename(at(from), at(to)))
  return {
    list: (isWanted) => withFileError(`list ${path}`, list(path, isWanted)),
    open: (name) => withFileError(`open ${at(name)}`, openReader(at(name))),
    create: (name) => withFileError(`create ${at(name)}`, createWriter(path, at(name))),
    rename: (from, to) => withFileError(`rename ${at(from)}`, move(from, to)),
    remove: (name) => withFileError(`remove ${at(name)}`, rm(at(name), { force: true })),
  }
}
