/**
 * The temporary files that downloads are written to before they are renamed.
 *
 * A name alone never makes a file temporary. The name ends with a checksum over itself and the inode number of its
 * directory, so the same name in any other directory is a user's file. It also names the host and the process that
 * write the file, so the files of a running transfer are told from the leftovers of a killed one.
 */

import { createHash, randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { type FileHandle, lstat, open, opendir, unlink } from 'node:fs/promises'
import { hostname } from 'node:os'
import { basename } from 'node:path'
import { type Attributes, utimesValue } from './attributes.ts'
import { encodeName, joinPath } from './names.ts'

const namePattern = /^(\.holdfast-([0-9a-f]{12})-(\d{1,9})-([0-9a-f]{8})-\d+)-([0-9a-f]{12})\.part$/
/** A file that was not changed for this long is a leftover, whichever host or process wrote it. */
const abandonedMs = 24 * 3_600_000

function checksum(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12)
}

const thisHost = checksum(hostname())
/** Containers reuse process ids. */
const thisRun = randomBytes(4).toString('hex')
let created = 0

export interface Directory {
  readonly path: string
  readonly ino: number
  readonly dev: number
}

export function isTemporary(name: string, directory: Directory): boolean {
  const match = namePattern.exec(name)
  return match !== null && match[5] === checksum(`${match[1]}/${directory.ino}`)
}

function hasEnded(pid: number, run: string | undefined): boolean {
  if (pid === process.pid) return run !== thisRun
  try {
    process.kill(pid, 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

/** Never fails: a file that stays is removed by a later run. */
export async function discard(path: string): Promise<void> {
  await unlink(encodeName(path)).catch(() => undefined)
}

/** Removes a temporary file unless its writer may still be running. */
export async function removeIfLeftover(path: string): Promise<void> {
  const [, , host, pid, run] = namePattern.exec(basename(path)) ?? []
  const stats = await lstat(encodeName(path)).catch(() => undefined)
  if (stats?.isFile() !== true) return
  if ((host === thisHost && hasEnded(Number(pid), run)) || Date.now() - stats.ctimeMs > abandonedMs) await discard(path)
}

/** Removes the leftovers of killed runs from one directory. */
export async function removeLeftovers(directory: Directory): Promise<void> {
  // A directory may be writable without being readable.
  const entries = await opendir(encodeName(directory.path), { bufferSize: 1024 }).catch(() => [])
  for await (const { name } of entries) {
    if (isTemporary(name, directory)) await removeIfLeftover(joinPath(directory.path, name))
  }
}

/** Bytes, or a run of zeros that a regular file stores as a hole. */
export type Piece = Uint8Array | { readonly holeBytes: number }

/** Writes at `position`, or else at the file's own position. */
export async function writeAll(handle: FileHandle, bytes: Uint8Array, position?: number): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    at += (await handle.write(bytes, at, bytes.length - at, position === undefined ? null : position + at)).bytesWritten
  }
}

async function writePieces(handle: FileHandle, pieces: AsyncIterable<Piece> | Iterable<Piece>): Promise<void> {
  let position = 0
  let endsInHole = false
  for await (const piece of pieces) {
    endsInHole = 'holeBytes' in piece
    if ('holeBytes' in piece) position += piece.holeBytes
    else {
      await writeAll(handle, piece, position)
      position += piece.length
    }
  }
  if (endsInHole) await handle.truncate(position)
}

/** False if this user or this filesystem (FAT, some network mounts) cannot make the change. */
export function permitted(change: Promise<void>): Promise<boolean> {
  return change.then(
    () => true,
    (error: NodeJS.ErrnoException) => {
      if (['EPERM', 'EACCES', 'ENOTSUP', 'ENOSYS', 'EINVAL'].includes(error.code ?? '')) return false
      throw error
    },
  )
}

/** Gives a new file the owner and group of the file it replaces, if permitted. Returns the old mode that it may have. */
async function inheritOwner(handle: FileHandle, old: Stats): Promise<number> {
  const made = await handle.stat()
  const isSame =
    (made.gid === old.gid || (await permitted(handle.chown(-1, old.gid)))) &&
    (made.uid === old.uid || (await permitted(handle.chown(old.uid, -1))))
  // Drop setuid and setgid if the owner differs: they would grant the rights of another user.
  return old.mode & (isSame ? 0o7777 : 0o777)
}

export interface TemporaryFile {
  readonly path: string
  /** False if the filesystem refused the mode or the time. */
  readonly hasAttributes: boolean
  readonly isFlushed: boolean
}

/** A new name in `directory`. */
export function temporaryPath(directory: Directory): string {
  const stem = `.holdfast-${thisHost}-${process.pid}-${thisRun}-${created++}`
  return joinPath(directory.path, `${stem}-${checksum(`${stem}/${directory.ino}`)}.part`)
}

/**
 * Writes a temporary file in `directory`, and removes it on failure. Without a mode in `attributes` it gets the mode of
 * `old`, the file it will replace, or else the default mode.
 */
export async function writeTemporary(
  directory: Directory,
  pieces: AsyncIterable<Piece> | Iterable<Piece>,
  attributes: Attributes,
  old: Stats | undefined,
): Promise<TemporaryFile> {
  const path = temporaryPath(directory)
  // Nobody else may open the file before it has its final mode.
  const handle = await open(encodeName(path), 'wx', old === undefined && attributes.mode === undefined ? 0o666 : 0o600)
  try {
    const oldMode = old === undefined ? undefined : await inheritOwner(handle, old)
    const { mode = oldMode, modifiedMs } = attributes
    await writePieces(handle, pieces)
    const time = modifiedMs === undefined ? undefined : utimesValue(modifiedMs)
    const applied = await Promise.all([
      // New content does not inherit setuid or setgid unless root writes it, as with write(2).
      mode === undefined || permitted(handle.chmod(process.getuid?.() === 0 ? mode : mode & 0o777)),
      time === undefined || permitted(handle.utimes(time, time)),
    ])
    // A file that its owner may not read cannot be opened again for the flush.
    const isFlushed = mode !== undefined && (mode & 0o400) === 0
    if (isFlushed) await handle.sync()
    await handle.close()
    return { path, hasAttributes: !applied.includes(false), isFlushed }
  } catch (error) {
    await handle.close().catch(() => undefined) // the first failure is the one to report
    await discard(path)
    throw error
  }
}
