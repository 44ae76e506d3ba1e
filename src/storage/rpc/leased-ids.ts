/**
 * Tracks which chunk ids the meta leader has leased to writers. Clients may store no others.
 *
 * A disk that reports a never-leased id suggests that the metadata is older than the disk, which stops all deletion in
 * the cluster (docs/RULES.md, rule 2). A lease may be newer than the leader's last message, so its first put waits for
 * the answer to a heartbeat sent after the put arrived. Older leaders report no ids; then all ids are accepted.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { DeadlineTimer } from '../../base/async/deadline-timer.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'

/** How long a put waits for the leader. Other nodes may know a newer leader, so the client should try them. */
const answerMs = 2000

interface Waiter {
  readonly id: ChunkId
  readonly sinceMs: number
  readonly end: (refusal?: StoreError) => void
}

export class LeasedIds {
  readonly #clock: Clock
  readonly #ask: () => void
  readonly #waiting = new Set<Waiter>()
  readonly #due: DeadlineTimer
  #end = Number.POSITIVE_INFINITY
  #asking = false

  /** `ask` sends a heartbeat at once, if there is a leader. */
  constructor(clock: Clock, ask: () => void) {
    this.#clock = clock
    this.#ask = ask
    this.#due = new DeadlineTimer(clock, (nowMs) => this.#expire(nowMs))
  }

  has(id: ChunkId): boolean {
    return id < this.#end
  }

  /** Resolves once the id is known to be leased. Rejects with FENCED if it is not, UNAVAILABLE without an answer. */
  check(id: ChunkId, signal: AbortSignal): Promise<void> {
    if (this.has(id)) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const sinceMs = this.#clock.monotonicMs()
      const end = (refusal?: StoreError): void => {
        this.#waiting.delete(waiter)
        stopListening()
        if (refusal === undefined) resolve()
        else reject(refusal)
      }
      const waiter: Waiter = { id, sinceMs, end }
      const stopListening = onAbort(signal, () =>
        end(new StoreError('CANCELLED', 'store a chunk: the caller went away')),
      )
      this.#waiting.add(waiter)
      this.#due.watch(sinceMs + answerMs)
      this.#askOnce()
    })
  }

  /** Takes the leader's answer to a message sent at `sentMs`: no id from `end` on is leased. 0 means unknown. */
  update(end: ChunkId, sentMs: number): void {
    this.#end = end === 0 ? Number.POSITIVE_INFINITY : end
    this.#asking = false
    for (const waiter of this.#waiting) {
      if (this.has(waiter.id)) waiter.end()
      else if (sentMs >= waiter.sinceMs) waiter.end(neverLeased(waiter.id))
    }
    if (this.#waiting.size > 0) this.#askOnce()
  }

  stop(): void {
    this.#due.stop()
    const why = 'store a chunk: this node is stopping; use another one'
    for (const { end } of this.#waiting) end(new StoreError('SHUTTING_DOWN', why))
  }

  #askOnce(): void {
    if (this.#asking) return
    this.#asking = true
    this.#ask()
  }

  /** Rejects expired waiters and returns the next deadline. */
  #expire(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    const limitMs = answerMs + allowanceMs(this.#clock)
    for (const { id, sinceMs, end } of this.#waiting) {
      if (sinceMs + limitMs <= nowMs) end(unanswered(id))
      else nextMs = Math.min(nextMs, sinceMs + limitMs)
    }
    return nextMs
  }
}

function neverLeased(id: ChunkId): StoreError {
  const why = 'no writer lease with this id was ever granted: take the ids from GrantLease'
  return new StoreError('FENCED', `store chunk ${formatChunkId(id)}: ${why}`)
}

function unanswered(id: ChunkId): StoreError {
  const why = 'meta did not confirm its writer lease in time; use another node'
  return new StoreError('UNAVAILABLE', `store chunk ${formatChunkId(id)}: ${why}`, { outcome: 'definite' })
}
