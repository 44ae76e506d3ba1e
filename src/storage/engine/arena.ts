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

export interface Slot {
  readonly bytes: Uint8Array
  /** Gives the memory back; further calls do nothing. */
  release(): void
}

interface Run {
  start: number
  length: number
}

export class Arena {
  readonly #common: Region
  readonly #small: Region | undefined

  constructor(memory: Uint8Array) {
    const smallBytes = alignUp(memory.length * smallPart)
    // An arena this small takes no large chunks, so it needs no split.
    const isSplit = smallBytes >= smallBytesMax
    const end = isSplit ? memory.length - smallBytes : memory.length
    this.#common = new Region(memory.subarray(0, end))
    this.#small = isSplit ? new Region(memory.subarray(end)) : undefined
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
    return alignUp(length) <= smallBytesMax ? this.#small : undefined
  }
}

/** A memory range with its own wait queue. */
class Region {
  readonly #memory: Uint8Array
  #free: Run[]
  readonly #waiters = new WaitQueue((length) => this.#fit(length), abortErrorFor('memory'))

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

  #fit(length: number): Slot | undefined {
    const index = this.#free.findIndex((run) => run.length >= length)
    const run = this.#free[index]
    if (run === undefined) return undefined
    const start = run.start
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
