/**
 * The extent files of one simulated disk: stored-extent.ts behind a device with latency and faults.
 *
 * A crash also hits the writes in flight. Create, rename and remove are durable once they resolve. A crash during one
 * leaves either state.
 */

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../ports/extents.ts'
import type { SimProcess } from './clock.ts'
import type { SimDevice } from './disk.ts'
import type { Seeded } from './seed.ts'
import { type SectorFate, sectorBytes, StoredExtent } from './stored-extent.ts'

function drawFate(random: Seeded): SectorFate {
  const dice = random.unit()
  return dice < 0.45 ? 'kept' : dice < 0.9 ? 'lost' : () => random.chance(0.5)
}

/** The extents of one simulated disk; they outlive their process. */
export class SimExtentDisk {
  readonly #random: Seeded
  readonly #device: SimDevice
  readonly #files = new Map<number, StoredExtent>()
  readonly #probe = new StoredExtent(sectorBytes)
  /** Writes that are on their way to the device. */
  readonly #inFlight = new Set<{ readonly extent: StoredExtent; readonly bytes: Uint8Array; readonly offset: number }>()

  constructor(random: Seeded, device: SimDevice) {
    this.#random = random
    this.#device = device
    device.countsUse(() => this.#usedBytes())
  }

  crash(): void {
    for (const { extent, bytes, offset } of this.#inFlight) extent.write(bytes, offset)
    this.#inFlight.clear()
    for (const extent of this.#files.values()) extent.crash(() => drawFate(this.#random))
  }

  wipe(): void {
    this.#inFlight.clear()
    this.#files.clear()
  }

  /** Replaces all files with what reads of `other` see. */
  copyFrom(other: SimExtentDisk): void {
    this.wipe()
    for (const [number, { current }] of other.#files) this.replace(number, current.slice())
  }

  /** Changes a closed file from outside. Undefined removes it. */
  replace(number: number, bytes: Uint8Array | undefined): void {
    this.#files.delete(number)
    if (bytes === undefined) return
    const extent = new StoredExtent(0)
    extent.current = bytes
    this.#files.set(number, extent)
  }

  /** Numbers of all files. */
  get numbers(): number[] {
    return [...this.#files.keys()].sort((a, b) => a - b)
  }

  /** What reads of a file would see, for faults and checks from outside. A view, not to be changed. */
  peek(number: number): Uint8Array | undefined {
    return this.#files.get(number)?.current
  }

  /** Flips a bit on disk. Returns false if that position is not synced yet. */
  flip(number: number, offset: number): boolean {
    const extent = this.#files.get(number)
    if (extent === undefined || extent.dirty.has(Math.floor(offset / sectorBytes))) return false
    extent.flip(offset)
    return true
  }

  #usedBytes(): number {
    let used = 0
    for (const extent of this.#files.values()) used += extent.usedBytes
    return used
  }

  /** The ExtentFiles port for one incarnation of a process. */
  port(host: SimProcess): ExtentFiles {
    const device = this.#device
    return {
      alignment: sectorBytes,
      mode: 'direct',
      overwritesInPlace: true,
      list: async () => this.numbers,
      sizeOf: async (number) => this.#files.get(number)?.current.length,
      create: async (number, size) => {
        if (device.freeBytes() < size) {
          throw new StoreError('NO_SPACE', `make extent ${number}: the filesystem is full`)
        }
        assert(!this.#files.has(number), 'an extent is made once')
        const extent = new StoredExtent(size)
        // From here on the file may or may not survive a crash. If it does, it is empty.
        if (this.#random.chance(0.5)) this.#files.set(number, extent)
        await device.work('sync', host, `extent ${number} made`)
        this.#files.set(number, extent)
        return this.#open(number, extent, host)
      },
      open: async (number) => this.#open(number, this.#file(number), host),
      openProbe: async () => this.#open(0, this.#probe, host),
      rename: async (from, to) => {
        const extent = this.#file(from)
        const early = this.#random.chance(0.5)
        const move = (): void => {
          this.#files.delete(from)
          this.#files.set(to, extent)
        }
        if (early) move()
        await device.work('sync', host, `extent ${from} renamed`)
        if (!early) move()
      },
      remove: async (number) => {
        if (this.#random.chance(0.5)) this.#files.delete(number)
        await device.work('sync', host, `extent ${number} removed`)
        this.#files.delete(number)
      },
      arena: (size) => new Uint8Array(size),
      space: async () => ({ free: device.freeBytes(), total: device.capacityBytes }),
    }
  }

  #file(number: number): StoredExtent {
    const extent = this.#files.get(number)
    if (extent === undefined) throw new StoreError('IO', `open extent ${number}: no such file`)
    return extent
  }

  #open(number: number, extent: StoredExtent, host: SimProcess): ExtentFile {
    const device = this.#device
    const write = async (bytes: Uint8Array, offset: number): Promise<void> => {
      assert(offset % sectorBytes === 0 && bytes.length % sectorBytes === 0, 'a write is whole sectors')
      assert(offset + bytes.length <= extent.current.length, 'a write is inside of its extent')
      // Not copied: the device may read the bytes at any time, so the caller must not change them until then.
      const flight = { extent, bytes, offset }
      this.#inFlight.add(flight)
      try {
        await device.work('write', host, `extent ${number} write`)
        extent.write(bytes, offset)
      } finally {
        this.#inFlight.delete(flight)
      }
    }
    const sync = async (sectors: readonly number[]): Promise<void> => {
      try {
        await device.work('sync', host, `extent ${number} sync`)
      } catch (error) {
        extent.drop(sectors)
        throw error
      }
      extent.harden(sectors)
    }
    return {
      number,
      size: extent.current.length,
      write,
      writeSynced: async (pieces, offset) => {
        const bytes = concatBytes(pieces)
        await write(bytes, offset)
        await sync(extent.cover(offset, offset + bytes.length))
      },
      sync: () => sync(extent.cover()),
      read: async (into, offset) => {
        device.checkReadable(`extent ${number} read`)
        const piece = extent.current.subarray(offset, offset + into.length)
        into.set(piece)
        return piece.length
      },
      hasName: async () => number === 0 || this.#files.get(number) === extent,
      close: async () => {},
    }
  }
}
