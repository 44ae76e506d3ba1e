/**
 * Who waits for the answer to a call, so that nothing is done for somebody who has left: whose stream is over, who cancelled the call,
 * or whose time is over.
 *
 * A read that waits is let go at once, with its memory and its place among the calls in flight; what has not begun is not begun.
 * Commands are on their way into the log when they have come: nobody can take them back from there, and who repeats one is told its first
 * answer (docs/RULES.md, rule 14). Only those that are held while leadership is handed over are dropped like reads.
 *
 * A call costs an entry here. There is no timer for each, one looks after all deadlines of a stream, and no signal.
 */

import { FirstDue } from '../../base/async/first-due.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { PassingMap } from '../../base/churn-map.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'

function gone(why: string): StoreError {
  return new StoreError('CANCELLED', `nobody waits for the answer any more: ${why}`, { outcome: 'definite' })
}

function late(): StoreError {
  const reason = 'the time that the caller gave it is over: allow more time or look at the status'
  return new StoreError('TIMEOUT', `the answer is not there yet and ${reason}`, { outcome: 'definite' })
}

export class Caller {
  /** When it waits no longer, on the monotonic clock; infinite when it did not say. */
  readonly dueMs: number
  #left: StoreError | undefined
  #letGo: ((reason: StoreError) => void) | undefined

  constructor(dueMs: number = Number.POSITIVE_INFINITY) {
    this.dueMs = dueMs
  }

  /** Throws why nobody waits any more: to be asked before more is done for the answer. */
  check(): void {
    if (this.#left !== undefined) throw this.#left
  }

  /** Settles like `waiting`, or rejects as soon as the caller leaves. For one wait at a time; what is waited for goes on. */
  wait<T>(waiting: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      waiting.then(resolve, reject)
      if (this.#left === undefined) this.#letGo = reject
      else reject(this.#left)
    })
  }

  leave(reason: StoreError): void {
    if (this.#left !== undefined) return
    this.#left = reason
    this.#letGo?.(reason)
    this.#letGo = undefined
  }
}

/** The caller of a unary method. Its signal is asked for when there is something to wait for: one is made for who asks. */
export class UnaryCaller extends Caller {
  readonly #context: CallContext
  #listens = false

  constructor(context: CallContext) {
    super()
    this.#context = context
  }

  override wait<T>(waiting: Promise<T>): Promise<T> {
    if (!this.#listens) {
      this.#listens = true
      const { signal } = this.#context
      const leave = (): void => this.leave(gone('the call was cancelled, or its time is over'))
      if (signal.aborted) leave()
      else onAbort(signal, leave)
    }
    return super.wait(waiting)
  }
}

/** The callers that wait on one stream. */
export class Callers {
  readonly #clock: Clock
  readonly #waiting = new PassingMap<number, Caller>()
  readonly #due: FirstDue

  constructor(clock: Clock) {
    this.#clock = clock
    this.#due = new FirstDue(clock, (nowMs) => this.#dropLate(nowMs))
  }

  /** A call has come. `timeoutMs`: how long its caller waits; 0: as long as it takes. */
  enter(call: number, timeoutMs: number): Caller {
    const caller = new Caller(timeoutMs > 0 ? this.#clock.monotonicMs() + timeoutMs : undefined)
    this.#waiting.set(call, caller)
    this.#due.watch(caller.dueMs)
    return caller
  }

  /** The call is over. */
  answered(call: number): void {
    this.#waiting.delete(call)
  }

  cancel(call: number): void {
    this.#waiting.get(call)?.leave(gone('the caller gave up'))
  }

  /** The stream is over. */
  close(): void {
    this.#due.stop()
    for (const caller of this.#waiting.values()) caller.leave(gone('the client closed the session'))
  }

  /** Gives when the next one is late. */
  #dropLate(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const caller of this.#waiting.values()) {
      if (caller.dueMs <= nowMs) caller.leave(late())
      else nextMs = Math.min(nextMs, caller.dueMs)
    }
    return nextMs
  }
}
