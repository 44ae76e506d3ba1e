/**
 * Preallocation, hole punching and the ballast file. Node has no fallocate, so this runs the util-linux tool. Without
 * the tool, files are sparse and grow as they are written.
 */

import { randomBytes } from 'node:crypto'
import { type FileHandle, mkdir, open, readdir, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { StoreError } from '../../model/errors.ts'
import type { FileRange } from '../../ports/extents.ts'
import { runTool } from '../system/spawner.ts'

const spareInodes = 32
/** LevelDB creates a log, a manifest and some tables before it removes the old ones. */
const freeInodesMin = 12
const pieceBytes = 1024 * 1024
/** The shell's exit code for a command that is not installed. */
const exitOfMissingCommand = 127

/** Allocates the file's blocks. False if that is unsupported. */
async function allocate(path: string, size: number): Promise<boolean> {
  const { exitCode, output } = await runTool('fallocate', ['--length', String(size), '--', path])
  if (!/No space left|Disk quota/i.test(output)) return exitCode === 0
  throw new StoreError('NO_SPACE', `make a file of ${size} bytes: the filesystem is full; free some space`, {
    cause: new Error(output.trim()),
  })
}

/** Allocates the file's blocks, or else only sets its size. */
export async function preallocate(path: string, size: number): Promise<void> {
  if (await allocate(path, size)) return
  const handle = await open(path, 'r+')
  try {
    await handle.truncate(size)
  } finally {
    await handle.close()
  }
}

/** The types of ext4, XFS, Btrfs, F2FS, tmpfs and overlayfs. Their block counts ignore compression. */
const exactTypes = new Set([0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x0102_1994, 0x794c_7630])

/**
 * Whether a file's block count shows its holes, which Node cannot list. ZFS, and a network filesystem that may be
 * backed by it, count fewer blocks for a compressed file too.
 */
export function showsHoles(directory: string): Promise<boolean> {
  return statfs(directory).then(
    ({ type }) => exactTypes.has(type),
    () => false,
  )
}

/** The types of ext4 and XFS. On a copy-on-write filesystem, only the first write to preallocated space needs no new block. */
const inPlaceTypes = new Set([0xef53, 0x5846_5342])

export function overwritesInPlace(directory: string): Promise<boolean> {
  return statfs(directory).then(
    ({ type }) => inPlaceTypes.has(type),
    () => false,
  )
}

/** One shell runs `fallocate` for all ranges: a shell starts a process at less cost than Node does. */
const punchScript = `file=$1; shift
while [ $# -gt 0 ]; do fallocate --punch-hole --offset "$1" --length "$2" -- "$file" || exit; shift 2; done`

/** Punches holes in a file. False if that is unsupported. */
export async function punch(path: string, ranges: readonly FileRange[]): Promise<boolean> {
  const places = ranges.flatMap(({ offset, length }) => [String(offset), String(length)])
  const { exitCode, output } = await runTool('sh', ['-c', punchScript, 'sh', path, ...places])
  if (exitCode === 0) return true
  if (exitCode === exitOfMissingCommand) return false
  if (/not supported|unsupported|invalid option|unrecognized|ENOENT/i.test(output)) return false
  throw new StoreError('IO', `punch holes in ${path}: ${output.trim()}`)
}

/**
 * Grows a file with real blocks. Some filesystems overcommit space or compress zeros, so the fallback is random data.
 */
async function grow(handle: FileHandle, path: string, from: number, to: number): Promise<void> {
  if ((await allocate(path, to)) && (await handle.stat()).blocks * 512 >= to) return
  await handle.truncate(from)
  for (let at = from; at < to; at += pieceBytes) await handle.appendFile(randomBytes(Math.min(pieceBytes, to - at)))
}

/** Resizes the ballast. Restores the old size on failure. */
export async function resizeBallast(path: string, bytes: number): Promise<void> {
  const handle = await open(path, 'a')
  try {
    const { size } = await handle.stat()
    try {
      if (bytes > size) await grow(handle, path, size, bytes)
      else await handle.truncate(bytes)
      // Some filesystems allocate or free blocks only on sync.
      await handle.sync()
    } catch (error) {
      await handle.truncate(size)
      throw error
    }
  } finally {
    await handle.close()
  }
}

/** Returns `ExtentFiles.balanceInodes` for a directory. */
export function inodeBallast(directory: string): () => Promise<boolean> {
  const folder = join(directory, 'spare-inodes')
  let isComplete = false
  return async () => {
    const { files, ffree } = await statfs(directory)
    // Such a filesystem allocates inodes on demand.
    if (files === 0) return true
    const hasPlenty = ffree >= freeInodesMin + (isComplete ? 0 : spareInodes + 1)
    if (ffree < freeInodesMin) {
      isComplete = false
      const names = await readdir(folder).catch(() => [])
      for (const name of names.slice(0, freeInodesMin - ffree)) await rm(join(folder, name), { force: true })
    } else if (hasPlenty && !isComplete) {
      try {
        await mkdir(folder).catch(() => undefined)
        for (let i = 0; i < spareInodes; i++) await writeFile(join(folder, String(i)), '')
        isComplete = true
      } catch {
        // The filesystem is full or read-only. The next call tries again.
      }
    }
    return hasPlenty
  }
}
