/**
 * How many puts one client works on at once. What waits for its turn has nothing made for it yet, and its stream is not read.
 *
 * Streams have turns of their own, for they may wait for somebody else's put: for one of bytes in memory, which they do not hold up, or
 * for another stream. So one that has to wait for its source gives its place to the next, and goes on when there is something.
 *
 * Invariant: a put that waits for its turn waits for the work of this client and its cluster alone, never for a source.
 */

import { type Release, Semaphore } from '../../base/async/semaphore.ts'
import type { Clock } from '../../ports/clock.ts'
import { isInMemory } from './body.ts'
import { Lapses } from '../call/timeout-queue.ts'
import type { Body } from '../api/types.ts'

/** Puts of bytes in memory that are worked on: a tenth of the memory that 10,000 would take. */
const inMemoryMax = 1024
/** Puts of streams: each may hold a chunk before that has room among those on their way. */
const streamsMax = 256
/** Time that a source may take for a chunk before another put has its place. */
const sourceMs = 100

/** A put, or several that are committed together, while it is worked on. */
export class PutTurn {
  readonly #places: Semaphore
  readonly #slow: Lapses<() => void> | undefined
  #release: Release | undefined
  #over = false

  /** `slow`: for those that read a stream. */
  constructor(places: Semaphore, release: Release | undefined, slow: Lapses<() => void> | undefined) {
    this.#places = places
    this.#release = release
    this.#slow = slow
  }

  /** Settles like `chunk`, which a source was asked for. */
  async sourced<T>(chunk: Promise<T>): Promise<T> {
    if (this.#slow === undefined) return chunk
    const leave = (): void => this.#leave()
    this.#slow.watch(leave)
    try {
      return await chunk
    } finally {
      this.#slow.forget(leave)
      // It does not wait again: what it has read is in memory.
      if (!this.#over) this.#release ??= this.#places.overdraw()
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

export class PutTurns {
  readonly #inMemory = new Semaphore(inMemoryMax)
  readonly #streams = new Semaphore(streamsMax)
  readonly #slow: Lapses<() => void>

  constructor(clock: Clock) {
    this.#slow = new Lapses(
      clock,
      () => sourceMs,
      (leave) => leave(),
    )
  }

  /**
   * Resolves when it is the turn of a put of these bodies; call `end` when it is over. Rejects when the signal aborts. What has no body,
   * like a delete, does not wait.
   */
  async begin(bodies: readonly Body[], signal: AbortSignal): Promise<PutTurn> {
    const inMemory = bodies.every(isInMemory)
    const places = inMemory ? this.#inMemory : this.#streams
    const release = bodies.length === 0 ? undefined : await places.acquire(1, signal)
    return new PutTurn(places, release, inMemory ? undefined : this.#slow)
  }

  close(): void {
    this.#slow.close()
  }
}
