/**
 * The connection attempts of a dialer. A handshake whose caller gives up continues as a spare, and the next caller takes
 * it over. Starting again would add work to a peer that is already slow, and might never finish.
 *
 * Invariants: a key has at most one spare. An attempt that the peer's host has not accepted is never kept, because TCP
 * repeats it ever more rarely.
 */

import type { Socket } from 'node:net'
import type { Timer } from '../../ports/clock.ts'
import { isYoung } from '../net/connection-reuse.ts'
import { peerTimeout, processClock } from '../system/clock.ts'

/** A finished spare waits this long for a caller. The server closes an unused connection after 10 s. */
const spareMs = 2000

interface Outcome<Dialed> {
  connected(dialed: Dialed): void
  failed(error: Error): void
}

/** Calls `accepted` when the TCP connection is open. */
type Connect<Dialed> = (signal: AbortSignal, accepted: () => void) => Promise<Dialed>

interface Attempt<Dialed> {
  readonly key: string | undefined
  readonly abort: AbortController
  acceptedMs: number
  timer: Timer
  outcome?: Outcome<Dialed> | undefined
  dialed?: Dialed
}

export class DialAttempts<Dialed extends { readonly socket: Socket }> {
  readonly #timeoutMs: number
  readonly #running = new Set<Attempt<Dialed>>()
  readonly #spares = new Map<string, Attempt<Dialed>>()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  get spareKeys(): string[] {
    return [...this.#spares.keys()]
  }

  /** Attempts with the same `key` are interchangeable. Returns a function that withdraws `outcome`. */
  dial(key: string | undefined, outcome: Outcome<Dialed>, connect: Connect<Dialed>): () => void {
    const attempt = (key === undefined ? undefined : this.#takeSpare(key)) ?? this.#start(key, connect)
    attempt.outcome = outcome
    if (attempt.dialed !== undefined) queueMicrotask(() => this.#deliver(attempt))
    return () => {
      if (attempt.outcome !== outcome) return
      attempt.outcome = undefined
      if (key !== undefined && isYoung(attempt.acceptedMs) && !this.#spares.has(key)) this.#spares.set(key, attempt)
      else this.#cancel(attempt)
    }
  }

  #takeSpare(key: string): Attempt<Dialed> | undefined {
    const spare = this.#spares.get(key)
    this.#spares.delete(key)
    if (spare === undefined || (spare.dialed?.socket.writable ?? isYoung(spare.acceptedMs))) return spare
    this.#cancel(spare)
    return undefined
  }

  #start(key: string | undefined, connect: Connect<Dialed>): Attempt<Dialed> {
    const abort = new AbortController()
    const timer = peerTimeout(this.#timeoutMs, () =>
      abort.abort(Object.assign(new Error('ETIMEDOUT'), { code: 'ETIMEDOUT' })),
    )
    const attempt: Attempt<Dialed> = { key, abort, timer, acceptedMs: Number.NEGATIVE_INFINITY }
    this.#running.add(attempt)
    const accepted = (): void => {
      attempt.acceptedMs = performance.now()
    }
    connect(abort.signal, accepted).then(
      (dialed) => {
        timer.cancel()
        attempt.dialed = dialed
        if (!this.#running.has(attempt)) dialed.socket.destroy()
        else if (attempt.outcome !== undefined) this.#deliver(attempt)
        else attempt.timer = processClock.after(spareMs, () => this.#cancel(attempt))
      },
      (error: Error) => this.#end(attempt)?.failed(error),
    )
    return attempt
  }

  #deliver(attempt: Attempt<Dialed>): void {
    if (attempt.outcome !== undefined && attempt.dialed !== undefined) this.#end(attempt)?.connected(attempt.dialed)
  }

  /** Returns the caller that waits for it, if any. */
  #end(attempt: Attempt<Dialed>): Outcome<Dialed> | undefined {
    const { key, outcome } = attempt
    attempt.outcome = undefined
    attempt.timer.cancel()
    this.#running.delete(attempt)
    if (key !== undefined && this.#spares.get(key) === attempt) this.#spares.delete(key)
    return outcome
  }

  #cancel(attempt: Attempt<Dialed>): void {
    this.#end(attempt)
    attempt.abort.abort()
    attempt.dialed?.socket.destroy()
  }

  close(): void {
    for (const attempt of this.#running) this.#cancel(attempt)
  }
}
