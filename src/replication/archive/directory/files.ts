/**
 * The ArchiveFiles port over a directory (docs/design/archive.md).
 *
 * Invariants: it writes only where it has just seen the marker. It calls a file missing, short or damaged, and a listing
 * complete, only if it sees the marker afterwards.
 */

import { noLocks } from '../../../model/archive/check-settings.ts'
import { toHex } from '../../../base/bytes.ts'
import { randomNameBytes, temporaryFolder } from '../../../core/archive/names.ts'
import type { DirectoryPlace } from '../../../model/archive/place.ts'
import { asStoreError, isStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Directories, Directory } from '../../../ports/archive/directory.ts'
import type { ArchiveFiles, ByteRange, StoredFile } from '../../../ports/archive/files.ts'
import type { Env } from '../../../ports/env.ts'
import { absence, identify, noArchiveIn, requireMarker } from './marker.ts'

export interface DirectoryEnv extends Pick<Env, 'clock' | 'entropy'> {
  readonly directories: Directories
}

/** Bounds the memory for a file that another program has written. */
const wholeFile: ByteRange = { offset: 0, length: 256 * 2 ** 20 }
/** A share that times out also gives a read error. */
const readAttempts = 3
/** No put takes this long. One whose file is removed only fails. */
const temporaryMs = 3_600_000
/** Excludes `..`, and the folders that a NAS adds for itself. */
const plainPart = /^\w[\w.-]*$/

function checkName(name: string): void {
  if (!name.split('/').every((part) => plainPart.test(part)))
    throw new StoreError('CORRUPT', `the archive names the file ${quote(name)}, which is not valid`)
}

function temporaryName({ entropy }: Pick<Env, 'entropy'>): string {
  return `${temporaryFolder}${toHex(entropy.bytes(randomNameBytes))}.tmp`
}

/** A crash leaves the whole file or none. */
export async function putFile(
  env: Pick<Env, 'entropy'>,
  directory: Directory,
  name: string,
  body: readonly Uint8Array[],
  confirm?: () => Promise<void>,
): Promise<void> {
  const temporary = temporaryName(env)
  try {
    await directory.write(temporary, body)
    await confirm?.()
    await directory.rename(temporary, name)
  } catch (error) {
    await directory.remove(temporary).catch(() => undefined)
    throw error
  }
}

class DirectoryArchiveFiles implements ArchiveFiles {
  readonly #env: DirectoryEnv
  readonly #signal: AbortSignal
  readonly #isUncached: boolean
  /** Without an id or a known file, it is the archive that the first call finds. */
  #place: DirectoryPlace
  #opened: Promise<Directory> | undefined

  constructor(env: DirectoryEnv, place: DirectoryPlace, signal: AbortSignal, isUncached: boolean) {
    this.#env = env
    this.#place = place
    this.#signal = signal
    this.#isUncached = isUncached
  }

  async put(
    name: string,
    body: readonly Uint8Array[],
    lockedUntilMs: number,
    confirm?: () => Promise<void>,
  ): Promise<void> {
    checkName(name)
    if (lockedUntilMs > 0) throw noLocks()
    await this.#using(async (directory) => {
      // The server of a share can lose its own mount, and then offers the empty folder beneath.
      await requireMarker(directory, this.#place)
      await putFile(this.#env, directory, name, body, confirm)
    })
  }

  async get(name: string, range: ByteRange = wholeFile): Promise<Uint8Array> {
    checkName(name)
    return this.#using(async (directory) => {
      for (let attempt = 1; ; attempt++) {
        const found = await directory.read(name, range, this.#isUncached).catch((error: unknown) => {
          if (isStoreError(error) && error.code === 'CORRUPT') return error
          throw error
        })
        if (found instanceof Uint8Array && found.length === range.length) return found
        await requireMarker(directory, this.#place)
        if (found instanceof Uint8Array) return found
        if (found === undefined) throw new StoreError('NOT_FOUND', `the archive's file ${name} is missing`)
        // A bad sector must cost one file, and not the whole restore.
        if (attempt === readAttempts) throw found
      }
    })
  }

  list(prefix: string, after = ''): AsyncIterable<StoredFile> {
    return this.#walk(prefix.slice(0, prefix.lastIndexOf('/') + 1), prefix, after)
  }

  lock(): Promise<void> {
    return Promise.reject(noLocks())
  }

  async remove(name: string): Promise<boolean> {
    checkName(name)
    await this.#using(async (directory) => (await directory.remove(name)) || requireMarker(directory, this.#place))
    return true
  }

  checkLifecycle(): Promise<boolean> {
    return Promise.resolve(true)
  }

  nowMs(): Promise<number> {
    return this.#using(async (directory) => {
      await requireMarker(directory, this.#place)
      const name = temporaryName(this.#env)
      try {
        return await directory.write(name, [new Uint8Array(1)])
      } catch (error) {
        // Pruning must work on a full disk, and a rehearsal on a read-only one.
        if (!isStoreError(error) || (error.code !== 'NO_SPACE' && error.code !== 'IO')) throw error
        return Math.floor(this.#env.clock.wallMs())
      } finally {
        await directory.remove(name).catch(() => undefined)
      }
    })
  }

  async removeTemporary(): Promise<void> {
    const nowMs = await this.nowMs()
    await this.#using(async (directory) => {
      for (const { name, modifiedMs } of await directory.entries(temporaryFolder)) {
        if (/^[\da-f]{32}\.tmp$/.test(name) && Math.abs(nowMs - modifiedMs) > temporaryMs)
          await directory.remove(temporaryFolder + name)
      }
    })
  }

  async *#walk(folder: string, prefix: string, after: string): AsyncGenerator<StoredFile> {
    const entries = await this.#using(async (directory) => {
      const found = await directory.entries(folder)
      await requireMarker(directory, this.#place)
      return found
    })
    const named = entries
      .filter(({ name }) => plainPart.test(name))
      .map((entry) => ({ ...entry, name: folder + entry.name + (entry.isFolder ? '/' : '') }))
      .filter(({ name }) => name.startsWith(prefix) && name !== temporaryFolder)
    for (const { name, isFolder, bytes, modifiedMs } of named.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (isFolder) yield* this.#walk(name, prefix, after)
      else if (name > after) yield { name, bytes, storedMs: modifiedMs }
    }
  }

  /** After a failure, the next call opens the path again, where the disk may be mounted anew. */
  async #using<T>(use: (directory: Directory) => Promise<T>): Promise<T> {
    const opened = (this.#opened ??= this.#open())
    let directory: Directory | undefined
    try {
      return await use((directory = await opened))
    } catch (error) {
      if (this.#opened === opened && (directory === undefined || asStoreError(error, 'use').code === 'UNAVAILABLE')) {
        this.#opened = undefined
        directory?.close()
      }
      throw error
    }
  }

  async #open(): Promise<Directory> {
    const { path, id, knownFile } = this.#place
    const isKnown = (id ?? knownFile) !== undefined
    const directory = await this.#env.directories.open(path, this.#signal).catch((error: unknown) => {
      throw isKnown && isStoreError(error) && error.code === 'NOT_FOUND' ? absence(error.message) : error
    })
    try {
      const place = isKnown ? this.#place : await identify(directory, path)
      if (place === undefined) throw noArchiveIn(path)
      await requireMarker(directory, (this.#place = place))
      return directory
    } catch (error) {
      directory.close()
      throw error
    }
  }
}

/** The first call opens the directory, and the signal closes it. `isUncached` reads the medium, and not the page cache. */
export function directoryArchiveFiles(
  env: DirectoryEnv,
  place: DirectoryPlace,
  signal: AbortSignal,
  isUncached = false,
): ArchiveFiles {
  return new DirectoryArchiveFiles(env, place, signal, isUncached)
}
