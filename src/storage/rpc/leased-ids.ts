/**
 * The chunk ids that were given out in writer leases, as far as the meta leader has told: a client may store no other.
 *
 * Why: a disk that reports an id which was never given out shows that the metadata is older than the disk, and then nothing is deleted in
 * the whole cluster (docs/RULES.md, rule 2). A lease may be newer than what the leader said last, so the first put of it waits until the
 * leader has answered what was asked after the put came. A leader of an older program says nothing of ids: then all are taken.
 */

import { FirstDue } from '../../base/async/first-due.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'

/** Time that a put waits for the leader's answer: without one there may be another leader, which other nodes know. */
const answerMs = 2000

interface Waiter {
  readonly id: ChunkId
  readonly sinceMs: number
  /** With why the id is not taken, or nothing. */
  readonly end: (refusal?: StoreError) => void
}

export class GivenIds {
  readonly #clock: Clock
  readonly #ask: () => void
  readonly #waiting = new Set<Waiter>()
  readonly #due: FirstDue
  #end = Number.POSITIVE_INFINITY
  #asking = false

  /** `ask`: has the leader tell at once, when there is one. */
  constructor(clock: Clock, ask: () => void) {
    this.#clock = clock
    this.#ask = ask
    this.#due = new FirstDue(clock, (nowMs) => this.#giveUp(nowMs))
  }

  has(id: ChunkId): boolean {
    return id < this.#end
  }

  /** Resolves when the id is known to be given out. Rejects with FENCED when it is not, and UNAVAILABLE when nobody says. */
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

  /** The leader answered what was sent at `sentMs` of the monotonic clock: no id from `end` on was given out; 0: it does not say. */
  told(end: ChunkId, sentMs: number): void {
    this.#end = end === 0 ? Number.POSITIVE_INFINITY : end
    this.#asking = false
    for (const waiter of this.#waiting) {
      if (this.has(waiter.id)) waiter.end()
      else if (sentMs >= waiter.sinceMs) waiter.end(neverGiven(waiter.id))
    }
    if (this.#waiting.size > 0) this.#askOnce()
  }

  /** The node stops: nobody waits on. */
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

  /** Gives when the next one is due. */
  #giveUp(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const { id, sinceMs, end } of this.#waiting) {
      if (sinceMs + answerMs <= nowMs) end(unanswered(id))
      else nextMs = Math.min(nextMs, sinceMs + answerMs)
    }
    return nextMs
  }
}

function neverGiven(id: ChunkId): StoreError {
  const why = 'no writer lease with this id was ever granted: take the ids from GrantLease'
  return new StoreError('FENCED', `store chunk ${formatChunkId(id)}: ${why}`)
}

function unanswered(id: ChunkId): StoreError {
  const why = 'meta does not say whether its writer lease was granted; use another node'
  return new StoreError('UNAVAILABLE', `store chunk ${formatChunkId(id)}: ${why}`, { outcome: 'definite' })
}
