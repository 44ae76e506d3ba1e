/**
 * Repeats recent buffered reads on the main thread. For bytes in the page cache, the handoff to the thread pool costs
 * more than the copy, and leaves the bytes in the CPU cache of another core.
 *
 * Node cannot ask whether a page is cached. A range counts as cached if it was read within `cachedMs` and memory is
 * ample. A wrong guess blocks the process for one disk read, so a slow read suspends the guessing.
 *
 * Invariants: every read is a system call, so no bytes are kept here. The table has a fixed size.
 */

import { readSync } from 'node:fs'

const cachedMs = 5000
const availableBytesMin = 1024 ** 3
const memoryCheckMs = 1000
/** A read that takes longer probably waited for the disk. */
const slowMs = 10
/** The suspension is this many times as long as the slow read, which limits the blocked share of the time. */
const suspensionFactor = 20
const slotBits = 14
/** File, offset, length and expiry. */
const slotFields = 4

export interface CachedReadsSystem {
  nowMs(): number
  availableBytes(): number
  readSync(fd: number, into: Uint8Array, offset: number): number
}

const nodeSystem: CachedReadsSystem = {
  nowMs: () => performance.now(),
  availableBytes: () => process.availableMemory(),
  readSync: (fd, into, offset) => readSync(fd, into, 0, into.length, offset),
}

/** The buffered reads of one open file. */
export interface FileReads {
  isCached(offset: number, length: number): boolean
  read(into: Uint8Array, offset: number): Promise<number>
}

function slotOf(file: number, offset: number): number {
  return (Math.imul(offset ^ Math.imul(file, 0x85eb_ca6b), 0x9e37_79b1) >>> (32 - slotBits)) * slotFields
}

export class CachedReads {
  readonly #system: CachedReadsSystem
  /** Direct-mapped: a collision only sends a read to the thread pool. */
  readonly #slots = new Float64Array(slotFields << slotBits)
  #files = 0
  #suspendedUntilMs = 0
  #memoryCheckDueMs = 0

  constructor(system: CachedReadsSystem = nodeSystem) {
    this.#system = system
  }

  /** `readInPool` reads `fd` without blocking. */
  open(fd: number, readInPool: FileReads['read']): FileReads {
    // Descriptors are reused, so they cannot name a file.
    const file = ++this.#files
    return {
      isCached: (offset, length) => this.#isCached(file, offset, length),
      read: async (into, offset) => {
        const isDone = this.#isCached(file, offset, into.length) && (await this.#readNextTurn(fd, into, offset))
        const count = isDone ? into.length : await readInPool(into, offset)
        this.#remember(file, offset, count)
        return count
      },
    }
  }

  #remember(file: number, offset: number, length: number): void {
    const at = slotOf(file, offset)
    this.#slots[at] = file
    this.#slots[at + 1] = offset
    this.#slots[at + 2] = length
    this.#slots[at + 3] = this.#system.nowMs() + cachedMs
  }

  #isCached(file: number, offset: number, length: number): boolean {
    const at = slotOf(file, offset)
    const slots = this.#slots
    if (slots[at] !== file || slots[at + 1] !== offset || slots[at + 2] !== length) return false
    const nowMs = this.#system.nowMs()
    if (nowMs >= (slots[at + 3] as number) || nowMs < this.#suspendedUntilMs) return false
    if (nowMs < this.#memoryCheckDueMs) return true
    const isAmple = this.#system.availableBytes() >= availableBytesMin
    if (isAmple) this.#memoryCheckDueMs = nowMs + memoryCheckMs
    else this.#suspendedUntilMs = nowMs + memoryCheckMs
    return isAmple
  }

  /** Waits for the next event-loop iteration, so that a long get starves nothing. False if `into` was not filled. */
  #readNextTurn(fd: number, into: Uint8Array, offset: number): Promise<boolean> {
    return new Promise((resolve) => setImmediate(() => resolve(this.#readNow(fd, into, offset))))
  }

  #readNow(fd: number, into: Uint8Array, offset: number): boolean {
    const startMs = this.#system.nowMs()
    if (startMs < this.#suspendedUntilMs) return false
    try {
      return this.#system.readSync(fd, into, offset) === into.length
    } catch {
      // The read in the thread pool reports the error.
      return false
    } finally {
      const tookMs = this.#system.nowMs() - startMs
      if (tookMs > slowMs) this.#suspendedUntilMs = startMs + suspensionFactor * tookMs
    }
  }
}
