/** The drivers for the data directory and the disks of `holdfast server`. */

import { lstat, readdir, rename, rm, stat, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { shellWord } from '../../base/shell-word.ts'
import { changeNames, createFiles } from '../../drivers/fs/files.ts'
import { filesystemSpace } from '../../drivers/fs/filesystem-space.ts'
import { createFolder, ignoring, withFileError } from '../../drivers/fs/folder.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { StoreError } from '../../model/errors.ts'
import type { DataDirectory, DiskDirectory } from '../../server/directories.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { onDisk, portOnDisk, unlessHung } from './disks/hung-disks.ts'
import { metaStores } from './meta-stores.ts'

async function namesIn(path: string): Promise<string[]> {
  return (await withFileError(`list ${path}`, ignoring('ENOENT', readdir(path)))) ?? []
}

/** `to` is missing or empty. Either may be a link to another filesystem, or a mount point. */
async function replace(from: string, to: string): Promise<void> {
  const isLink = (await ignoring('ENOENT', lstat(to)))?.isSymbolicLink() === true
  if (isLink && (await namesIn(to)).length === 0) await unlink(to)
  await rename(from, to).catch(async (error: unknown) => {
    if (systemCode(error) !== 'EBUSY') throw error
    const point = (await ignoring('ENOENT', stat(to))) === undefined ? from : to
    const advice = `run "umount ${shellWord(point)}", take it out of /etc/fstab, and repeat this command`
    throw new StoreError('CONDITION_FAILED', `${point} is a mount point, and cannot be replaced: ${advice}`)
  })
}

export function dataDirectory(path: string): DataDirectory {
  const at = (name: string): string => join(path, name)
  const move = (from: string, to: string): Promise<void> => changeNames(path, () => replace(at(from), at(to)))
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
    files: { ...portOnDisk(path, files), read: (name) => unlessHung(path, () => files.read(name)) },
    backups: {
      ...portOnDisk(path, backups),
      list: (isWanted) => unlessHung(path, () => backups.list(isWanted)),
      open: async (name) => portOnDisk(path, await onDisk(path, () => backups.open(name))),
      create: async (name) => portOnDisk(path, await onDisk(path, () => backups.create(name))),
    },
    space: async () => {
      const { free, total } = await withFileError(
        `disk ${path}`,
        unlessHung(path, () => filesystemSpace(path)),
      )
      const { dev } = await withFileError(
        `disk ${path}`,
        onDisk(path, () => stat(path)),
      )
      return { freeBytes: free, totalBytes: total, device: dev }
    },
  }
}
