/**
 * Cancellation and deadlines of a call. A Scope combines the caller's signal and a timeout into one AbortSignal. Its
 * reason is always a StoreError, so it can be thrown as is.
 *
 * Invariant: `close` must be called; it removes the timer and the listener on the caller's signal.
 */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { CallLimits } from '../api/types.ts'

const deadlines = new WeakMap<AbortSignal, number>()

/** The signal's deadline on the monotonic clock; infinite when there is none or it is unknown. */
export function deadlineOf(signal: AbortSignal): number {
  return deadlines.get(signal) ?? Number.POSITIVE_INFINITY
}

/** An AbortController or a LightSignal. */
interface Controller {
  readonly signal: AbortSignal
  abort(reason: StoreError): void
}

export class Scope {
  readonly #controller: Controller
  readonly #stopListening: () => void
  readonly #timer: Timer | undefined

  constructor(clock: Clock, limits: CallLimits, doing: string, controller: Controller = new AbortController()) {
    this.#controller = controller
    const { signal, timeoutMs, adaptiveTimeout = false } = limits
    const follow = (): void => this.#controller.abort(reasonOf(signal, doing))
    if (signal?.aborted === true) follow()
    const ownMs =
      timeoutMs === undefined || adaptiveTimeout ? Number.POSITIVE_INFINITY : clock.monotonicMs() + timeoutMs
    const dueMs = signal === undefined ? ownMs : Math.min(ownMs, deadlineOf(signal))
    if (dueMs < Number.POSITIVE_INFINITY) deadlines.set(this.#controller.signal, dueMs)
    this.#stopListening = signal === undefined ? () => undefined : onAbort(signal, follow)
    if (timeoutMs === undefined) return
    const expire = (): void => {
      const message = `${doing}: not done within ${timeoutMs} ms: raise the timeout or check the cluster status`
      this.#controller.abort(new StoreError('TIMEOUT', message))
    }
    this.#timer = adaptiveTimeout ? afterAllowingDelay(clock, timeoutMs, expire) : clock.after(timeoutMs, expire)
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  abort(reason: StoreError): void {
    this.#controller.abort(reason)
  }

  close(): void {
    this.#timer?.cancel()
    this.#stopListening()
  }
}

function reasonOf(signal: AbortSignal | undefined, doing: string): StoreError {
  const reason: unknown = signal?.reason
  if (reason instanceof StoreError) return reason
  return new StoreError('CANCELLED', `${doing}: cancelled by the caller`, { cause: reason })
}

/** The abort reason as a StoreError. */
export function abortReason(signal: AbortSignal, doing = 'call'): StoreError {
  return reasonOf(signal, doing)
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw abortReason(signal)
}

/** Resolves after `delayMs`; rejects with the reason when the signal aborts first. */
export function sleep(clock: Pick<Clock, 'after'>, delayMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) {
      reject(abortReason(signal))
      return
    }
    const timer = clock.after(delayMs, () => {
      stopListening()
      resolve()
    })
    const stopListening = onAbort(signal, () => {
      timer.cancel()
      reject(abortReason(signal))
    })
  })
}

/**
 * Settles like `work`, or rejects as soon as the signal aborts. `work` keeps running. On a timeout, the error from
 * `lastFailure` is preferred because it is more informative.
 */
export function withSignal<T>(
  work: Promise<T>,
  signal: AbortSignal,
  lastFailure?: () => StoreError | undefined,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const give = (): void => {
      const reason = abortReason(signal)
      reject(reason.code === 'TIMEOUT' ? (lastFailure?.() ?? reason) : reason)
    }
    if (signal.aborted) give()
    const stopListening = onAbort(signal, give)
    work.then(
      (value) => {
        stopListening()
        resolve(value)
      },
      (error: unknown) => {
        stopListening()
        reject(error as Error)
      },
    )
  })
}

/** The signal of all calls without limits. */
const unlimited = new AbortController().signal

/** Validates limits from untyped callers. */
function validateLimits({ signal, timeoutMs }: CallLimits, doing: string): StoreError | undefined {
  const refuse = (what: string): StoreError => new StoreError('INVALID_ARGUMENT', `${doing}: ${what}`)
  if (
    signal !== undefined &&
    !(typeof signal?.addEventListener === 'function' && typeof signal.aborted === 'boolean')
  ) {
    return refuse('the option signal is not an AbortSignal: give the signal of an AbortController')
  }
  if (timeoutMs !== undefined && (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))) {
    return refuse(`the option timeoutMs is ${String(timeoutMs)}: give a number of milliseconds`)
  }
  return undefined
}

/** Runs `work` under the caller's limits. */
export async function limited<T>(
  clock: Clock,
  limits: CallLimits,
  doing: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const wrong = validateLimits(limits, doing)
  if (wrong !== undefined) {
    // Run `work` with an aborted signal so that it releases its inputs, such as a stream.
    await work(AbortSignal.abort(wrong)).catch(() => undefined)
    throw wrong
  }
  const { signal = unlimited } = limits
  if (limits.timeoutMs === undefined && !signal.aborted) {
    // Skip the Scope: creating a signal costs more than a small call.
    try {
      return await work(signal)
    } catch (error) {
      if (!signal.aborted || !isStoreError(error) || error.code !== 'CANCELLED') throw error
      const { message } = reasonOf(signal, doing)
      throw new StoreError('CANCELLED', message, { cause: signal.reason, outcome: error.outcome })
    }
  }
  const scope = new Scope(clock, limits, doing)
  try {
    return await work(scope.signal)
  } finally {
    scope.close()
  }
}

/** Like `limited`, but converts every failure to a StoreError. */
export async function within<T>(
  clock: Clock,
  limits: CallLimits,
  doing: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  try {
    return await limited(clock, limits, doing, work)
  } catch (error) {
    throw asStoreError(error, doing)
  }
}
