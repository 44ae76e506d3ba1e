/**
 * Reads the extent files of storage nodes on this machine, for a gateway.
 *
 * Invariants: only the identity and the extents of the given directories are opened, and only for reading. Reads take at
 * most half of the thread pool. None blocks the main thread. While one is late, no disk counts as local: the nodes then
 * read instead, with threads for each disk, and find a bad one.
 */

import { constants } from 'node:fs'
import { type FileHandle, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Semaphore } from '../../base/async/semaphore.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { ExtentLocation, LocalDisks } from '../../ports/files.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { alignedMemory } from './aligned-memory.ts'
import { withExtentPath } from './extent-names.ts'
import { readAt } from './extents.ts'
import { openWithFinalizer } from './open-file.ts'

const sectorBytes = 4096
const lateMs = 250
/** A disk gets its node after the start, and can be replaced. */
const identifyMs = 1000
/** An open file keeps the space of a deleted extent, and keeps its disk from being unmounted. */
const idleMs = 1000
const idleFilesMax = 64

/** Undefined if the content of an identity file is not valid. */
type ParseIdentity = (
  content: Uint8Array,
) => { readonly diskId: string; readonly nodeId: string | undefined } | undefined

interface OpenExtent {
  readonly file: Promise<FileHandle>
  readers: number
  usedMs: number
}

export class NodeLocalDisks implements LocalDisks {
  readonly #directories: readonly string[]
  readonly #parse: ParseIdentity
  readonly #clock: Clock
  readonly #threads = new Semaphore(Math.max(1, (Number(process.env['UV_THREADPOOL_SIZE']) || 4) >> 1))
  /** The oldest first. */
  readonly #pending = new Set<{ readonly sinceMs: number }>()
  readonly #extents = new Map<string, OpenExtent>()
  #directoryOf = new Map<string, string>()
  #nodes = new Set<string>()
  #identifyAtMs = 0
  #timer: Timer | undefined

  constructor(directories: readonly string[], parse: ParseIdentity, clock: Clock) {
    this.#directories = directories
    this.#parse = parse
    this.#clock = clock
    this.#identify().catch(() => undefined)
  }

  has(node: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#identifyAtMs) this.#identify().catch(() => undefined)
    const [oldest] = this.#pending
    return this.#nodes.has(node) && (oldest === undefined || nowMs - oldest.sinceMs < lateMs)
  }

  async #identify(): Promise<void> {
    this.#identifyAtMs = Number.POSITIVE_INFINITY
    const directoryOf = new Map<string, string>()
    const nodes = new Set<string>()
    for (const directory of this.#directories) {
      const identity = await readFile(join(directory, 'identity')).then(this.#parse, () => undefined)
      if (identity?.nodeId === undefined) continue
      directoryOf.set(identity.diskId, directory)
      nodes.add(identity.nodeId)
    }
    this.#directoryOf = directoryOf
    this.#nodes = nodes
    const isComplete = directoryOf.size === this.#directories.length
    this.#identifyAtMs = this.#clock.monotonicMs() + (isComplete ? 30 * identifyMs : identifyMs)
  }

  async read(location: ExtentLocation, skip: number, length: number): Promise<Uint8Array> {
    const pending = { sinceMs: this.#clock.monotonicMs() }
    this.#pending.add(pending)
    const release = this.#threads.tryAcquire() ?? (await this.#threads.acquire())
    try {
      return await this.#read(this.#open(location), location.cold, location.offset + skip, length)
    } finally {
      release()
      this.#pending.delete(pending)
    }
  }

  async #read(extent: OpenExtent, isDirect: boolean, offset: number, length: number): Promise<Uint8Array> {
    extent.readers++
    try {
      const { fd } = await extent.file
      const into = isDirect
        ? pieceMemory.takeAligned(Math.ceil(length / sectorBytes) * sectorBytes, alignedMemory)
        : pieceMemory.take(length)
      const count = await readAt(fd, into, offset)
      if (count < length) throw new StoreError('IO', 'read a local extent: the file ends early')
      extent.usedMs = this.#clock.monotonicMs()
      return into.subarray(0, length)
    } finally {
      extent.readers--
    }
  }

  #open({ diskId, extent: number, cold }: ExtentLocation): OpenExtent {
    const key = `${diskId} ${number} ${cold}`
    const known = this.#extents.get(key)
    if (known !== undefined) return known
    const directory = this.#directoryOf.get(diskId)
    if (directory === undefined)
      throw new StoreError('NOT_FOUND', 'read a local extent: its disk is not a --local-disk')
    const flags = constants.O_RDONLY | (cold ? constants.O_DIRECT : 0)
    const file = withExtentPath(directory, number, (path) => openWithFinalizer(path, flags))
    if (this.#extents.size >= idleFilesMax) this.#closeIdle(0)
    const extent = { file, readers: 0, usedMs: this.#clock.monotonicMs() }
    this.#extents.set(key, extent)
    this.#watch()
    return extent
  }

  #watch(): void {
    this.#timer ??= this.#clock.after(idleMs, () => {
      this.#timer = undefined
      this.#closeIdle(idleMs)
      if (this.#extents.size > 0) this.#watch()
    })
  }

  #closeIdle(forMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [key, { file, readers, usedMs }] of this.#extents) {
      if (readers > 0 || nowMs - usedMs < forMs) continue
      this.#extents.delete(key)
      this.#closeFile(file).catch(() => undefined)
    }
  }

  /** A close can hang like a read. */
  async #closeFile(file: Promise<FileHandle>): Promise<void> {
    const handle = await file
    const release = await this.#threads.acquire()
    await handle.close().finally(release)
  }

  close(): void {
    this.#closeIdle(0)
    if (this.#extents.size === 0) this.#timer?.cancel()
  }
}
