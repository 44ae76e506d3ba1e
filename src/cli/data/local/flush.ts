/**
 * Makes local files and directory entries durable.
 *
 * One fsync per file costs one journal commit per file. Many files are therefore flushed by one syncfs(2) per filesystem,
 * which Node reaches only through `sync -f`. Where that is not available or not reliable, each file gets an fsync.
 */

import { execFile } from 'node:child_process'
import { open, statfs } from 'node:fs/promises'
import { promisify } from 'node:util'
import { forEachBounded, uninterrupted } from '../transfer/bounded.ts'
import { encodeName } from './names.ts'

/** syncfs also waits for what other programs wrote, so up to this many paths are flushed one by one. */
const fsyncsMax = 4
const fsyncsAtOnce = 16

/** ext4, XFS, Btrfs, F2FS, ZFS, tmpfs and overlayfs. FUSE, for one, does not pass syncfs on to its server. */
const typesWithSyncfs: ReadonlySet<number> = new Set([
  0xef53, 0x58465342, 0x9123683e, 0xf2f52010, 0x2fc12fc1, 0x01021994, 0x794c7630,
])

export async function flushFile(path: string): Promise<void> {
  const handle = await open(encodeName(path), 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** A directory that is gone, may not be read, or lies on a filesystem without directory fsync cannot be flushed. */
export async function flushDirectory(path: string): Promise<void> {
  await flushFile(path).catch((error: NodeJS.ErrnoException) => {
    if (!['ENOENT', 'EACCES', 'EINVAL', 'ENOTSUP'].includes(error.code ?? '')) throw error
  })
}

/** False if the filesystem was not flushed. The caller's fsyncs then report an I/O error with its file. */
async function flushFilesystem(path: string): Promise<boolean> {
  if (process.platform !== 'linux' || !path.isWellFormed()) return false
  try {
    if (!typesWithSyncfs.has((await statfs(path)).type)) return false
    await promisify(execFile)('sync', ['-f', '--', path])
    return true
  } catch {
    return false
  }
}

/** Flushes paths, given with their device numbers. `flushOne` is called for each path that no syncfs covered. */
export async function flushAll(
  paths: Iterable<readonly [path: string, device: number]>,
  flushOne: (path: string) => Promise<void>,
): Promise<void> {
  const byDevice = new Map<number, string[]>()
  for (const [path, device] of paths) {
    const group = byDevice.get(device) ?? []
    group.push(path)
    byDevice.set(device, group)
  }
  for (const group of byDevice.values()) {
    // The shortest path is the least likely to have been removed.
    const shortest = group.reduce((a, b) => (b.length < a.length ? b : a))
    if (group.length > fsyncsMax && (await flushFilesystem(shortest))) continue
    await forEachBounded(group, fsyncsAtOnce, uninterrupted, flushOne)
  }
}
