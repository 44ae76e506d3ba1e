/**
 * The client session, which makes mutating calls execute exactly once (docs/RULES.md, rule 14).
 *
 * It is opened on first use, and kept alive through pauses of up to `idleMsMax`. Each call gets a sequence number, and any leader answers a retry
 * with the original reply. An expired session executes nothing. A call that definitely did not execute moves to a new
 * session; any other fails with SESSION_EXPIRED and an unknown outcome. If the cluster has no sessions (version 1) or
 * its session table is full, calls go without one and may execute twice. That harms no data, but a repeat may be refused.
 *
 * Invariants: a sequence number is used once. The window of unanswered calls stays within the cluster's limit.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { toHex } from '../../base/bytes.ts'
import { asStoreError, type ErrorCode, StoreError, withOutcome } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { SessionCall } from '../../wire/methods.ts'
import type { MetaCaller, MetaCallOptions, MetaReplyOf, MetaRequestOf, Ticket } from './calls.ts'
import { afterDenial, denials, isAlreadyApplied } from './denied-retries.ts'
import { abortReason, Scope, withSignal } from '../call/scope.ts'

/** Retry interval for a cluster without sessions, whose version may be raised meanwhile. */
const unsupportedRetryMs = 5 * 60_000
/** Retry interval when the session table is full. */
const tableFullRetryMs = 30_000
/** Then the session is left to expire. Each keepalive is an entry, and would keep the disks of an idle cluster writing. */
const idleMsMax = 15 * 60_000
/** Maximum attempts of a call that keeps finding its session expired. */
const triesMax = 3

/** Errors from a cluster whose version or binary does not support sessions. */
const withoutSessions: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['INCOMPATIBLE_VERSION', 'INVALID_ARGUMENT'])

/** Errors of a keepalive that another keepalive would get too. */
const endsSession: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
])

/** The sliding window of a session's sequence numbers. */
export class CallWindow {
  readonly #max: number
  /** Unanswered numbers in ascending order. */
  readonly #open = new Set<number>()
  readonly #queue = new Set<() => void>()
  #next = 1

  constructor(max: number) {
    this.#max = Math.max(1, max)
  }

  /** The lowest unanswered number, or else the next one. */
  get lowest(): number {
    for (const sequence of this.#open) return sequence
    return this.#next
  }

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  /** Waits for space in the window and returns the next number. */
  async take(signal: AbortSignal): Promise<number> {
    while (this.#next - this.lowest >= this.#max) await this.#waitForSlot(signal)
    const sequence = this.#next++
    this.#open.add(sequence)
    return sequence
  }

  #waitForSlot(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) {
        reject(abortReason(signal))
        return
      }
      const wake = (): void => {
        this.#queue.delete(wake)
        stopListening()
        resolve()
      }
      const stopListening = onAbort(signal, () => {
        this.#queue.delete(wake)
        reject(abortReason(signal))
      })
      this.#queue.add(wake)
    })
  }

  /** The call was answered or abandoned. */
  settle(sequence: number): void {
    this.#open.delete(sequence)
    let room = this.#max - (this.#next - this.lowest)
    for (const wake of this.#queue) {
      if (room-- <= 0) return
      wake()
    }
  }
}

interface SessionState {
  readonly id: string
  /** Empty if the leader gave none. */
  readonly receipt: string
  readonly ttlMs: number
  readonly calls: CallWindow
  /** When the last answered call was sent. The cluster renewed the session no earlier than that. */
  heardMs: number
}

/** Options of the call that opens a session. */
type Waiting = Pick<MetaCallOptions<SessionCall>, 'signal' | 'failing'>

export class ClientSession implements MetaCaller {
  readonly #env: Env
  readonly #leader: MetaCaller
  readonly #lifetime: Scope
  #state: SessionState | undefined
  /** The session being opened, and the signal of the call that opens it. */
  #opening: { readonly held: Promise<SessionState | undefined>; readonly signal: AbortSignal } | undefined
  /** Id of the next session. It is reused across attempts, so that only one session is opened. */
  #nextId: string | undefined
  #withoutUntilMs = Number.NEGATIVE_INFINITY
  #usedMs = 0
  #timer: Timer | undefined

  constructor(env: Env, leader: MetaCaller) {
    this.#env = env
    this.#leader = leader
    this.#lifetime = new Scope(env.clock, {}, 'keep the client session')
  }

  async call<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
  ): Promise<MetaReplyOf<K>> {
    for (let tries = 1; ; tries++) {
      this.#usedMs = this.#env.clock.monotonicMs()
      const held = await this.#session(options)
      if (held === undefined) return this.#leader.call(kind, request, options)
      const sequence = await held.calls.take(options.signal)
      const askedMs = this.#env.clock.monotonicMs()
      try {
        const ticket = (): { session: string; sequence: number; lowest: number } => ({
          session: held.id,
          sequence,
          lowest: held.calls.lowest,
        })
        const reply = await this.#leader.call(kind, request, { ...options, ticket })
        held.heardMs = Math.max(held.heardMs, askedMs)
        return reply
      } catch (error) {
        const failure = asStoreError(error, kind)
        if (failure.outcome === 'unknown' && denials.has(failure.code)) {
          const ticket = (): Ticket => ({ session: held.receipt, sequence, lowest: held.calls.lowest })
          const isApplied = held.receipt !== '' && (await this.#isApplied(kind, request, { ...options, ticket }))
          return afterDenial(kind, failure, isApplied)
        }
        if (failure.code !== 'SESSION_EXPIRED') throw failure
        this.#drop(held, failure)
        if (failure.outcome === 'unknown' || tries >= triesMax) throw failure
      } finally {
        held.calls.settle(sequence)
      }
    }
  }

  /** Repeats a denied call with the session's receipt. */
  #isApplied<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    { signal, ticket }: MetaCallOptions<K> & { ticket: () => Ticket },
  ): Promise<boolean> {
    return this.#leader.call(kind, request, { signal, ticket }).then(() => true, isAlreadyApplied)
  }

  /** Returns undefined when the cluster offers no session. */
  async #session({ signal, failing }: Waiting): Promise<SessionState | undefined> {
    for (;;) {
      if (this.#state !== undefined) return this.#state
      if (this.#env.clock.monotonicMs() < this.#withoutUntilMs) return undefined
      if (this.#opening === undefined) {
        const held = this.#open({ signal, failing }).finally(() => {
          this.#opening = undefined
        })
        this.#opening = { held, signal }
        return held
      }
      const opening = this.#opening
      try {
        await withSignal(opening.held, signal)
      } catch (error) {
        // If the opener was cancelled, the next waiter tries. Other failures are shared, or each would time out in
        // turn.
        if (signal.aborted || !opening.signal.aborted) throw error
      }
    }
  }

  async #open(waiting: Waiting): Promise<SessionState | undefined> {
    this.#nextId ??= toHex(this.#env.entropy.bytes(16))
    const id = this.#nextId
    const askedMs = this.#env.clock.monotonicMs()
    try {
      const final = (error: StoreError): boolean => error.code === 'OVERLOADED'
      const { ttlMs, callsMax, receipt } = await this.#leader.call(
        'openSession',
        { session: id },
        { ...waiting, final },
      )
      this.#nextId = undefined
      const held: SessionState = { id, receipt, ttlMs, calls: new CallWindow(callsMax), heardMs: askedMs }
      this.#state = held
      this.#keepLater(held, ttlMs / 3)
      return held
    } catch (error) {
      const failure = asStoreError(error, 'open a client session')
      const nowMs = this.#env.clock.monotonicMs()
      if (withoutSessions.has(failure.code)) {
        this.#withoutUntilMs = nowMs + unsupportedRetryMs
        return undefined
      }
      if (failure.code === 'OVERLOADED') {
        this.#env.log.warn('no room for a client session', {
          reason: failure.message,
        })
        this.#withoutUntilMs = nowMs + tableFullRetryMs
        return undefined
      }
      // The call that needed the session was never sent.
      throw withOutcome(failure, 'definite')
    }
  }

  #drop(held: SessionState, why: StoreError): void {
    if (this.#state !== held) return
    this.#state = undefined
    this.#timer?.cancel()
    this.#env.log.info('client session is gone', { session: held.id, reason: why.message })
  }

  #keepLater(held: SessionState, delayMs: number): void {
    this.#timer = this.#env.clock.after(delayMs, () => {
      this.#keep(held).catch(() => undefined) // `keep` deals with its failures
    })
  }

  /** Sends a keepalive when no call has renewed the session for a third of its TTL. */
  async #keep(held: SessionState): Promise<void> {
    if (this.#state !== held) return
    const askedMs = this.#env.clock.monotonicMs()
    if (askedMs - this.#usedMs >= idleMsMax && held.calls.isEmpty) {
      this.#state = undefined
      return
    }
    const idleMs = askedMs - held.heardMs
    if (idleMs < held.ttlMs / 3) return this.#keepLater(held, held.ttlMs / 3 - idleMs)
    let delayMs = held.ttlMs / 3
    try {
      await taskOf(this.#env, 'keep the client session').run(() =>
        this.#leader.call('keepSession', { session: held.id }, { signal: this.#lifetime.signal }),
      )
      held.heardMs = Math.max(held.heardMs, askedMs)
    } catch (error) {
      const failure = asStoreError(error, 'keep the client session')
      if (failure.code === 'CANCELLED') return
      if (endsSession.has(failure.code)) return this.#drop(held, failure)
      delayMs = held.ttlMs / 20
    }
    if (this.#state === held) this.#keepLater(held, delayMs)
  }

  /** Closes the session, waiting at most `waitMs`. If that fails, the session expires. */
  async close(waitMs: number): Promise<void> {
    const held = this.#state
    this.#state = undefined
    this.#withoutUntilMs = Number.POSITIVE_INFINITY
    this.#timer?.cancel()
    const reason = new StoreError('CANCELLED', 'the connection was closed by the caller')
    this.#lifetime.abort(reason)
    this.#lifetime.close()
    if (held === undefined) return
    const scope = new Scope(this.#env.clock, { timeoutMs: waitMs }, 'close the client session')
    await this.#leader.call('closeSession', { session: held.id }, { signal: scope.signal }).catch(() => undefined)
    scope.close()
  }
}
