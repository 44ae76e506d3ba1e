/**
 * Limits a client's concurrent puts. A queued put allocates nothing and its stream is not read.
 *
 * Streams have their own slots, because a source may depend on another put. For the same reason, a put whose source is
 * slow yields its slot and resumes when data arrives.
 *
 * Invariant: a queued put waits only for this client and its cluster, never for another put's source.
 */

import { type Release, Semaphore } from '../../base/async/semaphore.ts'
import type { Clock } from '../../ports/clock.ts'
import { isInMemory } from './body.ts'
import { TimeoutQueue } from '../call/timeout-queue.ts'
import type { Body } from '../api/types.ts'

/** Concurrent in-memory puts. They need a tenth of the memory that 10,000 would. */
const inMemoryMax = 1024
/** Concurrent stream puts. Each may hold one chunk outside the upload budget. */
const streamsMax = 256
/** Time that a source may take for a chunk before its put yields the slot. */
const sourceMs = 100

/** The slot of a running put, or of several that are committed together. */
export class PutSlot {
  readonly #slots: Semaphore
  readonly #slow: TimeoutQueue<() => void> | undefined
  #release: Release | undefined
  #over = false

  /** `slow` is set for puts that read a stream. */
  constructor(slots: Semaphore, release: Release | undefined, slow: TimeoutQueue<() => void> | undefined) {
    this.#slots = slots
    this.#release = release
    this.#slow = slow
  }

  /** Awaits a read from the source, yielding the slot if the read is slow. */
  async sourced<T>(chunk: Promise<T>): Promise<T> {
    if (this.#slow === undefined) return chunk
    const leave = (): void => this.#leave()
    this.#slow.watch(leave)
    try {
      return await chunk
    } finally {
      this.#slow.forget(leave)
      // Do not queue again: the chunk is already in memory.
      if (!this.#over) this.#release ??= this.#slots.overdraw()
    }
  }

  #leave(): void {
    this.#release?.()
    this.#release = undefined
  }

  end(): void {
    this.#over = true
    this.#leave()
  }
}

export class PutLimiter {
  readonly #inMemory = new Semaphore(inMemoryMax)
  readonly #streams = new Semaphore(streamsMax)
  readonly #slow: TimeoutQueue<() => void>

  constructor(clock: Clock) {
    this.#slow = new TimeoutQueue(
      clock,
      () => sourceMs,
      (leave) => leave(),
    )
  }

  /** Waits for a slot; call `end` on it afterwards. Operations without a body, such as deletes, do not wait. */
  async begin(bodies: readonly Body[], signal: AbortSignal): Promise<PutSlot> {
    const inMemory = bodies.every(isInMemory)
    const slots = inMemory ? this.#inMemory : this.#streams
    const release = bodies.length === 0 ? undefined : await slots.acquire(1, signal)
    return new PutSlot(slots, release, inMemory ? undefined : this.#slow)
  }

  close(): void {
    this.#slow.close()
  }
}
