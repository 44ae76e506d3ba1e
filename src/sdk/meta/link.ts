/**
 * One Session stream to one meta node. Calls are pipelined and replies are matched by id. Timeouts and cancellations
 * are forwarded to the node.
 *
 * Invariants: every call settles, by its reply, its signal or the end of the stream. At most `callsMax` are pending.
 */

import { extensionMs } from '../../base/async/peer-timeout.ts'
import { PauseAwareClock } from '../../base/async/pause-aware-clock.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import { DeadlineTimer } from '../../base/async/deadline-timer.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { merged } from '../../base/merged.ts'
import { StoreError, withOutcome } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex, NetClient } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods, type SessionCall } from '../../wire/methods.ts'
import type { MetaReplyOf, MetaRequestOf, OnUnconfirmed, Ticket } from './calls.ts'
import { errorOfDetail } from '../call/remote-errors.ts'
import { Keepalive } from './keepalive.ts'
import type { MemberAddresses } from './member-addresses.ts'
import { abortReason, deadlineOf } from '../call/scope.ts'
import type { Trace } from '../call/trace.ts'

/** The least time between two pings that measure the round trip. */
const timedPingMs = 1000

/** Calls that follow each other more closely share their timers. For others, a timer that stays is a needless wake-up. */
const sharedTimersMs = 200
/** The pause-aware clock polls, so it measures only this last part of a long poll's timeout. */
const longPollEndMs = 1000

const callsMax = 4096

interface Waiting {
  readonly resolve: (reply: holdfast.v1.MetaReply) => void
  readonly reject: (error: StoreError) => void
  readonly stopListening: () => void
  /** Deadline on the pause-aware clock; infinite without a timeout. */
  dueMs: number
  readonly onProgress: (() => void) | undefined
  readonly onUnconfirmed: OnUnconfirmed | undefined
  readonly timeoutMs: number
  readonly isQuiet: boolean
  /** Runs until the last part of a long poll's timeout. */
  readonly sleep: Timer | undefined
}

export class Link {
  readonly address: string
  readonly #stream: Duplex<holdfast.v1.MetaRequest.$Properties, holdfast.v1.MetaReply>
  readonly #waiting = new ChurnMap<number, Waiting>()
  readonly #onCluster: (clusterId: string) => void
  readonly #members: MemberAddresses | undefined
  readonly #clock: Clock
  readonly #net: NetClient
  readonly #certificateId: string | undefined
  readonly #running: PauseAwareClock
  readonly #keepalive: Keepalive
  /** One timer for the earliest deadline of all pending calls. */
  readonly #due: DeadlineTimer
  #nextCall = 1
  #calledMs = Number.NEGATIVE_INFINITY
  #sharesTimers = false
  /** Pending calls that the keepalive ignores. */
  #quiet = 0
  #closed: StoreError | undefined
  /** Follows a slow first reply, and shows whether the link is slow or only that call was. */
  #timedPing: { readonly call: number; readonly sentMs: number } | undefined
  /** The keepalive's last ping. */
  #ping: { readonly call: number; readonly sentMs: number } | undefined
  #retired = false
  #hasAskedForMembers = false
  /** True once the peer has sent any reply. */
  answered = false
  /** True when the keepalive closed the link. */
  silent = false
  /** True while the keepalive would have closed the link on a quiet host. */
  isOverdue = false
  onOverdue: (() => void) | undefined
  /** As in `MetaRequest`. Set it before the first call. */
  isGateway = false
  /** Called once, when the stream has ended for any reason. */
  onClosed: (() => void) | undefined

  /**
   * `running` measures call timeouts. `onCluster` gets each reply's cluster id before the reply is delivered. `members`
   * is kept current while the stream is open.
   */
  constructor(
    env: Env,
    address: string,
    running: PauseAwareClock = new PauseAwareClock(env.clock),
    onCluster: (clusterId: string) => void = () => undefined,
    queueMs = 0,
    members?: MemberAddresses,
  ) {
    this.#members = members
    this.address = address
    this.#onCluster = onCluster
    this.#clock = env.clock
    this.#net = env.net
    this.#certificateId = env.net.certificateId?.()
    this.#running = running
    this.#due = new DeadlineTimer(running, (nowMs) => this.#expireCalls(nowMs))
    // The ping is a request without a body, which any node rejects immediately.
    this.#keepalive = new Keepalive(env.clock, {
      isWaiting: () => this.#waiting.size > this.#quiet,
      ask: () => {
        this.#ping = { call: this.#nextCall++, sentMs: env.clock.monotonicMs() }
        this.#stream.send({ call: this.#ping.call })
      },
      onOverdue: () => {
        this.isOverdue = true
        this.onOverdue?.()
      },
      onSilent: (silentMs) => {
        this.silent = true
        this.destroy(silent(address, silentMs))
      },
      traffic: () => this.#stream.traffic(),
      queueMs,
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

  /** True if the client has a new certificate or key. The node refuses this stream once the old one ends. */
  get hasOldCertificate(): boolean {
    return this.#certificateId !== this.#net.certificateId?.()
  }

  get waiting(): number {
    return this.#waiting.size
  }

  /** The ping is repeated, because a single one during a load peak would delay every later failover. */
  #measureRoundTrip(answeredCall: number): void {
    const nowMs = this.#clock.monotonicMs()
    const ping = this.#timedPing
    if (answeredCall === ping?.call) this.#keepalive.onRoundTrip(nowMs - ping.sentMs)
    else if (ping === undefined || (answeredCall > ping.call && nowMs - ping.sentMs >= timedPingMs)) {
      this.#timedPing = { call: this.#nextCall++, sentMs: nowMs }
      this.#stream.send({ call: this.#timedPing.call })
    }
  }

  #onReply(reply: holdfast.v1.MetaReply): void {
    const ping = reply.call === this.#ping?.call ? this.#ping : this.#timedPing
    if (reply.call === ping?.call) this.#clock.observed?.observe(this.#clock.monotonicMs() - ping.sentMs)
    this.answered = true
    this.isOverdue = false
    this.#keepalive.onReply()
    if (this.#keepalive.isExtended) this.#measureRoundTrip(reply.call)
    this.#onCluster(reply.clusterId)
    // A reply of another cluster has just closed the link.
    if (reply.memberList && !this.closed) this.#members?.learn(reply.clusterId, reply.memberList.members)
    if (reply.progressingCall) this.#extend(reply.progressingCall)
    const unconfirmed = reply.openObject?.unconfirmed
    if (unconfirmed) return this.#waiting.get(reply.call)?.onUnconfirmed?.(unconfirmed)
    const waiting = this.#take(reply.call)
    if (waiting === undefined) return // cancelled or timed out
    if (reply.error !== null && reply.error !== undefined) waiting.reject(errorOfDetail(reply.error))
    else waiting.resolve(reply)
    this.#endWhenIdle()
  }

  #extend(call: number): void {
    const waiting = this.#waiting.get(call)
    if (waiting === undefined) return
    waiting.dueMs = this.#running.monotonicMs() + waiting.timeoutMs
    waiting.onProgress?.()
  }

  #take(call: number): Waiting | undefined {
    const waiting = this.#waiting.get(call)
    if (waiting === undefined) return undefined
    this.#waiting.delete(call)
    if (waiting.isQuiet) this.#quiet--
    waiting.stopListening()
    waiting.sleep?.cancel()
    if (this.#waiting.size === 0 && !this.#sharesTimers) this.#stopTimers()
    return waiting
  }

  #stopTimers(): void {
    this.#keepalive.stop()
    this.#due.clear()
  }

  #watchEnd(call: number): void {
    const waiting = this.#waiting.get(call)
    if (waiting === undefined) return
    waiting.dueMs = this.#running.monotonicMs() + longPollEndMs
    this.#due.watch(waiting.dueMs)
  }

  #abandon(call: number, error: StoreError): void {
    const waiting = this.#take(call)
    if (waiting === undefined) return
    waiting.reject(error)
    // A node before 0.2 rejects this message. That reply is ignored, because the call is over.
    this.#stream.send({ call, cancel: true })
    this.#endWhenIdle()
  }

  #fail(error: StoreError): void {
    if (this.#closed !== undefined) return
    this.#closed = error
    this.#keepalive.stop()
    this.#due.stop()
    for (const call of this.#waiting.keys()) this.#take(call)?.reject(error)
    this.onClosed?.()
  }

  /** Times out overdue calls and returns the next deadline. */
  #expireCalls(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const [call, { dueMs, timeoutMs }] of this.#waiting) {
      const checkMs = dueMs > nowMs ? dueMs : nowMs + extensionMs(this.#clock, nowMs - dueMs)
      if (checkMs <= nowMs) this.#abandon(call, timedOut(this.address, timeoutMs))
      else nextMs = Math.min(nextMs, checkMs)
    }
    return nextMs
  }

  /** Assigns a call id to `request` and sends it. Rejects with TIMEOUT after `timeoutMs` without a reply or progress. */
  call(
    request: holdfast.v1.MetaRequest.$Properties,
    signal: AbortSignal,
    timeoutMs: number = Number.POSITIVE_INFINITY,
    isLongPoll = false,
    onProgress?: () => void,
    onUnconfirmed?: OnUnconfirmed,
  ): Promise<holdfast.v1.MetaReply> {
    if (signal.aborted) return Promise.reject(abortReason(signal))
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (this.#waiting.size >= callsMax) {
      return Promise.reject(
        new StoreError('OVERLOADED', `${callsMax} metadata calls wait for an answer: make fewer at once`),
      )
    }
    const call = this.#nextCall++
    const sleeps = isLongPoll && timeoutMs > longPollEndMs && timeoutMs < Number.POSITIVE_INFINITY
    const dueMs = sleeps ? Number.POSITIVE_INFINITY : this.#running.monotonicMs() + timeoutMs
    const nowMs = this.#clock.monotonicMs()
    this.#sharesTimers = nowMs - this.#calledMs < sharedTimersMs
    this.#calledMs = nowMs
    if (sleeps && this.#waiting.size === 0) this.#stopTimers()
    const leftMs = deadlineOf(signal) - nowMs
    if (leftMs < Number.POSITIVE_INFINITY) request.timeoutMs = Math.max(1, Math.ceil(leftMs))
    return new Promise((resolve, reject) => {
      request.call = call
      if (!this.#hasAskedForMembers && this.#members) request.knownMembers = { addresses: this.#members.all }
      if (!this.#hasAskedForMembers && this.isGateway) request.isGateway = true
      // If this throws, nothing is registered yet and the stream stays usable.
      this.#stream.send(request)
      this.#hasAskedForMembers = true
      // The abort reason may be an unrelated definite failure, but this call's outcome is unknown.
      const stopListening = onAbort(signal, () => this.#abandon(call, withOutcome(abortReason(signal), 'unknown')))
      // A node that has never answered may be dead, so even a long poll pings it.
      const isQuiet = isLongPoll && this.answered
      const sleep = sleeps ? this.#clock.after(timeoutMs - longPollEndMs, () => this.#watchEnd(call)) : undefined
      this.#waiting.set(call, {
        resolve,
        reject,
        stopListening,
        dueMs,
        timeoutMs,
        isQuiet,
        sleep,
        onProgress,
        onUnconfirmed,
      })
      if (isQuiet) this.#quiet++
      else if (this.#waiting.size === this.#quiet + 1) this.#keepalive.start()
      this.#due.watch(dueMs)
    })
  }

  /** Closes the stream once the pending calls have settled. */
  retire(): void {
    this.#retired = true
    this.#endWhenIdle()
  }

  #endWhenIdle(): void {
    if (this.#retired && this.#waiting.size === 0 && this.#closed === undefined) this.destroy()
  }

  /** Closes the stream now. Pending calls fail with `reason`, by default CANCELLED. */
  destroy(reason?: StoreError): void {
    const error = reason ?? new StoreError('CANCELLED', `the session with meta node ${this.address} was closed`)
    this.#fail(error)
    this.#stream.destroy(error)
  }
}

function ended(address: string): StoreError {
  return new StoreError('UNAVAILABLE', `meta node ${address} closed the session: try another one`)
}

/** Treats an address without a meta node as unavailable, so that the client tries the next one. */
function elsewhere(error: StoreError): StoreError {
  if (error.code !== 'INCOMPATIBLE_VERSION') return error
  return new StoreError('UNAVAILABLE', error.message, { cause: error, outcome: 'definite' })
}

function silent(address: string, silentMs: number): StoreError {
  const rounded = Math.round(silentMs)
  return new StoreError('UNAVAILABLE', `meta node ${address} did not respond for ${rounded} ms: trying another one`)
}

function timedOut(address: string, timeoutMs: number): StoreError {
  return new StoreError(
    'TIMEOUT',
    `ask meta node ${address}: not done within ${timeoutMs} ms: raise the timeout or check the cluster status`,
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
    readonly waitedMs?: number | undefined
    readonly isLongPoll?: boolean | undefined
    readonly onProgress?: (() => void) | undefined
    readonly onUnconfirmed?: OnUnconfirmed | undefined
  },
): Promise<MetaReplyOf<K>> {
  const message: Record<string, unknown> = merged({}, options.ticket ?? {})
  if (options.trace !== undefined) {
    const { number, context } = options.trace
    message['trace'] = number
    if (context.length > 0) message['traceContext'] = context
  }
  if (options.waitedMs) message['waitedMs'] = Math.ceil(options.waitedMs)
  message[kind] = request
  const { signal, timeoutMs, isLongPoll, onProgress, onUnconfirmed } = options
  const reply = await link.call(message, signal, timeoutMs, isLongPoll, onProgress, onUnconfirmed)
  const body = reply[kind] as MetaReplyOf<K> | null | undefined
  if (body !== null && body !== undefined) return body
  throw new StoreError('INTERNAL', `${kind}: meta node ${link.address} answered something else`)
}
