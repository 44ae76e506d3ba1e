/**
 * Call cancellation: stops work for a caller that disconnected, cancelled or timed out.
 *
 * A waiting read is released at once, with its memory and its slot. A proposed command cannot be withdrawn, and a retry
 * gets its original reply (docs/RULES.md, rule 14). Only commands queued during a leadership transfer are dropped.
 * To keep calls cheap, each stream has one timer for all deadlines, and no call has an AbortSignal.
 */

import { DeadlineTimer } from '../../base/async/deadline-timer.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { anonymous, type Principal } from '../access/principal.ts'
import type { Rights } from '../access/rights.ts'

/** The least time between two notices that a call advances. */
const noticeMs = 5000

type Stream = Pick<Callers, 'onClose'> & Partial<Pick<Callers, 'progressed'>>

function gone(why: string): StoreError {
  return new StoreError('CANCELLED', `the request was abandoned: ${why}`, { outcome: 'definite' })
}

function late(): StoreError {
  const reason = 'increase the timeout or check the cluster status'
  return new StoreError('TIMEOUT', `the request timed out on the meta node: ${reason}`, { outcome: 'definite' })
}

export class Caller {
  /** The monotonic deadline. Infinite if the caller set none. */
  readonly dueMs: number
  /** The `host:port` of the connection. Set before the handler runs. */
  peer = ''
  /** Set by the guard before the handler runs. */
  principal: Principal = anonymous
  /** Set with `principal`. Undefined for a caller who may do everything. */
  rights: Rights | undefined
  /** The Session stream of the call. A unary call has none. */
  readonly stream: Stream | undefined
  /** Set if the caller wants to know a chunk before the read barrier has passed (OpenObjectReply.unconfirmed). */
  sendUnconfirmed: ((page: holdfast.v1.ManifestPageReply.$Properties) => void) | undefined
  #left: StoreError | undefined
  #letGo: ((reason: StoreError) => void) | undefined

  constructor(dueMs: number = Number.POSITIVE_INFINITY, stream?: Stream) {
    this.dueMs = dueMs
    this.stream = stream
  }

  /** Throws if the caller has left. Call this before doing more work. */
  check(): void {
    if (this.#left !== undefined) throw this.#left
  }

  /** A long call calls this after each step. The client then restarts its default timeout, but not `dueMs`. */
  progressed(): void {
    if (this.#left === undefined) this.stream?.progressed?.(this)
  }

  /** Settles like `waiting`, or rejects when the caller leaves. One wait at a time. `waiting` is not cancelled. */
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

/** The caller of a unary method. The signal is created lazily, so it is requested only at the first wait. */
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
      const leave = (): void => this.leave(gone('the call was cancelled or timed out'))
      if (signal.aborted) leave()
      else onAbort(signal, leave)
    }
    return super.wait(waiting)
  }
}

/** The callers that wait on one stream. */
export class Callers {
  readonly #clock: Clock
  readonly #waiting = new ChurnMap<number, Caller>()
  readonly #due: DeadlineTimer
  #onClose: ((isAbrupt: boolean) => void) | undefined
  #isAbrupt = true
  readonly #notify: ((call: number) => void) | undefined
  readonly #notifiedMs = new WeakMap<Caller, number>()

  /** `notify` tells the client that a call advances. */
  constructor(clock: Clock, notify?: (call: number) => void) {
    this.#notify = notify
    this.#clock = clock
    this.#due = new DeadlineTimer(clock, (nowMs) => this.#dropLate(nowMs))
  }

  /** Registers a call. `timeoutMs` 0: no deadline. */
  enter(call: number, timeoutMs: number): Caller {
    const caller = new Caller(timeoutMs > 0 ? this.#clock.monotonicMs() + timeoutMs : undefined, this)
    this.#waiting.set(call, caller)
    this.#due.watch(caller.dueMs)
    return caller
  }

  /** A quick call gets no notice. */
  progressed(caller: Caller): void {
    const nowMs = this.#clock.monotonicMs()
    const lastMs = this.#notifiedMs.get(caller)
    if (lastMs !== undefined && nowMs - lastMs < noticeMs) return
    this.#notifiedMs.set(caller, nowMs)
    if (lastMs !== undefined) for (const [call, one] of this.#waiting) if (one === caller) this.#notify?.(call)
  }

  answered(call: number): void {
    this.#waiting.delete(call)
  }

  /** Replaces the handler for the end of the stream. `isAbrupt` is true unless `mayLeave` is called after this. */
  onClose(handler: (isAbrupt: boolean) => void): void {
    this.#onClose = handler
    this.#isAbrupt = true
  }

  /** A running client closes its stream only after an error, a ping or a cancellation. */
  mayLeave(): void {
    this.#isAbrupt = false
  }

  cancel(call: number): void {
    this.mayLeave()
    this.#waiting.get(call)?.leave(gone('the caller cancelled it'))
  }

  close(): void {
    this.#due.stop()
    for (const caller of this.#waiting.values()) caller.leave(gone('the client closed the session'))
    this.#onClose?.(this.#isAbrupt)
  }

  /** Times out overdue callers and returns the next deadline. */
  #dropLate(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const caller of this.#waiting.values()) {
      if (caller.dueMs <= nowMs) caller.leave(late())
      else nextMs = Math.min(nextMs, caller.dueMs)
    }
    return nextMs
  }
}
