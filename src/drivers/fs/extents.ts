/**
 * Extent files over node:fs. Writes use O_DIRECT if a trial write succeeds. Reads use a second, buffered descriptor, so
 * hot chunks stay in the page cache. `WebAssembly.Memory` provides the page alignment for O_DIRECT without native code.
 */

import { close, constants, fdatasync, fstat, open, read, write, writev } from 'node:fs'
import { access, copyFile, link, open as openHandle, readdir, rename, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { StoreError } from '../../model/errors.ts'
import type { ExtentFile, ExtentFiles, SyncedWrite } from '../../ports/extents.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { alignedMemory, hugeMemory } from './aligned-memory.ts'
import { ExtentNames, extentNumberOf } from './extent-names.ts'
import { inodeBallast, overwritesInPlace, preallocate, punch, resizeBallast, showsHoles } from './file-space.ts'
import { changeNames, makeDirectory, syncDirectory } from './files.ts'
import { fileError, isFull, systemCode } from '../../model/disks/file-errors.ts'
import { filesystemSpace } from './filesystem-space.ts'
import { transferBegan, transferEnded, transferHold, useSpawner } from '../system/spawner.ts'

const alignment = 4096
const pageBytes = 64 * 1024
const probeName = 'probe'
const ballastName = 'ballast'

/** The TypeScript library in use does not declare this global. */
declare const WebAssembly: {
  Memory: new (size: { initial: number; maximum: number }) => { readonly buffer: ArrayBuffer }
}

const openFd = promisify(open)
const closeFd = promisify(close)
const syncFd = promisify(fdatasync)
const statFd = promisify(fstat)

function arena(size: number): Uint8Array {
  const huge = hugeMemory(size)
  if (huge !== undefined) return huge
  const pages = Math.ceil(size / pageBytes)
  const memory = new WebAssembly.Memory({ initial: pages, maximum: pages })
  return new Uint8Array(memory.buffer, 0, size)
}

function writeOnce(fd: number, bytes: Uint8Array, offset: number, at: number): Promise<number> {
  const hold = transferHold()
  if (hold !== undefined) return hold.then(() => writeOnce(fd, bytes, offset, at))
  return new Promise((resolve, reject) => {
    write(fd, bytes, at, bytes.length - at, offset + at, (error, count) => {
      transferEnded()
      if (error === null) resolve(count)
      else reject(error)
    })
    transferBegan()
  })
}

/** Uses one promise per read, even in the rare case that it needs several system calls. */
export function readAt(fd: number, into: Uint8Array, offset: number): Promise<number> {
  const hold = transferHold()
  if (hold !== undefined) return hold.then(() => readAt(fd, into, offset))
  return new Promise((resolve, reject) => {
    const readFrom = (at: number): void => {
      read(fd, into, at, into.length - at, offset + at, (error, count) => {
        transferEnded()
        const end = at + count
        if (error !== null) reject(error)
        // A direct read that ends inside a sector has reached EOF, and O_DIRECT forbids continuing there.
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

/** One writev call. Returns the bytes written. */
function writePieces(fd: number, pieces: readonly Uint8Array[], offset: number): Promise<number> {
  const hold = transferHold()
  if (hold !== undefined) return hold.then(() => writePieces(fd, pieces, offset))
  return new Promise((resolve, reject) => {
    writev(fd, pieces as Uint8Array[], offset, (error, count) => {
      transferEnded()
      if (error === null) resolve(count)
      else reject(error)
    })
    transferBegan()
  })
}

/**
 * A descriptor with O_DSYNC for the same file, even if its name now belongs to another. Undefined if that fails, as it
 * does outside Linux, where O_DSYNC may not flush the drive's cache.
 */
function reopenSynced(fd: number, direct: boolean): Promise<number | undefined> {
  const flags = constants.O_WRONLY | constants.O_DSYNC | (direct ? constants.O_DIRECT : 0)
  return openFd(`/proc/self/fd/${fd}`, flags).catch(() => undefined)
}

interface Opened {
  readonly number: number
  readonly size: number
  readonly path: string
  readonly names: ExtentNames
  readonly writeFd: number
  readonly readFd: number
  readonly direct: boolean
  readonly durable: boolean
  /** Set if the file could only be opened read-only. Writes fail with this error. */
  readonly readOnly?: Error | undefined
}

class NodeExtentFile implements ExtentFile {
  readonly number: number
  readonly size: number
  readonly durable: boolean
  readonly readDirect?: (into: Uint8Array, offset: number) => Promise<number>
  /** As of the opening, for messages. */
  readonly #name: string
  readonly #names: ExtentNames
  readonly #writeFd: number
  readonly #readFd: number
  readonly #readOnly: Error | undefined
  /** Opened on first use, because most files are only read. */
  #syncedFd: Promise<number | undefined> | undefined

  constructor({ number, size, path, names, writeFd, readFd, direct, durable, readOnly }: Opened) {
    this.number = number
    this.size = size
    this.durable = durable
    this.#name = basename(path)
    this.#names = names
    this.#writeFd = writeFd
    this.#readFd = readFd
    this.#readOnly = readOnly
    if (direct) this.readDirect = (into, offset) => readAt(writeFd, into, offset)
  }

  async write(bytes: Uint8Array, offset: number): Promise<void> {
    try {
      await writeAt(this.#writeFd, bytes, offset)
    } catch (error) {
      throw fileError(this.#readOnly ?? error, `write ${this.#name}`)
    }
  }

  writeAll(pieces: readonly Uint8Array[], offset: number): Promise<void> {
    return this.#writeAll(this.#writeFd, pieces, offset)
  }

  async writeSynced(pieces: readonly Uint8Array[], offset: number): Promise<SyncedWrite> {
    const fd = await (this.#syncedFd ??= reopenSynced(this.#writeFd, this.readDirect !== undefined))
    await this.#writeAll(fd ?? this.#writeFd, pieces, offset)
    return fd === undefined ? 'unsynced' : undefined
  }

  async #writeAll(fd: number, pieces: readonly Uint8Array[], offset: number): Promise<void> {
    try {
      const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0)
      const done = await writePieces(fd, pieces, offset)
      if (done < bytes) await this.#writeRest(fd, pieces, offset, done)
    } catch (error) {
      throw fileError(this.#readOnly ?? error, `write ${this.#name}`)
    }
  }

  /** Finishes a short writev that stopped after `done` bytes. */
  async #writeRest(fd: number, pieces: readonly Uint8Array[], offset: number, done: number): Promise<void> {
    let at = 0
    for (const piece of pieces) {
      const skip = Math.min(piece.length, Math.max(0, done - at))
      // A partly written sector is rewritten whole, because O_DIRECT requires aligned offsets.
      const from = skip - (skip % alignment)
      if (from < piece.length) await writeAt(fd, piece.subarray(from), offset + at + from)
      at += piece.length
    }
  }

  async sync(): Promise<void> {
    try {
      await syncFd(this.#writeFd)
    } catch (error) {
      throw fileError(error, `sync ${this.#name}`)
    }
  }

  read(into: Uint8Array, offset: number): Promise<number> {
    return readAt(this.#readFd, into, offset)
  }

  async hasName(): Promise<boolean> {
    if ((await statFd(this.#writeFd)).nlink > 0) return true
    // Some filesystems always report a link count of 0.
    const named = await this.#names.use(this.number, (path) => stat(path)).catch(() => undefined)
    return named !== undefined && named.nlink === 0
  }

  writeBack(): Promise<void> {
    return this.#names.use(this.number, async (path) => {
      const copy = join(dirname(path), 'write-back.tmp')
      try {
        // After a crash, this name may still be a link to an extent.
        await rm(copy, { force: true })
        await copyFile(`/proc/self/fd/${this.#readFd}`, copy)
        await syncFile(copy)
        await changeNames(dirname(path), () => link(copy, path))
      } finally {
        await rm(copy, { force: true })
      }
    })
  }

  async close(): Promise<void> {
    const syncedFd = await this.#syncedFd
    if (syncedFd !== undefined) await closeFd(syncedFd)
    await closeFd(this.#writeFd)
    await closeFd(this.#readFd)
  }
}

/** True when a write with O_DIRECT from the arena works in `directory`. */
async function supportsDirectIo(directory: string): Promise<boolean> {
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

/** Tests O_DIRECT by reading an extent, when the disk is too full for a trial write. */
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
 * Opens a write descriptor and a buffered read descriptor, or neither. On a read-only filesystem it opens both for
 * reading, because the disk may hold the last replica of a chunk.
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

async function sizeOfFile(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).size
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined
    throw fileError(error, `stat ${path}`)
  }
}

function mayOpen(path: string): Promise<boolean> {
  return access(path, constants.R_OK | constants.W_OK).then(
    () => true,
    (error: unknown) => !['EACCES', 'EPERM'].includes(systemCode(error) ?? ''),
  )
}

async function syncFile(path: string): Promise<void> {
  const handle = await openHandle(path, 'r+')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Durably creates a file of `size` bytes. Removes it on failure. */
async function createFile(directory: string, path: string, size: number): Promise<void> {
  try {
    await closeFd(await openFd(path, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL, 0o644))
    await preallocate(path, size)
    await syncFile(path)
    await syncDirectory(directory)
  } catch (error) {
    await rm(path, { force: true })
    throw error instanceof StoreError ? error : fileError(error, `make ${path}`)
  }
}

/**
 * Creates `directory` if it is missing. A caller with one transfer at a time passes `isSequential`. It can fork between
 * two transfers, so it saves the memory of a spawner until it needs one.
 */
export async function openExtentFiles(directory: string, { isSequential = false } = {}): Promise<ExtentFiles> {
  if (!isSequential) useSpawner()
  await makeDirectory(directory).catch((error: unknown) => {
    throw fileError(error, `make ${directory}`)
  })
  const direct = await supportsDirectIo(directory)
  const names = new ExtentNames(directory)
  const directFlag = direct ? constants.O_DIRECT : 0

  const openFile = async (number: number, path: string, durable = false): Promise<ExtentFile> => {
    const { size } = await stat(path).catch((error: unknown) => {
      throw fileError(error, `open ${path}`)
    })
    const fds = await openBoth(path, directFlag | (durable ? constants.O_DSYNC : 0))
    return new NodeExtentFile({ number, size, path, names, ...fds, direct, durable })
  }

  const holes: Pick<ExtentFiles, 'punch' | 'holesOf'> = {
    punch: (number, ranges) => names.use(number, (path) => punch(path, ranges)),
    holesOf: async (number) => {
      const found = await names.use(number, (path) => stat(path)).catch(() => undefined)
      // In units of 512 bytes, whatever the filesystem's own block is.
      return found === undefined ? 0 : Math.max(0, found.size - found.blocks * 512)
    },
  }

  return {
    alignment,
    mode: direct ? 'direct' : 'buffered',
    overwritesInPlace: await overwritesInPlace(directory),
    arena,
    list: () => names.list(),
    upgradeNames: (countMax) =>
      names.upgrade(countMax).catch((error: unknown) => {
        throw fileError(error, `rename the extents in ${directory}`)
      }),
    sizeOf: (number) => names.use(number, sizeOfFile),
    mayOpen: (number) => names.use(number, mayOpen),
    create: (number, size) =>
      names.use(number, async (path) => {
        await createFile(directory, path, size)
        return openFile(number, path)
      }),
    open: (number, durable) => names.use(number, (path) => openFile(number, path, durable)),
    openProbe: async () => {
      const path = join(directory, probeName)
      const fds = await openBoth(path, constants.O_CREAT | directFlag)
      return new NodeExtentFile({ number: 0, size: alignment, path, names, ...fds, direct, durable: false })
    },
    rename: async (from, to) => {
      await changeNames(directory, () => names.use(from, (path) => rename(path, names.newPath(to))))
    },
    remove: async (number) => {
      await changeNames(directory, () => names.use(number, (path) => rm(path, { force: true })))
    },
    // Holes that cannot be counted would stay in the accounts as dead bytes.
    ...((await showsHoles(directory)) && holes),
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
    namesStamp: async () => {
      const found = await stat(directory).catch(() => undefined)
      return found && `${found.dev} ${found.ino} ${found.mtimeMs} ${found.ctimeMs}`
    },
    balanceInodes: inodeBallast(directory),
    scratch: (size) => pieceMemory.take(size),
    ...(direct ? { directScratch: (size) => pieceMemory.takeAligned(size, alignedMemory) } : {}),
    space: () => filesystemSpace(directory),
  }
}
