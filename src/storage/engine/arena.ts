/**
 * Memory for chunks on their way in: aligned regions, cut into slots of whole sectors as chunks come.
 *
 * Bounded by its size (I9): who finds no room waits in line, first come first served, and a line that is too long
 * is answered with OVERLOADED. First fit from the low end keeps the touched memory small when little is in flight.
 * A slot is held for as long as its client takes to send. A few clients on slow lines can so hold all of it with large chunks: small
 * ones have a region that is theirs alone.
 * Invariants: slots never overlap; free runs are sorted, apart and not empty; a slot is released once.
 */

import { assert } from '../../base/assert.ts'
import { abortErrorFor, WaitQueue } from '../../base/async/wait-queue.ts'
import { alignUp, sectorBytes } from '../../core/chunk/position.ts'
import { StoreError } from '../../model/errors.ts'

/** Longest line for memory. */
const waitersMax = 4096
/** Slots up to this are small: of a chunk of 64 KiB with its head. */
const smallBytesMax = 64 * 1024 + sectorBytes
/** The part of the memory that only they get. */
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
    // Where there is so little, nothing large is taken.
    const isSplit = smallBytes >= smallBytesMax
    const end = isSplit ? memory.length - smallBytes : memory.length
    this.#common = new Region(memory.subarray(0, end))
    this.#small = isSplit ? new Region(memory.subarray(end)) : undefined
  }

  /** A slot of at least `length` bytes. Rejects with OVERLOADED when the line is full, or when `signal` aborts. */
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

/** Memory with one line of those who wait for it. */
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
