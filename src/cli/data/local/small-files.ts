/**
 * Reads and writes small files whole, with blocking calls where blocking.ts allows them. No file stays open during a
 * request to the cluster, so a transfer can have many of them in progress.
 *
 * The blocking calls handle only the ordinary case. Everything else, and every error, is left to files.ts and temporary.ts.
 */

import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  futimesSync,
  openSync,
  readSync,
  type Stats,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { type Attributes, attributesOfFile, utimesValue } from './attributes.ts'
import { blocking } from './blocking.ts'
import { openSource, type Source, type SourceFile, sourceOf } from './files.ts'
import { encodeName } from './names.ts'
import { type Directory, type TemporaryFile, temporaryPath, writeTemporary } from './temporary.ts'

export const smallFileBytes: number = 128 * 1024

/** Limits the files that stay open across asynchronous calls. */
const openFiles = new Semaphore(32)

/** Undefined unless `path` is a small regular file that did not change while it was read. */
function readWhole(path: string): Source | undefined {
  const name = encodeName(path)
  // The file may have been replaced by a pipe since it was listed.
  const fd = openSync(name, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const first = fstatSync(fd)
    const { size } = first
    if (!first.isFile() || size > smallFileBytes) return undefined
    // The extra byte reveals a file that has more content than its size says.
    const buffer = Buffer.allocUnsafe(size + 1)
    if (readSync(fd, buffer, 0, buffer.length, 0) !== size) return undefined
    const now = statSync(name)
    if (now.ino !== first.ino || now.dev !== first.dev) return undefined
    if (now.size !== size || now.mtimeMs !== first.mtimeMs) return undefined
    return { size, attributes: attributesOfFile(first), body: buffer.subarray(0, size) }
  } finally {
    closeSync(fd)
  }
}

/** Runs `use` on a file that was listed with `size` bytes, and closes it. Throws IO. */
export async function withSource<T>(
  { path, size }: { readonly path: string; readonly size: number },
  signal: AbortSignal | undefined,
  use: (file: Source) => Promise<T>,
): Promise<T> {
  const whole = size <= smallFileBytes ? await blocking.attempt(() => readWhole(path)) : undefined
  if (whole !== undefined) return use(whole)
  const release = await openFiles.acquire(1, signal)
  let file: SourceFile | undefined
  try {
    file = await openSource(path)
    return await use(sourceOf(file))
  } finally {
    release()
    await file?.close()
  }
}

function writeWhole(directory: Directory, bytes: Uint8Array, { mode, modifiedMs }: Attributes): TemporaryFile {
  const path = temporaryPath(directory)
  const fd = openSync(encodeName(path), 'wx', mode === undefined ? 0o666 : 0o600)
  try {
    try {
      writeFileSync(fd, bytes)
      if (mode !== undefined) fchmodSync(fd, mode)
      if (modifiedMs !== undefined) futimesSync(fd, utimesValue(modifiedMs), utimesValue(modifiedMs))
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    unlinkSync(encodeName(path))
    throw error
  }
  return { path, hasAttributes: true, isFlushed: false }
}

/** Like `writeTemporary`, for content of at most `smallFileBytes`. */
export async function writeSmallTemporary(
  directory: Directory,
  pieces: AsyncIterable<Uint8Array>,
  attributes: Attributes,
  old: Stats | undefined,
): Promise<TemporaryFile> {
  const copies: Buffer[] = []
  // A piece is valid only until the next one is requested.
  for await (const piece of pieces) copies.push(Buffer.from(piece))
  const bytes = Buffer.concat(copies)
  const isOrdinary = old === undefined && ((attributes.mode ?? 0o400) & 0o400) !== 0
  const written = isOrdinary ? await blocking.attempt(() => writeWhole(directory, bytes, attributes)) : undefined
  if (written !== undefined) return written
  const release = await openFiles.acquire()
  return writeTemporary(directory, [bytes], attributes, old).finally(release)
}
