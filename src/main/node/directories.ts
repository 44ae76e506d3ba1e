/** The drivers for the data directory and the disks of `holdfast server`. */

import { readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { changeNames, createFiles } from '../../drivers/fs/files.ts'
import { filesystemSpace } from '../../drivers/fs/filesystem-space.ts'
import { createFolder, ignoring, withFileError } from '../../drivers/fs/folder.ts'
import type { DataDirectory, DiskDirectory } from '../../server/directories.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { unlessHung } from './disks/hung-disks.ts'
import { metaStores } from './meta-stores.ts'

async function namesIn(path: string): Promise<string[]> {
  return (await withFileError(`list ${path}`, ignoring('ENOENT', readdir(path)))) ?? []
}

export function dataDirectory(path: string): DataDirectory {
  const at = (name: string): string => join(path, name)
  const move = (from: string, to: string): Promise<void> => changeNames(path, () => rename(at(from), at(to)))
  return {
    path,
    list: () => namesIn(path),
    isEmpty: async (name) => (await namesIn(at(name))).length === 0,
    metaStores: (name) => metaStores(at(name)),
    rename: (from, to) => withFileError(`rename ${at(from)}`, move(from, to)),
    remove: (name) => withFileError(`remove ${at(name)}`, rm(at(name), { recursive: true, force: true })),
  }
}

export function diskDirectory(path: string): DiskDirectory {
  const [files, backups] = [createFiles(path), createFolder(join(path, backupFolderName))]
  // Each use of a disk begins with one of the guarded calls.
  return {
    path,
    files: { ...files, read: (name) => unlessHung(path, () => files.read(name)) },
    backups: { ...backups, list: () => unlessHung(path, () => backups.list()) },
    space: async () => {
      const { free, total } = await withFileError(
        `disk ${path}`,
        unlessHung(path, () => filesystemSpace(path)),
      )
      const { dev } = await withFileError(`disk ${path}`, stat(path))
      return { freeBytes: free, totalBytes: total, device: dev }
    },
  }
}
