/**
 * Aligned memory for incoming chunks, allocated in slots of whole sectors.
 *
 * Its size is fixed (I9). Puts wait first come, first served, and get OVERLOADED if the queue is full. First-fit
 * allocation keeps resident memory small under light load. A slot is held while its client sends, so a few slow clients
 * could fill the arena with large chunks; small chunks therefore have a region of their own.
 * Invariants: slots never overlap; free runs are sorted, non-adjacent and non-empty; a slot is released once.
 */

import { assert } from '../../base/assert.ts'
import { abortErrorFor, WaitQueue } from '../../base/async/wait-queue.ts'
import { alignUp, sectorBytes } from '../../core/chunk/position.ts'
import { StoreError } from '../../model/errors.ts'

const waitersMax = 4096
/** Largest small slot: a 64 KiB chunk and its head. */
const smallBytesMax = 64 * 1024 + sectorBytes
/** Fraction of the arena reserved for small slots. */
const smallPart = 1 / 16
/** An idle arena keeps this much resident. */
const keptBytes = 4 * 1024 * 1024

export interface Slot {
  readonly bytes: Uint8Array
  /** Gives the memory back; further calls do nothing. */
  release(): void
}

interface Run {
  start: number
  length: number
}

function split(memory: Uint8Array): { readonly common: Region; readonly small: Region | undefined } {
  const smallBytes = alignUp(memory.length * smallPart)
  // An arena this small takes no large chunks, so it needs no split.
  const isSplit = smallBytes >= smallBytesMax
  const end = isSplit ? memory.length - smallBytes : memory.length
  return { common: new Region(memory.subarray(0, end)), small: isSplit ? new Region(memory.subarray(end)) : undefined }
}

export class Arena {
  readonly #bytes: number
  #regions: ReturnType<typeof split>

  constructor(memory: Uint8Array) {
    this.#bytes = memory.length
    this.#regions = split(memory)
  }

  get #common(): Region {
    return this.#regions.common
  }

  /**
   * Replaces the memory if a load has touched it and no slot was used since the previous call. Node cannot release
   * pages of a buffer, but those of a new one are not resident.
   */
  trim(allocate: (bytes: number) => Uint8Array): void {
    const { common, small } = this.#regions
    const unused = [common.stayedUnused(), small?.stayedUnused() ?? true]
    if (common.touchedBytes > keptBytes && !unused.includes(false)) this.#regions = split(allocate(this.#bytes))
  }

  /** A slot of at least `length` bytes. Rejects with OVERLOADED if the queue is full, or when `signal` aborts. */
  take(length: number, signal: AbortSignal): Promise<Slot> {
    const small = this.#smallFor(length)
    if (small === undefined) return this.#common.take(length, signal)
    const slot = signal.aborted ? undefined : this.#common.tryTake(length)
    return slot === undefined ? small.take(length, signal) : Promise.resolve(slot)
  }

  /** A slot at once, or undefined when there is no room or others wait for it. */
  tryTake(length: number): Slot | undefined {
    return this.#common.tryTake(length) ?? this.#smallFor(length)?.tryTake(length)
  }

  #smallFor(length: number): Region | undefined {
    return alignUp(length) <= smallBytesMax ? this.#regions.small : undefined
  }
}

/** A memory range with its own wait queue. */
class Region {
  readonly #memory: Uint8Array
  #free: Run[]
  readonly #waiters = new WaitQueue((length) => this.#fit(length), abortErrorFor('memory'))
  #wasUsed = false
  /** The end of the highest slot so far. */
  touchedBytes = 0

  constructor(memory: Uint8Array) {
    assert(memory.length % sectorBytes === 0 && memory.length > 0, 'the arena is whole sectors')
    this.#memory = memory
    this.#free = [{ start: 0, length: memory.length }]
  }

  take(length: number, signal: AbortSignal): Promise<Slot> {
    const needed = alignUp(length)
    assert(needed > 0 && needed <= this.#memory.length, 'a slot fits the arena')
    if (this.#waiters.length >= waitersMax && !signal.aborted) {
      const message = 'too many chunks wait for memory on this disk: try again later'
      return Promise.reject(new StoreError('OVERLOADED', message, { details: { retryAfterMs: 200 } }))
    }
    return this.#waiters.acquire(needed, signal)
  }

  tryTake(length: number): Slot | undefined {
    return this.#waiters.tryAcquire(alignUp(length))
  }

  /** True if no slot has been held since the previous call. */
  stayedUnused(): boolean {
    const wasUsed = this.#wasUsed
    this.#wasUsed = this.#free[0]?.length !== this.#memory.length
    return !wasUsed
  }

  #fit(length: number): Slot | undefined {
    const index = this.#free.findIndex((run) => run.length >= length)
    const run = this.#free[index]
    if (run === undefined) return undefined
    const start = run.start
    this.#wasUsed = true
    this.touchedBytes = Math.max(this.touchedBytes, start + length)
    if (run.length === length) this.#free.splice(index, 1)
    else {
      run.start += length
      run.length -= length
    }
    let held = true
    return {
      bytes: this.#memory.subarray(start, start + length),
      release: () => {
        if (!held) return
        held = false
        this.#giveBack(start, length)
        this.#waiters.serve()
      },
    }
  }

  #giveBack(start: number, length: number): void {
    let index = this.#free.findIndex((run) => run.start > start)
    if (index < 0) index = this.#free.length
    const before = this.#free[index - 1]
    const after = this.#free[index]
    const joinsBefore = before !== undefined && before.start + before.length === start
    const joinsAfter = after !== undefined && start + length === after.start
    if (joinsBefore && joinsAfter) {
      before.length += length + after.length
      this.#free.splice(index, 1)
    } else if (joinsBefore) before.length += length
    else if (joinsAfter) {
      after.start = start
      after.length += length
    } else this.#free.splice(index, 0, { start, length })
  }
}
