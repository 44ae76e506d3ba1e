/**
 * In-memory extent files and small files whose faults a test scripts. The extents crash as in the simulator
 * (src/sim/world/stored-extent.ts). Creates, renames, removes and atomic writes are durable when the call resolves.
 */

import { StoreError } from '../../../src/model/errors.ts'
import type { ExtentFile, ExtentFiles, FileRange } from '../../../src/ports/extents.ts'
import type { Files, NoteFile } from '../../../src/ports/files.ts'
import { type SectorFate, sectorBytes, StoredExtent } from '../../../src/sim/world/stored-extent.ts'
import { FaultPlan } from '../disk/fault-plan.ts'

/** A low draw keeps the sector and a high one loses it. One between them tears it, by its further digits. */
function fateOf(draw: number): SectorFate {
  if (draw < 0.45 || draw >= 0.55) return draw < 0.45 ? 'kept' : 'lost'
  const lostParts = Math.floor(draw * 2 ** 20)
  let part = 0
  return () => ((lostParts >> part++) & 1) === 1
}

export class MemoryExtents implements ExtentFiles {
  readonly alignment = sectorBytes
  readonly mode = 'buffered' as const
  readonly files = new Map<number, StoredExtent>()
  readonly probe = new StoredExtent(sectorBytes)
  faults: FaultPlan
  capacityBytes: number
  /** Whether hole punching is supported. */
  punches = true
  /** Bytes that other programs use on the filesystem. */
  othersBytes = 0
  ballastBytes = 0
  /** Files that this process may not open. */
  readonly denied = new Set<number>()

  constructor(capacityBytes = 1 << 30, faults: FaultPlan = new FaultPlan()) {
    this.capacityBytes = capacityBytes
    this.faults = faults
  }

  list(): Promise<number[]> {
    return Promise.resolve([...this.files.keys()].sort((a, b) => a - b))
  }

  sizeOf(number: number): Promise<number | undefined> {
    return Promise.resolve(this.files.get(number)?.current.length)
  }

  async create(number: number, size: number): Promise<ExtentFile> {
    const faults = this.faults
    if ((await this.space()).free < size) throw new StoreError('NO_SPACE', 'make an extent: the filesystem is full')
    await faults.pass('create')
    this.files.set(number, new StoredExtent(size))
    return this.open(number)
  }

  open(number: number): Promise<ExtentFile> {
    const extent = this.files.get(number)
    if (extent === undefined) return Promise.reject(new StoreError('IO', `open extent ${number}: no such file`))
    if (this.denied.has(number)) {
      const cause = Object.assign(new Error(`EACCES: permission denied, open extent ${number}`), { code: 'EACCES' })
      return Promise.reject(new StoreError('IO', `open extent ${number}: ${cause.message}`, { cause }))
    }
    const hasName = async (): Promise<boolean> => this.files.get(number) === extent
    return Promise.resolve({ ...memoryFile(number, extent, this.faults), hasName })
  }

  mayOpen(number: number): Promise<boolean> {
    return Promise.resolve(!this.denied.has(number))
  }

  openProbe(): Promise<ExtentFile> {
    return Promise.resolve(memoryFile(0, this.probe, this.faults))
  }

  async rename(from: number, to: number): Promise<void> {
    await this.faults.pass('rename')
    const extent = this.files.get(from)
    if (extent === undefined) throw new StoreError('IO', `rename extent ${from}: no such file`)
    this.files.delete(from)
    this.files.set(to, extent)
  }

  async remove(number: number): Promise<void> {
    await this.faults.pass('remove')
    this.files.delete(number)
  }

  async punch(number: number, ranges: readonly FileRange[]): Promise<boolean> {
    if (!this.punches) return false
    await this.faults.pass('punch')
    for (const { offset, length } of ranges) this.files.get(number)?.punch(offset, length)
    return true
  }

  holesOf(number: number): Promise<number> {
    return Promise.resolve((this.files.get(number)?.holes.size ?? 0) * sectorBytes)
  }

  async ballast(bytes: number = this.ballastBytes): Promise<number> {
    if (bytes - this.ballastBytes > (await this.space()).free) {
      throw new StoreError('NO_SPACE', 'make the ballast: the filesystem is full')
    }
    this.ballastBytes = bytes
    return bytes
  }

  arena(size: number): Uint8Array {
    return new Uint8Array(size)
  }

  space(): Promise<{ free: number; total: number }> {
    let used = this.othersBytes + this.ballastBytes
    for (const extent of this.files.values()) used += extent.usedBytes
    return Promise.resolve({ free: Math.max(0, this.capacityBytes - used), total: this.capacityBytes })
  }

  /** One process's view of the files. After that process has stopped, its calls never reach them. */
  under(faults: FaultPlan): ExtentFiles {
    const alive = async <T>(work: () => Promise<T>): Promise<T> => {
      if (faults.stopped) await new Promise<never>(() => undefined)
      return work()
    }
    return {
      alignment: this.alignment,
      mode: this.mode,
      arena: (size) => this.arena(size),
      list: () => alive(() => this.list()),
      sizeOf: (number) => alive(() => this.sizeOf(number)),
      create: (number, size) => alive(() => this.create(number, size)),
      open: (number) => alive(() => this.open(number)),
      mayOpen: (number) => alive(() => this.mayOpen(number)),
      openProbe: () => alive(() => this.openProbe()),
      rename: (from, to) => alive(() => this.rename(from, to)),
      remove: (number) => alive(() => this.remove(number)),
      punch: (number, ranges) => alive(() => this.punch(number, ranges)),
      holesOf: (number) => alive(() => this.holesOf(number)),
      ballast: (bytes) => alive(() => this.ballast(bytes)),
      space: () => alive(() => this.space()),
    }
  }

  crash(chance: () => number, faults: FaultPlan): void {
    for (const number of [...this.files.keys()].sort((a, b) => a - b)) this.#file(number).crash(() => fateOf(chance()))
    this.faults = faults
  }

  #file(number: number): StoredExtent {
    const extent = this.files.get(number)
    if (extent === undefined) throw new Error(`no extent ${number}`)
    return extent
  }

  truncate(number: number, size: number): void {
    this.#file(number).truncate(size)
  }

  /** Freezes the current content in the page cache. */
  cacheAll(): void {
    for (const extent of this.files.values()) extent.cached = extent.current.slice()
  }

  /** Flips a bit of what is on disk. */
  flip(number: number, offset: number): void {
    this.#file(number).flip(offset)
  }
}

function memoryFile(number: number, extent: StoredExtent, faults: FaultPlan): ExtentFile {
  const readFrom = (bytes: Uint8Array, into: Uint8Array, offset: number): Promise<number> => {
    if (faults.failRead?.(number, offset, into.length) === true)
      return Promise.reject(new Error('EIO: i/o error, read'))
    const piece = bytes.subarray(offset, offset + into.length)
    into.set(piece)
    return Promise.resolve(piece.length)
  }
  return {
    number,
    size: extent.current.length,
    write: async (bytes, offset) => {
      if (offset % sectorBytes !== 0 || bytes.length % sectorBytes !== 0)
        throw new Error('a write is not whole sectors')
      if (faults.stopped) return faults.pass('write')
      if (faults.failWrite) throw new Error('EIO: i/o error, write')
      extent.write(bytes, offset)
      await faults.pass('write')
    },
    sync: async () => {
      const sectors = extent.cover()
      if (faults.failSync) {
        extent.drop(sectors)
        throw new Error('EIO: i/o error, fdatasync')
      }
      await faults.pass('sync')
      extent.harden(sectors)
    },
    read: (into, offset) => readFrom(extent.cached ?? extent.current, into, offset),
    readDirect: (into, offset) => readFrom(extent.current, into, offset),
    close: () => Promise.resolve(),
  }
}

/** Small files: atomic and durable when the call resolves. */
export class MemoryFiles implements Files {
  readonly contents = new Map<string, Uint8Array>()
  acceptsNotes = true
  faults: FaultPlan

  constructor(faults: FaultPlan = new FaultPlan()) {
    this.faults = faults
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return Promise.resolve(this.contents.get(name)?.slice())
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    await this.faults.pass('file')
    this.contents.set(name, bytes.slice())
  }

  overwrite(name: string, bytes: Uint8Array): Promise<void> {
    return this.write(name, bytes)
  }

  openNote(name: string): Promise<NoteFile> {
    const { faults } = this
    const write = async (bytes: Uint8Array): Promise<boolean> => {
      if (faults.stopped || !this.acceptsNotes) return false
      this.contents.set(name, bytes.slice())
      return true
    }
    return Promise.resolve({ write, close: () => Promise.resolve() })
  }

  remove(name: string): Promise<void> {
    this.contents.delete(name)
    return Promise.resolve()
  }

  list(): Promise<string[]> {
    return Promise.resolve([...this.contents.keys()].sort())
  }

  freeBytes(): Promise<number> {
    return Promise.resolve(1024 ** 4)
  }
}
