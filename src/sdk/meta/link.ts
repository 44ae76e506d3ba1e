/**
 * One Session stream to one meta node: calls go out as they come and answers are matched by number. The node is told how long the
 * caller waits, where that is known, and when it has given up.
 *
 * Invariants: every call settles, by its answer, its signal or the end of the stream; at most `callsMax` wait.
 */

import { PauseAwareClock } from '../../base/async/pause-aware-clock.ts'
import { PassingMap } from '../../base/churn-map.ts'
import { FirstDue } from '../../base/async/first-due.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError, withOutcome } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods, type SessionCall } from '../../wire/methods.ts'
import type { MetaReplyOf, MetaRequestOf, Ticket } from './calls.ts'
import { errorOfDetail } from '../call/remote-errors.ts'
import { Pulse } from './keepalive.ts'
import { abortReason, deadlineOf } from '../call/scope.ts'
import type { Trace } from '../call/trace.ts'

const callsMax = 4096

interface Waiting {
  readonly resolve: (reply: holdfast.v1.MetaReply) => void
  readonly reject: (error: StoreError) => void
  readonly stopListening: () => void
  /** When the answer comes too late, on the running clock; infinite when it never does. */
  readonly dueMs: number
  readonly timeoutMs: number
}

/** One stream to one address. */
export class Link {
  readonly address: string
  readonly #stream: Duplex<holdfast.v1.MetaRequest.$Properties, holdfast.v1.MetaReply>
  readonly #waiting = new PassingMap<number, Waiting>()
  readonly #onCluster: (clusterId: string) => void
  readonly #clock: Clock
  readonly #running: PauseAwareClock
  readonly #pulse: Pulse
  /** One timer for all calls that wait, for the first that is due. */
  readonly #due: FirstDue
  #nextCall = 1
  #closed: StoreError | undefined
  #retired = false
  /** True once anything came back: the peer is there. */
  answered = false
  /** It was given up because the peer said nothing any more. */
  silent = false

  /**
   * `running`: what the time of its calls is counted on. `onCluster`: called with the cluster id of each reply, before the reply is
   * given to its call.
   */
  constructor(
    env: Env,
    address: string,
    running: PauseAwareClock = new PauseAwareClock(env.clock),
    onCluster: (clusterId: string) => void = () => undefined,
  ) {
    this.address = address
    this.#onCluster = onCluster
    this.#clock = env.clock
    this.#running = running
    this.#due = new FirstDue(running, (nowMs) => this.#giveUpLate(nowMs))
    // Any node refuses a request without a body at once; its number is nobody's.
    this.#pulse = new Pulse(env.clock, {
      isWaiting: () => this.#waiting.size > 0,
      ask: () => this.#stream.send({ call: this.#nextCall++ }),
      onSilent: (silentMs) => {
        this.silent = true
        this.destroy(silent(address, silentMs))
      },
      traffic: () => this.#stream.traffic(),
    })
    this.#stream = env.net.open(address, metaMethods.session)
    this.#stream.onMessage((reply) => this.#onReply(reply))
    this.#stream.onEnd(() => this.#stream.end())
    this.#stream.onClose((error) => {
      this.#fail(error === undefined ? ended(address) : elsewhere(error))
    })
  }

  get closed(): boolean {
    return this.#closed !== undefined
  }

  /** Calls that wait for an answer. */
  get waiting(): number {
    return this.#waiting.size
  }

  #onReply(reply: holdfast.v1.MetaReply): void {
    this.answered = true
    this.#pulse.heard()
    this.#onCluster(reply.clusterId)
    const waiting = this.#take(reply.call)
    if (waiting === undefined) return // given up before its answer came
    if (reply.error !== null && reply.error !== undefined) waiting.reject(errorOfDetail(reply.error))
    else waiting.resolve(reply)
    this.#endWhenIdle()
  }

  #take(call: number): Waiting | undefined {
    const waiting = this.#waiting.get(call)
    if (waiting === undefined) return undefined
    this.#waiting.delete(call)
    waiting.stopListening()
    return waiting
  }

  #giveUp(call: number, error: StoreError): void {
    const waiting = this.#take(call)
    if (waiting === undefined) return
    waiting.reject(error)
    // A node from before 0.2 refuses this: an answer to a call that is over.
    this.#stream.send({ call, cancel: true })
    this.#endWhenIdle()
  }

  #fail(error: StoreError): void {
    if (this.#closed !== undefined) return
    this.#closed = error
    this.#pulse.stop()
    this.#due.stop()
    for (const call of this.#waiting.keys()) this.#take(call)?.reject(error)
  }

  /** Gives when the next one is late. */
  #giveUpLate(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const [call, { dueMs, timeoutMs }] of this.#waiting) {
      if (dueMs <= nowMs) this.#giveUp(call, late(this.address, timeoutMs))
      else nextMs = Math.min(nextMs, dueMs)
    }
    return nextMs
  }

  /** Makes one call of `request`, which it numbers; rejects with TIMEOUT after `timeoutMs` without an answer. */
  call(
    request: holdfast.v1.MetaRequest.$Properties,
    signal: AbortSignal,
    timeoutMs: number = Number.POSITIVE_INFINITY,
  ): Promise<holdfast.v1.MetaReply> {
    if (signal.aborted) return Promise.reject(abortReason(signal))
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (this.#waiting.size >= callsMax) {
      return Promise.reject(
        new StoreError('OVERLOADED', `${callsMax} metadata calls wait for an answer: make fewer at once`),
      )
    }
    const call = this.#nextCall++
    const dueMs = this.#running.monotonicMs() + timeoutMs
    const leftMs = deadlineOf(signal) - this.#clock.monotonicMs()
    if (leftMs < Number.POSITIVE_INFINITY) request.timeoutMs = Math.max(1, Math.ceil(leftMs))
    return new Promise((resolve, reject) => {
      request.call = call
      // Throws when the request cannot be sent, before anything waits for an answer: the stream goes on.
      this.#stream.send(request)
      // The reason may be the failure of something else, of which nothing was changed.
      const stopListening = onAbort(signal, () => this.#giveUp(call, withOutcome(abortReason(signal), 'unknown')))
      this.#waiting.set(call, { resolve, reject, stopListening, dueMs, timeoutMs })
      if (this.#waiting.size === 1) this.#pulse.waits()
      this.#due.watch(dueMs)
    })
  }

  /** No new calls; ends the stream once those that wait are answered or given up. */
  retire(): void {
    this.#retired = true
    this.#endWhenIdle()
  }

  #endWhenIdle(): void {
    if (this.#retired && this.#waiting.size === 0 && this.#closed === undefined) this.destroy()
  }

  /** Breaks the stream; calls that wait fail with `reason`, by default CANCELLED. */
  destroy(reason?: StoreError): void {
    const error = reason ?? new StoreError('CANCELLED', `the session with meta node ${this.address} was closed`)
    this.#fail(error)
    this.#stream.destroy(error)
  }
}

function ended(address: string): StoreError {
  return new StoreError('UNAVAILABLE', `meta node ${address} closed the session: try another one`)
}

/** One wrong address among right ones is only skipped: where there is no meta node (any more) the next one is asked. */
function elsewhere(error: StoreError): StoreError {
  if (error.code !== 'INCOMPATIBLE_VERSION') return error
  return new StoreError('UNAVAILABLE', error.message, { cause: error, outcome: 'definite' })
}

function silent(address: string, silentMs: number): StoreError {
  const rounded = Math.round(silentMs)
  return new StoreError('UNAVAILABLE', `meta node ${address} answered nothing for ${rounded} ms: another one is asked`)
}

function late(address: string, timeoutMs: number): StoreError {
  return new StoreError(
    'TIMEOUT',
    `ask meta node ${address}: not done within ${timeoutMs} ms: allow more time or look at the status`,
  )
}

/** Makes one attempt of a call on `link`. Rejects with what the node answered, TIMEOUT, or why the stream ended. */
export async function askLink<K extends SessionCall>(
  link: Link,
  kind: K,
  request: MetaRequestOf<K>,
  options: {
    readonly signal: AbortSignal
    readonly timeoutMs: number
    readonly ticket?: Ticket | undefined
    readonly trace?: Trace | undefined
    /** How long the caller has waited already; 0 at the first attempt. */
    readonly waitedMs?: number | undefined
  },
): Promise<MetaReplyOf<K>> {
  const message: Record<string, unknown> = { ...options.ticket }
  if (options.trace !== undefined) {
    const { number, context } = options.trace
    message['trace'] = number
    if (context.length > 0) message['traceContext'] = context
  }
  if (options.waitedMs) message['waitedMs'] = Math.ceil(options.waitedMs)
  message[kind] = request
  const reply = await link.call(message, options.signal, options.timeoutMs)
  const body = reply[kind] as MetaReplyOf<K> | null | undefined
  if (body !== null && body !== undefined) return body
  throw new StoreError('INTERNAL', `${kind}: meta node ${link.address} answered something else`)
}
