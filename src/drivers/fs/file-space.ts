/**
 * The space that files take: ahead of need, given back in part, or for its own sake (the ballast).
 *
 * Node cannot preallocate, nor give a part of a file back: util-linux `fallocate` does both when it is installed. Without it a
 * file grows as it is written, never filled with zeros.
 */

import { randomBytes } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { StoreError } from '../../model/errors.ts'
import type { FileRange } from '../../ports/extents.ts'
import { runTool } from '../system/spawner.ts'

/** Random bytes that are made at once. */
const pieceBytes = 1024 * 1024
/** The shell's exit code for a command that is not installed. */
const exitOfMissingCommand = 127

/** Gives the file its blocks; false where that cannot be done. */
async function allocate(path: string, size: number): Promise<boolean> {
  const { exitCode, output } = await runTool('fallocate', ['--length', String(size), '--', path])
  if (!/No space left|Disk quota/i.test(output)) return exitCode === 0
  throw new StoreError('NO_SPACE', `make a file of ${size} bytes: the filesystem is full; free some space`, {
    cause: new Error(output.trim()),
  })
}

/** Gives the file its blocks. Where that cannot be done it only gets its size, and grows into it as it is written. */
export async function preallocate(path: string, size: number): Promise<void> {
  if (await allocate(path, size)) return
  const handle = await open(path, 'r+')
  try {
    await handle.truncate(size)
  } finally {
    await handle.close()
  }
}

/** One shell runs `fallocate` for all ranges: a shell starts a process at less cost than Node does. */
const punchScript = `file=$1; shift
while [ $# -gt 0 ]; do fallocate --punch-hole --offset "$1" --length "$2" -- "$file" || exit; shift 2; done`

/** Gives these parts of a file back; false when the system or the filesystem has no such thing. */
export async function punch(path: string, ranges: readonly FileRange[]): Promise<boolean> {
  const places = ranges.flatMap(({ offset, length }) => [String(offset), String(length)])
  const { exitCode, output } = await runTool('sh', ['-c', punchScript, 'sh', path, ...places])
  if (exitCode === 0) return true
  if (exitCode === exitOfMissingCommand) return false
  if (/not supported|unsupported|invalid option|unrecognized|ENOENT/i.test(output)) return false
  throw new StoreError('IO', `give a part of ${path} back: ${output.trim()}`)
}

/** Makes a file larger by bytes that really take space: some filesystems promise what they do not have, or keep zeros in none. */
async function grow(handle: FileHandle, path: string, from: number, to: number): Promise<void> {
  if ((await allocate(path, to)) && (await handle.stat()).blocks * 512 >= to) return
  await handle.truncate(from)
  for (let at = from; at < to; at += pieceBytes) await handle.appendFile(randomBytes(Math.min(pieceBytes, to - at)))
}

/** Gives the ballast its size; it is as it was when there is no room. */
export async function resizeBallast(path: string, bytes: number): Promise<void> {
  const handle = await open(path, 'a')
  try {
    const { size } = await handle.stat()
    try {
      if (bytes > size) await grow(handle, path, size, bytes)
      else await handle.truncate(bytes)
      // Some filesystems take or give the space only now.
      await handle.sync()
    } catch (error) {
      await handle.truncate(size)
      throw error
    }
  } finally {
    await handle.close()
  }
}
