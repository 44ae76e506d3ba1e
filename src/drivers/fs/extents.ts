/**
 * Extent files over node:fs.
 *
 * Writes go past the page cache (O_DIRECT) where the filesystem takes it, found out once by a trial write; reads go through
 * a second, buffered descriptor, so hot chunks stay in the page cache. The memory of a `WebAssembly.Memory` is page-aligned,
 * which is what O_DIRECT wants, without any native code.
 *
 * Numbers in names are decimal, padded so that a listing sorts.
 */

import { close, constants, fdatasync, fstat, open, read, write, writev } from 'node:fs'
import { access, open as openHandle, readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../ports/extents.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { alignedMemory, hugeMemory } from './aligned-memory.ts'
import { preallocate, punch, resizeBallast } from './file-space.ts'
import { changeNames, fileError, isFull, makeDirectory, syncDirectory, systemCode } from './files.ts'
import { filesystemSpace } from './filesystem-space.ts'
import { transferBegan, transferEnded, useSpawner } from '../system/spawner.ts'

const alignment = 4096
const pageBytes = 64 * 1024
const namePattern = /^extent-(\d{10,16})\.log$/
/** New extents get numbers above all that are there, and there has to be room for them. */
const numberMax = 2 ** 52
const probeName = 'probe'
const ballastName = 'ballast'

/** The part of the global that the compiler's library leaves out. */
declare const WebAssembly: {
  Memory: new (size: { initial: number; maximum: number }) => { readonly buffer: ArrayBuffer }
}

const openFd = promisify(open)
const closeFd = promisify(close)
const syncFd = promisify(fdatasync)
const statFd = promisify(fstat)

function nameOf(number: number): string {
  assert(number <= numberMax, 'an extent has a number that a listing knows')
  return `extent-${String(number).padStart(10, '0')}.log`
}

/** Path of the extent file with this number. */
export function extentPathOf(directory: string, number: number): string {
  return join(directory, nameOf(number))
}

/** The number in an extent file's name; undefined for any other name, be it one with a number that no disk comes to. */
export function extentNumberOf(name: string): number | undefined {
  const [, digits] = namePattern.exec(name) ?? []
  return digits === undefined || Number(digits) > numberMax ? undefined : Number(digits)
}

function arena(size: number): Uint8Array {
  const huge = hugeMemory(size)
  if (huge !== undefined) return huge
  const pages = Math.ceil(size / pageBytes)
  const memory = new WebAssembly.Memory({ initial: pages, maximum: pages })
  return new Uint8Array(memory.buffer, 0, size)
}

function writeOnce(fd: number, bytes: Uint8Array, offset: number, at: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, bytes, at, bytes.length - at, offset + at, (error, count) => {
      transferEnded()
      if (error === null) resolve(count)
      else reject(error)
    })
    transferBegan()
  })
}

/** One promise for each read, however many calls it takes: nearly always it is one. */
function readAt(fd: number, into: Uint8Array, offset: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const readFrom = (at: number): void => {
      read(fd, into, at, into.length - at, offset + at, (error, count) => {
        transferEnded()
        const end = at + count
        if (error !== null) reject(error)
        // A direct read that stops inside a sector has met the end of the file; going on there is not allowed.
        else if (count === 0 || end === into.length || end % alignment !== 0) resolve(end)
        else readFrom(end)
      })
      transferBegan()
    }
    readFrom(0)
  })
}

async function writeAt(fd: number, bytes: Uint8Array, offset: number): Promise<void> {
  let at = 0
  while (at < bytes.length) {
    const count = await writeOnce(fd, bytes, offset, at)
    if (count === 0) throw new Error('the system wrote nothing')
    at += count
  }
}

/** Writes the pieces with one system call. Gives the bytes it took. */
function writePieces(fd: number, pieces: readonly Uint8Array[], offset: number): Promise<number> {
  return new Promise((resolve, reject) => {
    writev(fd, pieces as Uint8Array[], offset, (error, count) => {
      transferEnded()
      if (error === null) resolve(count)
      else reject(error)
    })
    transferBegan()
  })
}

interface Opened {
  readonly number: number
  readonly size: number
  readonly path: string
  readonly writeFd: number
  readonly readFd: number
  readonly direct: boolean
  readonly durable: boolean
  /** Why it could not be opened for writes: they fail with that. */
  readonly readOnly?: Error | undefined
}

class NodeExtentFile implements ExtentFile {
  readonly number: number
  readonly size: number
  readonly durable: boolean
  readonly readDirect?: (into: Uint8Array, offset: number) => Promise<number>
  readonly #path: string
  readonly #writeFd: number
  readonly #readFd: number
  readonly #readOnly: Error | undefined

  constructor({ number, size, path, writeFd, readFd, direct, durable, readOnly }: Opened) {
    this.number = number
    this.size = size
    this.durable = durable
    this.#path = path
    this.#writeFd = writeFd
    this.#readFd = readFd
    this.#readOnly = readOnly
    if (direct) this.readDirect = (into, offset) => readAt(writeFd, into, offset)
  }

  async write(bytes: Uint8Array, offset: number): Promise<void> {
    try {
      await writeAt(this.#writeFd, bytes, offset)
    } catch (error) {
      throw fileError(this.#readOnly ?? error, `write ${this.number === 0 ? probeName : nameOf(this.number)}`)
    }
  }

  async writeAll(pieces: readonly Uint8Array[], offset: number): Promise<void> {
    try {
      const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0)
      const done = await writePieces(this.#writeFd, pieces, offset)
      if (done < bytes) await this.#writeRest(pieces, offset, done)
    } catch (error) {
      throw fileError(this.#readOnly ?? error, `write ${nameOf(this.number)}`)
    }
  }

  /** The system stopped after `done` bytes: what is left goes piece by piece. */
  async #writeRest(pieces: readonly Uint8Array[], offset: number, done: number): Promise<void> {
    let at = 0
    for (const piece of pieces) {
      const skip = Math.min(piece.length, Math.max(0, done - at))
      // A part of a sector is written again whole: O_DIRECT knows nothing smaller.
      const from = skip - (skip % alignment)
      if (from < piece.length) await writeAt(this.#writeFd, piece.subarray(from), offset + at + from)
      at += piece.length
    }
  }

  async sync(): Promise<void> {
    try {
      await syncFd(this.#writeFd)
    } catch (error) {
      throw fileError(error, `sync ${this.number === 0 ? probeName : nameOf(this.number)}`)
    }
  }

  read(into: Uint8Array, offset: number): Promise<number> {
    return readAt(this.#readFd, into, offset)
  }

  async hasName(): Promise<boolean> {
    if ((await statFd(this.#writeFd)).nlink > 0) return true
    // Some filesystems count no names at all.
    const named = await stat(this.#path).catch(() => undefined)
    return named !== undefined && named.nlink === 0
  }

  async close(): Promise<void> {
    await closeFd(this.#writeFd)
    await closeFd(this.#readFd)
  }
}

/** True when a write with O_DIRECT from the arena works in `directory`. */
async function takesDirect(directory: string): Promise<boolean> {
  const path = join(directory, 'direct-trial.tmp')
  let fd: number | undefined
  try {
    fd = await openFd(path, constants.O_RDWR | constants.O_CREAT | constants.O_DIRECT, 0o644)
    await writeAt(fd, arena(alignment), 0)
    await readAt(fd, alignedMemory(alignment), 0)
    return true
  } catch (error) {
    const code = systemCode(error)
    if (code === 'EINVAL' || code === 'ENOTSUP' || code === 'EOPNOTSUPP') return false
    if (isFull(error)) return readsDirect(directory)
    throw fileError(error, `open ${directory}`)
  } finally {
    if (fd !== undefined) await closeFd(fd)
    await rm(path, { force: true })
  }
}

/** The trial where there is no room for a write: an extent is read. */
async function readsDirect(directory: string): Promise<boolean> {
  const name = (await readdir(directory)).find((one) => extentNumberOf(one) !== undefined)
  if (name === undefined) return false
  let fd: number | undefined
  try {
    fd = await openFd(join(directory, name), constants.O_RDONLY | constants.O_DIRECT)
    await readAt(fd, arena(alignment), 0)
    return true
  } catch {
    return false
  } finally {
    if (fd !== undefined) await closeFd(fd)
  }
}

/**
 * The same file for writes and, buffered, for reads; nothing stays open when it fails. A filesystem that has turned read-only still gives
 * what it holds, which may be last copies.
 */
async function openBoth(path: string, flags: number): Promise<Pick<Opened, 'writeFd' | 'readFd' | 'readOnly'>> {
  let writeFd: number | undefined
  let readOnly: Error | undefined
  try {
    writeFd = await openFd(path, constants.O_RDWR | flags, 0o644).catch((error: unknown) => {
      if (systemCode(error) !== 'EROFS' || (flags & constants.O_CREAT) !== 0) throw error
      readOnly = error as Error
      return openFd(path, constants.O_RDONLY | flags)
    })
    return { writeFd, readFd: await openFd(path, constants.O_RDONLY), readOnly }
  } catch (error) {
    if (writeFd !== undefined) await closeFd(writeFd)
    throw fileError(error, `open ${path}`)
  }
}

/** A new file of `size` bytes that is there after a power cut, too; nothing is left when it fails. */
async function createFile(directory: string, path: string, size: number): Promise<void> {
  try {
    await closeFd(await openFd(path, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL, 0o644))
    await preallocate(path, size)
    const handle = await openHandle(path, 'r+')
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
    await syncDirectory(directory)
  } catch (error) {
    await rm(path, { force: true })
    throw error instanceof StoreError ? error : fileError(error, `make ${path}`)
  }
}

/** The extent files of `directory`, which is made when missing. */
export async function openExtentFiles(directory: string): Promise<ExtentFiles> {
  useSpawner()
  await makeDirectory(directory).catch((error: unknown) => {
    throw fileError(error, `make ${directory}`)
  })
  const direct = await takesDirect(directory)
  const pathOf = (number: number): string => join(directory, nameOf(number))
  const directFlag = direct ? constants.O_DIRECT : 0

  const openFile = async (number: number, durable = false): Promise<ExtentFile> => {
    const path = pathOf(number)
    const { size } = await stat(path).catch((error: unknown) => {
      throw fileError(error, `open ${path}`)
    })
    const fds = await openBoth(path, directFlag | (durable ? constants.O_DSYNC : 0))
    return new NodeExtentFile({ number, size, path, ...fds, direct, durable })
  }

  return {
    alignment,
    mode: direct ? 'direct' : 'buffered',
    arena,
    list: async () => {
      const names = await readdir(directory)
      return names.flatMap((name) => extentNumberOf(name) ?? []).sort((a, b) => a - b)
    },
    sizeOf: async (number) => {
      try {
        return (await stat(pathOf(number))).size
      } catch (error) {
        if (systemCode(error) === 'ENOENT') return undefined
        throw fileError(error, `look at ${pathOf(number)}`)
      }
    },
    mayOpen: (number) =>
      access(pathOf(number), constants.R_OK | constants.W_OK).then(
        () => true,
        (error: unknown) => !['EACCES', 'EPERM'].includes(systemCode(error) ?? ''),
      ),
    create: async (number, size) => {
      await createFile(directory, pathOf(number), size)
      return openFile(number)
    },
    open: openFile,
    openProbe: async () => {
      const path = join(directory, probeName)
      const fds = await openBoth(path, constants.O_CREAT | directFlag)
      return new NodeExtentFile({ number: 0, size: alignment, path, ...fds, direct, durable: false })
    },
    rename: async (from, to) => {
      await changeNames(directory, () => rename(pathOf(from), pathOf(to)))
    },
    remove: async (number) => {
      await changeNames(directory, () => rm(pathOf(number), { force: true }))
    },
    punch: (number, ranges) => punch(pathOf(number), ranges),
    holesOf: async (number) => {
      const found = await stat(pathOf(number)).catch(() => undefined)
      // In units of 512 bytes, whatever the filesystem's own block is.
      return found === undefined ? 0 : Math.max(0, found.size - found.blocks * 512)
    },
    ballast: async (bytes) => {
      const path = join(directory, ballastName)
      try {
        if (bytes !== undefined) await resizeBallast(path, bytes)
        return (await stat(path)).size
      } catch (error) {
        if (systemCode(error) === 'ENOENT') return 0
        throw error instanceof StoreError ? error : fileError(error, `write ${path}`)
      }
    },
    scratch: (size) => pieceMemory.take(size),
    ...(direct ? { directScratch: (size) => pieceMemory.takeAligned(size, alignedMemory) } : {}),
    space: () => filesystemSpace(directory),
  }
}
