/**
 * Local files as sources and targets.
 *
 * A source is read by position and checked at the end. If it shrank, grew, was modified or was replaced meanwhile, the
 * put fails with IO and stores nothing. A target is written to a temporary file and renamed once it is complete and
 * flushed, so readers never see a partial file and a failure leaves none behind.
 */

import { constants, open as openFd, type Stats } from 'node:fs'
import { lstat, mkdir, open, readlink, rename, stat, type FileHandle } from 'node:fs/promises'
import { Socket } from 'node:net'
import { dirname, isAbsolute, sep } from 'node:path'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { type ErrorCode, isStoreError, StoreError } from '../../../model/errors.ts'
import type { Body, FillSource } from '../../../sdk/api/types.ts'
import { type Attributes, attributesOfFile } from './attributes.ts'
import { flushDirectory, flushFile } from './flush.ts'
import { decodeName, encodeName, quotePath } from './names.ts'
import { discard, type Piece, removeLeftovers, type TemporaryFile, writeAll, writeTemporary } from './temporary.ts'

const reasons: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'operation not permitted',
  EEXIST: 'a file with that name exists',
  EISDIR: 'it is a directory',
  ENOTDIR: 'a part of the path is not a directory',
  ENOSPC: 'the disk is full: free some space',
  EDQUOT: 'the disk quota is used up: free some space',
  ENAMETOOLONG: 'the name is too long for this filesystem',
  ELOOP: 'too many levels of symbolic links',
  EROFS: 'the filesystem is read-only',
  EFBIG: 'the file is too large for this filesystem',
  EMFILE: 'too many files are open: raise the limit (ulimit -n)',
  EPIPE: 'the reader closed the pipe',
}

/** A failed file operation as a StoreError: NO_SPACE for a full disk, else IO. */
export function fileError(error: unknown, doing: string): StoreError {
  if (isStoreError(error)) return error
  const { code, message } = error as { code?: string; message?: string }
  const kind: ErrorCode = code === 'ENOSPC' || code === 'EDQUOT' ? 'NO_SPACE' : 'IO'
  const reason = (code === undefined ? undefined : reasons[code]) ?? message ?? String(error)
  return new StoreError(kind, `${doing}: ${reason}`, { cause: error, outcome: 'definite' })
}

export interface SourceFile {
  readonly path: string
  /** Undefined for pipes, devices, and files that do not report their size. */
  readonly size: number | undefined
  /** Empty for pipes and devices. */
  readonly attributes: Attributes
  /** Reads from the start. A pipe can be read only once. */
  body(): FillSource
  close(): Promise<void>
}

/** A file as the SDK takes it. */
export interface Source extends Pick<SourceFile, 'size' | 'attributes'> {
  readonly body: Body
}

/** The SDK can read a file of known size again, and so repeat its put. */
export function sourceOf(file: SourceFile): Source {
  const { size, attributes } = file
  return { size, attributes, body: size === undefined ? file.body() : () => file.body() }
}

/** True for a file that reports size 0 but has content, as in /proc. */
async function hidesSize(handle: FileHandle, { size }: Stats): Promise<boolean> {
  if (size > 0 || (await handle.read(Buffer.alloc(1), 0, 1, 0)).bytesRead === 0) return false
  return (await handle.stat()).size === 0 // otherwise it was just written to
}

/** Opens a file to be put. Throws IO. */
export async function openSource(path: string): Promise<SourceFile> {
  const doing = `read ${quotePath(path)}`
  let handle: FileHandle
  try {
    if ((await stat(encodeName(path))).isFIFO()) return await openPipe(path)
    handle = await open(encodeName(path), 'r')
  } catch (error) {
    throw fileError(error, doing)
  }
  try {
    const first = await handle.stat()
    if (first.isDirectory()) throw new StoreError('IO', `${doing}: it is a directory: use -r`, { outcome: 'definite' })
    const regular = first.isFile()
    const sized = regular && !(await hidesSize(handle, first))
    const bodyOf = (): FillSource => (sized ? readRegular(path, handle, first) : readToEnd(path, handle, regular))
    return {
      path,
      size: sized ? first.size : undefined,
      attributes: sized ? attributesOfFile(first) : {},
      body: bodyOf,
      close: () => handle.close(),
    }
  } catch (error) {
    await handle.close()
    throw fileError(error, doing)
  }
}

/**
 * Opens a pipe in non-blocking mode. A thread blocked on the writer would keep the process alive after Ctrl-C,
 * --timeout or a failed put.
 */
async function openPipe(path: string): Promise<SourceFile> {
  const fd = await promisify(openFd)(encodeName(path), constants.O_RDONLY | constants.O_NONBLOCK)
  const pipe = new Socket({ fd, readable: true, writable: false })
  const pieces = pipe[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>
  let rest: Uint8Array = new Uint8Array(0)
  const fill = async (into: Uint8Array): Promise<number> => {
    try {
      if (rest.length === 0) {
        const step = await pieces.next()
        if (step.done === true) return 0
        rest = step.value
      }
      const taken = rest.subarray(0, into.length)
      into.set(taken)
      rest = rest.subarray(taken.length)
      return taken.length
    } catch (error) {
      throw fileError(error, `read ${quotePath(path)}`)
    }
  }
  return { path, size: undefined, attributes: {}, body: () => ({ fill }), close: async () => void pipe.destroy() }
}

/** Reads a source of unknown size: a device from its current position, a file from its start. */
function readToEnd(path: string, handle: FileHandle, isFile: boolean): FillSource {
  let at = 0
  return {
    fill: async (into) => {
      try {
        const { bytesRead } = await handle.read(into, 0, into.length, isFile ? at : null)
        at += bytesRead
        return bytesRead
      } catch (error) {
        throw fileError(error, `read ${quotePath(path)}`)
      }
    },
  }
}

function readRegular(path: string, handle: FileHandle, first: Stats): FillSource {
  const doing = `read ${quotePath(path)}`
  let at = 0
  const changed = (how: string): StoreError =>
    new StoreError('IO', `${doing}: the file ${how} while it was read: nothing was stored, put it again`, {
      outcome: 'definite',
    })
  const checkEnd = async (): Promise<void> => {
    const now = await handle.stat()
    if (now.size > first.size) throw changed('grew')
    if (now.size < first.size) throw changed('shrank')
    if (now.mtimeMs !== first.mtimeMs) throw changed('was written to')
    const named = await stat(encodeName(path)).catch(() => undefined)
    if (named === undefined) throw changed('vanished')
    if (named.ino !== now.ino || named.dev !== now.dev) throw changed('was replaced')
  }
  return {
    fill: async (into) => {
      try {
        if (at >= first.size) {
          await checkEnd()
          return 0
        }
        const { bytesRead } = await handle.read(into, 0, Math.min(into.length, first.size - at), at)
        if (bytesRead === 0) throw changed('shrank')
        at += bytesRead
        return bytesRead
      } catch (error) {
        throw fileError(error, doing)
      }
    },
  }
}

/** The polling interval while a pipe has no reader. */
const readerPollMs = 50

/** Opens a pipe for writing once it has a reader. */
async function openForReader(path: string, signal: AbortSignal | undefined): Promise<number> {
  for (;;) {
    signal?.throwIfAborted()
    try {
      return await promisify(openFd)(encodeName(path), constants.O_WRONLY | constants.O_NONBLOCK)
    } catch (error) {
      if ((error as { code?: string }).code !== 'ENXIO') throw error
    }
    await sleep(readerPollMs)
  }
}

/** Non-blocking, like `openPipe`: no thread waits for the reader to open or drain the pipe. */
async function writePipe(path: string, pieces: AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void> {
  const pipe = new Socket({ fd: await openForReader(path, signal), readable: false, writable: true })
  const stop = (): void => void pipe.destroy()
  pipe.on('error', stop) // the failed write reports the error
  signal?.addEventListener('abort', stop, { once: true })
  try {
    for await (const piece of pieces) {
      // Await each write, because the piece's buffer may be reused once the next piece is requested.
      await new Promise<void>((resolve, reject) => {
        pipe.write(piece, (error) => (error ? reject(error) : resolve()))
      })
      signal?.throwIfAborted() // an aborted write reports no error
    }
  } catch (error) {
    signal?.throwIfAborted()
    throw error
  } finally {
    signal?.removeEventListener('abort', stop)
    pipe.destroy()
  }
}

export interface TargetOptions {
  /** False skips the flushes. By default the file survives a loss of power when the promise resolves. */
  readonly durable?: boolean
  readonly attributes?: Attributes
  /** Ends the wait for the reader of a pipe. */
  readonly signal?: AbortSignal
}

/** Creates a directory and its missing parents, durably. Throws IO. */
export async function makeDirectory(path: string): Promise<void> {
  try {
    if ((await stat(encodeName(path)).catch(() => undefined))?.isDirectory() === true) return
    if (dirname(path) !== path) await makeDirectory(dirname(path))
    await mkdir(encodeName(path), { recursive: true })
    await flushDirectory(dirname(path))
  } catch (error) {
    throw fileError(error, `make the directory ${quotePath(path)}`)
  }
}

/** The same limit as in Linux. */
const linksMax = 40

/**
 * Resolves symbolic links, even if the final target does not exist. Paths are joined without normalizing, because only
 * the kernel can resolve ".." after a link to a directory.
 */
async function throughLinks(path: string): Promise<string> {
  let at = path
  for (let links = 0; links <= linksMax; links++) {
    const to = await readlink(encodeName(at), 'buffer').then(decodeName, () => undefined) // not a link, or missing
    if (to === undefined) return at
    at = isAbsolute(to) ? to : `${dirname(at)}${sep}${to}`
  }
  throw fileError({ code: 'ELOOP' }, `write ${quotePath(path)}`)
}

/** Replaces holes by zeros, for a target that cannot have holes. `signal` ends a long one. */
export async function* withoutHoles(pieces: AsyncIterable<Piece>, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  let zeros: Uint8Array | undefined
  for await (const piece of pieces) {
    if (!('holeBytes' in piece)) {
      yield piece
      continue
    }
    zeros ??= new Uint8Array(2 ** 20)
    for (let left = piece.holeBytes; left > 0; left -= zeros.length) {
      // A file as stdout is written synchronously, so signals and timers need this turn of the event loop.
      await nextTurn()
      signal?.throwIfAborted()
      yield zeros.subarray(0, Math.min(left, zeros.length))
    }
  }
}

async function writeDevice(path: string, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  const handle = await open(encodeName(path), 'w')
  try {
    for await (const piece of pieces) await writeAll(handle, piece)
  } finally {
    await handle.close()
  }
}

/**
 * Writes `pieces` to `path` atomically. Links are followed and kept. An existing device or pipe is written in place.
 * Throws NO_SPACE, IO, or the error of `pieces`, and then leaves no temporary file.
 */
export async function writeTarget(
  path: string,
  pieces: AsyncIterable<Piece>,
  options: TargetOptions = {},
): Promise<void> {
  const doing = `write ${quotePath(path)}`
  const there = await stat(encodeName(path)).catch(() => undefined)
  if (there?.isDirectory() === true)
    throw new StoreError('IO', `${doing}: it is a directory: name a file, or end the name with "/"`, {
      outcome: 'definite',
    })
  if (there !== undefined && !there.isFile()) {
    const bytes = withoutHoles(pieces, options.signal)
    const writing = there.isFIFO() ? writePipe(path, bytes, options.signal) : writeDevice(path, bytes)
    return writing.catch((error: unknown) => {
      throw fileError(error, doing)
    })
  }
  const file = await throughLinks(path)
  await replaceFile(file, pieces, options, file === path ? doing : `${doing}, a link to ${quotePath(file)}`)
}

/**
 * Replaces `path` atomically. A link is replaced rather than followed, because it could lead outside a tree. Throws
 * like `writeTarget`.
 */
export async function replaceFile(
  path: string,
  pieces: AsyncIterable<Piece>,
  { durable = true, attributes = {} }: TargetOptions = {},
  doing = `write ${quotePath(path)}`,
): Promise<void> {
  let written: TemporaryFile | undefined
  try {
    const { ino, dev } = await stat(encodeName(dirname(path)))
    const directory = { path: dirname(path), ino, dev }
    await removeLeftovers(directory)
    const there = await lstat(encodeName(path)).catch(() => undefined)
    written = await writeTemporary(directory, pieces, attributes, there?.isFile() === true ? there : undefined)
    if (durable && !written.isFlushed) await flushFile(written.path)
    await rename(encodeName(written.path), encodeName(path))
    if (durable) await flushDirectory(directory.path)
  } catch (error) {
    if (written !== undefined) await discard(written.path)
    throw fileError(error, doing)
  }
}
