/**
 * The simulated `Folder` port. A power failure keeps the synced bytes of a file. It cuts the others at any length, and
 * may zero a range of them. An append that fails may have written a part.
 */

import { concatBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { FileReader, FileWriter, Folder } from '../../ports/folder.ts'
import type { SimProcess } from './clock.ts'
import type { SimDevice } from './disk.ts'
import type { Seeded } from './seed.ts'

interface StoredFile {
  /** Never changed in place, so copies share it. */
  bytes: Uint8Array
  syncedBytes: number
  /** Where each append began. */
  readonly starts: number[]
  /** The start of the first append that a power failure has cut or damaged. */
  readonly tornAt?: number | undefined
  /** No later sync writes what a failed sync has dropped. */
  hasFailedSync?: boolean
}

export class SimFolder {
  readonly #random: Seeded
  readonly #device: SimDevice
  readonly #files = new Map<string, StoredFile>()

  constructor(random: Seeded, device: SimDevice) {
    this.#random = random
    this.#device = device
    device.countsUse(() => [...this.#files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0))
  }

  /** By default, a random part of what was not synced survives. */
  crash(keepsUnsynced = true): void {
    const random = this.#random
    const between = (low: number, high: number): number => low + random.below(high - low + 1)
    for (const [name, { bytes, syncedBytes, starts }] of this.#files) {
      if (syncedBytes === bytes.length) continue
      const left = bytes.slice(0, keepsUnsynced ? between(syncedBytes, bytes.length) : syncedBytes)
      const holeStart = between(syncedBytes, left.length)
      if (random.chance(0.3)) left.fill(0, holeStart, between(holeStart, left.length))
      const changedAt = bytes.findIndex((byte, at) => byte !== left[at])
      this.replace(
        name,
        left,
        starts.findLast((start) => start <= changedAt),
      )
    }
  }

  wipe(): void {
    this.#files.clear()
  }

  /** Replaces all files with what reads of `other` see. */
  copyFrom(other: SimFolder): void {
    this.wipe()
    for (const [name, { bytes, tornAt }] of other.#files) this.replace(name, bytes, tornAt)
  }

  get names(): string[] {
    return [...this.#files.keys()].sort()
  }

  /** A view, not to be changed. */
  peek(name: string): Uint8Array | undefined {
    return this.#files.get(name)?.bytes
  }

  /** The bytes before the first torn append. */
  peekWhole(name: string): Uint8Array {
    const { bytes, tornAt } = this.#file(name)
    return bytes.subarray(0, tornAt)
  }

  /** Changes a file from outside. Undefined removes it. */
  replace(name: string, bytes: Uint8Array | undefined, tornAt?: number): void {
    if (bytes === undefined) this.#files.delete(name)
    else this.#files.set(name, { bytes, syncedBytes: bytes.length, starts: [], tornAt })
  }

  /** The port for one incarnation of a process. */
  port(host: SimProcess): Folder {
    /** A crash during the call leaves the old names or the new. */
    const changeNames = async (label: string, change: () => void): Promise<void> => {
      await this.#device.work('write', host, label)
      change()
      await this.#device.work('sync', host, label)
    }
    return {
      list: async (isWanted = () => true) =>
        this.names.filter(isWanted).map((name) => ({ name, bytes: this.#file(name).bytes.length })),
      open: async (name) => readerOf(this.#file(name)),
      create: async (name) => {
        const file = { bytes: new Uint8Array(0), syncedBytes: 0, starts: [] }
        this.#device.checkRoom(`create ${name}`)
        await changeNames(`create ${name}`, () => this.#files.set(name, file))
        return this.#writer(name, file, host)
      },
      rename: (from, to) =>
        changeNames(`rename ${from}`, () => {
          const file = this.#file(from)
          this.#files.delete(from)
          this.#files.set(to, file)
        }),
      remove: (name) => changeNames(`remove ${name}`, () => this.#files.delete(name)),
    }
  }

  #file(name: string): StoredFile {
    const file = this.#files.get(name)
    if (file === undefined) throw new StoreError('IO', `open ${name}: no such file`)
    return file
  }

  #writer(name: string, file: StoredFile, host: SimProcess): FileWriter {
    const device = this.#device
    return {
      append: async (bytes) => {
        await device.work('write', host, `append ${name}`)
        const fitting = bytes.subarray(0, device.freeBytes())
        file.starts.push(file.bytes.length)
        file.bytes = concatBytes([file.bytes, fitting.slice()])
        if (fitting.length < bytes.length) device.checkRoom(`append ${name}`)
      },
      sync: async () => {
        const covered = file.bytes.length
        await device.work('sync', host, `sync ${name}`).catch((error: unknown) => {
          file.hasFailedSync = true
          throw error
        })
        if (file.hasFailedSync !== true) file.syncedBytes = Math.max(file.syncedBytes, covered)
        if (this.#files.get(name) !== file) throw new StoreError('IO', `sync ${name}: the file was deleted or replaced`)
      },
      close: async () => {},
    }
  }
}

function readerOf(file: StoredFile): FileReader {
  let offset = 0
  return {
    read: async (lengthMax) => {
      const bytes = file.bytes.slice(offset, offset + lengthMax)
      offset += bytes.length
      return bytes
    },
    close: async () => {},
  }
}
