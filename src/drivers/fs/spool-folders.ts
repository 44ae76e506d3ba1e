/** The spools of an NBD gateway, as folders below one private directory. */

import {
  closeSync,
  constants,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  unlinkSync,
  writevSync,
} from 'node:fs'
import { rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { StoreError } from '../../model/errors.ts'
import type { SpoolFolder, SpoolFolders } from '../../ports/files.ts'

/** systemd and logins fail when /run is full, so a spool leaves a quarter of it, and at most this. */
const reserveBytesMax = 256 * 1024 * 1024

function unlessMissing<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

function writeWhole(descriptor: number, parts: readonly Uint8Array[]): void {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  if (writevSync(descriptor, parts) < length) throw new StoreError('NO_SPACE', 'the filesystem of the spool is full')
}

function overwriteFile(folder: string, name: string, bytes: Uint8Array): void {
  const open = (): number => openSync(join(folder, name), constants.O_WRONLY | constants.O_CREAT, 0o600)
  let descriptor = unlessMissing(open)
  if (descriptor === undefined) {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    descriptor = open()
  }
  try {
    writeWhole(descriptor, [bytes])
  } finally {
    closeSync(descriptor)
  }
}

function folderAt(root: string, path: string, bootId: string): SpoolFolder {
  return {
    bootId,
    list: () => unlessMissing(() => readdirSync(path)) ?? [],
    read: (name) => unlessMissing(() => readFileSync(join(path, name))),
    create: (name) => {
      const descriptor = openSync(join(path, name), 'w', 0o600)
      return { append: (parts) => writeWhole(descriptor, parts), close: () => closeSync(descriptor) }
    },
    overwrite: (name, bytes) => {
      try {
        overwriteFile(path, name, bytes)
      } catch (cause) {
        if ((cause as NodeJS.ErrnoException).code !== 'ENOSPC') throw cause
        throw new StoreError('NO_SPACE', `the filesystem of ${root} is full: free some space there`, { cause })
      }
    },
    remove: (name) => unlessMissing(() => unlinkSync(join(path, name))),
    removeAll: () => rmSync(path, { recursive: true, force: true }),
    hasRoom: (bytes) => {
      const { bavail, blocks, bsize } = unlessMissing(() => statfsSync(root)) ?? { bavail: 0, blocks: 0, bsize: 0 }
      // A tmpfs without a limit reports no blocks.
      return blocks === 0 || bavail * bsize - bytes >= Math.min(reserveBytesMax, (blocks * bsize) / 4)
    },
  }
}

/** Creates `root`. Throws if it cannot, if others could put writes into it, or if the system has no boot id. */
export function openSpoolFolders(root: string): SpoolFolders {
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  mkdirSync(root, { recursive: true, mode: 0o700 })
  const found = lstatSync(root)
  if (!found.isDirectory() || found.uid !== process.getuid?.() || (found.mode & 0o022) !== 0) {
    throw new StoreError('USAGE', `${root} must be a directory that only this user can write to`)
  }
  return {
    names: () =>
      (unlessMissing(() => readdirSync(root, { withFileTypes: true })) ?? [])
        .filter((entry) => entry.isDirectory())
        .map(({ name }) => name),
    removeIfEmpty: () => rmdir(root).catch(() => undefined),
    folder: (volume) => folderAt(root, join(root, volume), bootId),
  }
}
