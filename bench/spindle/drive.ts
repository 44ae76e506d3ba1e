/**
 * A modelled spinning disk: one head, which serves requests in their order of arrival. A request that does not continue
 * the previous one costs a seek, and so does a flush. No extent is cached. Only non-zero sectors take memory.
 */

import { concatBytes } from '../../src/base/bytes.ts'
import { sectorBytes } from '../../src/core/chunk/position.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { ExtentFile, ExtentFiles } from '../../src/ports/extents.ts'
import { pieceMemory } from '../../src/wire/byte-pool.ts'

export const drive = { seekMs: 8, bytesPerMs: 200_000, capacityBytes: 16e12 } as const

const zeros = new Uint8Array(16 << 20)

interface SparseFile {
  size: number
  /** By offset. */
  readonly sectors: Map<number, Uint8Array>
}

function store({ sectors }: SparseFile, bytes: Uint8Array, offset: number): void {
  for (let at = 0; at < bytes.length; at += sectorBytes) sectors.delete(offset + at)
  const keep = (from: number, to: number): void => {
    if (Buffer.compare(bytes.subarray(from, to), zeros.subarray(0, to - from)) === 0) return
    if (to - from === sectorBytes) return void sectors.set(offset + from, new Uint8Array(bytes.subarray(from, to)))
    const middle = from + Math.floor((to - from) / sectorBytes / 2) * sectorBytes
    keep(from, middle)
    keep(middle, to)
  }
  keep(0, bytes.length)
}

function load({ sectors, size }: SparseFile, into: Uint8Array, offset: number): number {
  const end = Math.min(size, offset + into.length)
  into.fill(0)
  for (let at = offset - (offset % sectorBytes); at < end; at += sectorBytes) {
    const sector = sectors.get(at)
    if (sector !== undefined) into.set(sector.subarray(Math.max(0, offset - at), end - at), Math.max(0, at - offset))
  }
  return Math.max(0, end - offset)
}

export class Drive {
  readonly files = new Map<number, SparseFile>()
  /** Multiplies all times. 0 makes the drive instant, but it still counts. */
  slowness = 1
  seeks = 0
  bytes = 0
  /** Files whose inodes are cached. */
  readonly #known = new Set<number>()
  readonly #probe: SparseFile = { size: sectorBytes, sectors: new Map() }
  #clock: Clock | undefined
  #head = ''
  #freeMs = 0

  /** The time that a drive of slowness 1 has worked. */
  get busyMs(): number {
    return this.seeks * drive.seekMs + this.bytes / drive.bytesPerMs
  }

  /** I/O outside the extents. */
  seek(count = 1, bytes = 0): Promise<void> {
    this.#head = ''
    return this.#work(count, bytes)
  }

  #transfer(number: number, offset: number, bytes: number): Promise<void> {
    const seeks = this.#head === `${number} ${offset}` ? 0 : 1
    this.#head = `${number} ${offset + bytes}`
    return this.#work(seeks, bytes)
  }

  async #work(seeks: number, bytes: number): Promise<void> {
    const [clock, beforeMs] = [this.#clock, this.busyMs]
    this.seeks += seeks
    this.bytes += bytes
    if (clock === undefined || this.slowness === 0) return
    const nowMs = clock.monotonicMs()
    this.#freeMs = Math.max(nowMs, this.#freeMs) + (this.busyMs - beforeMs) * this.slowness
    await new Promise<void>((resolve) => clock.after(this.#freeMs - nowMs, resolve))
  }

  async #find(number: number): Promise<SparseFile | undefined> {
    if (!this.#known.has(number)) await this.seek()
    this.#known.add(number)
    return this.files.get(number)
  }

  /** The extents as a process sees them after a reboot. */
  mount(clock: Clock): ExtentFiles {
    this.#clock = clock
    this.#known.clear()
    const open = async (number: number): Promise<ExtentFile> => {
      const file = await this.#find(number)
      if (file === undefined) throw Object.assign(new Error(`no extent ${number}`), { code: 'ENOENT' })
      return this.#open(number, file)
    }
    return {
      alignment: sectorBytes,
      mode: 'direct',
      list: () => this.seek(1, 32 * this.files.size).then(() => [...this.files.keys()]),
      sizeOf: async (number) => (await this.#find(number))?.size,
      mayOpen: (number) => this.#find(number).then(() => true),
      open,
      openProbe: async () => this.#open(0, this.#probe),
      create: (number, size) => {
        this.files.set(number, { size, sectors: new Map() })
        return this.seek(2).then(() => open(number))
      },
      rename: (from, to) => {
        this.files.set(to, this.files.get(from) as SparseFile)
        this.files.delete(from)
        return this.seek(2)
      },
      remove: (number) => this.seek(2).then(() => void this.files.delete(number)),
      arena: (size) => new Uint8Array(size),
      scratch: (size) => pieceMemory.take(size),
      directScratch: (size) => pieceMemory.take(size),
      space: async () => ({ free: drive.capacityBytes / 2, total: drive.capacityBytes }),
    }
  }

  #open(number: number, file: SparseFile): ExtentFile {
    const write = (bytes: Uint8Array, offset: number): Promise<void> =>
      this.#transfer(number, offset, bytes.length).then(() => store(file, bytes, offset))
    const read = (into: Uint8Array, offset: number): Promise<number> =>
      this.#transfer(number, offset, into.length).then(() => load(file, into, offset))
    const sync = (): Promise<void> => this.#work(1, 0)
    const writeAll = (pieces: readonly Uint8Array[], offset: number): Promise<void> =>
      write(concatBytes(pieces), offset)
    const writeSynced: typeof writeAll = (pieces, offset) => writeAll(pieces, offset).then(sync)
    return {
      number,
      size: file.size,
      write,
      writeAll,
      writeSynced,
      sync,
      read,
      readDirect: read,
      close: async () => {},
    }
  }
}
