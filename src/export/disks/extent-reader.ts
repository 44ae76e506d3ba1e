/** Reads the extents of one disk, with few open files. A disk that hangs fails its reads, and blocks few threads. */

import { Semaphore } from '../../base/async/semaphore.ts'
import { decodeExtentHeader, type ExtentHeader } from '../../core/chunk/extent-header.ts'
import { sectorBytes } from '../../core/chunk/position.ts'
import type { ExtentFile } from '../../ports/extents.ts'
import { readExtentHeaders } from '../../storage/engine/log/read-header.ts'
import type { BareDisk } from '../types.ts'

/** One read can wait in the drive's queue while the other is served. */
const readersMax = 2
const idleFilesMax = 8

export class ExtentReader {
  readonly #disk: BareDisk
  readonly #readers = new Semaphore(readersMax)
  /** Open files that no reader uses, the most recent last. */
  readonly #idle: ExtentFile[] = []

  constructor(disk: BareDisk) {
    this.#disk = disk
  }

  list(): Promise<number[]> {
    return this.#disk.backups.io.run(() => this.#disk.extents.list())
  }

  /** After a rejection, a read that hangs may still write to its buffer. */
  async with<T>(extent: number, use: (file: ExtentFile) => Promise<T>): Promise<T> {
    const release = await this.#readers.acquire()
    let file: ExtentFile | undefined
    try {
      const at = this.#idle.findIndex(({ number }) => number === extent)
      file = at < 0 ? await this.#open(extent) : (this.#idle.splice(at, 1)[0] as ExtentFile)
      return await use(file)
    } finally {
      if (file !== undefined) this.#idle.push(file)
      this.#closeIdle(idleFilesMax)
      release()
    }
  }

  /** A free file has the header of its earlier use. Throws INCOMPATIBLE_VERSION. */
  async headerOf(file: ExtentFile): Promise<ExtentHeader | undefined> {
    const { sumInto } = this.#disk.backups
    const { header, over } = await readExtentHeaders(file, sumInto)
    if (!over) return header
    const sector = new Uint8Array(sectorBytes)
    await file.read(sector, 0)
    return decodeExtentHeader(sector, sumInto)
  }

  close(): void {
    this.#closeIdle(0)
  }

  async #open(extent: number): Promise<ExtentFile> {
    const { extents, backups } = this.#disk
    const file = await backups.io.run(() => extents.open(extent))
    return {
      number: extent,
      size: file.size,
      read: (into, offset) => backups.io.run(() => file.read(into, offset)),
      write: () => Promise.reject(new Error('an export never writes to a disk')),
      sync: async () => undefined,
      close: () => file.close(),
    }
  }

  #closeIdle(left: number): void {
    // Not awaited, because a close waits for a read that hangs.
    while (this.#idle.length > left)
      this.#idle
        .shift()
        ?.close()
        .catch(() => undefined)
  }
}
