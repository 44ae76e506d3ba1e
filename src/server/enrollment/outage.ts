/** Paces a machine's attempts to reach the leader, and keeps a long outage from filling the log. */

import type { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** The leader expects a running supervisor back within three seconds. */
const retryMsMin = 100
const retryMsMax = 1000
/** After a failure that is not the network's, each attempt may cost a Raft entry. */
const refusedRetryMs = 5000
/** Restarts and elections end sooner, and are not worth a warning. */
const quietMs = 10_000
const warnEveryMs = 600_000

/** False if the cluster has answered, and refused. */
export function isOutage({ retryable, code }: StoreError): boolean {
  return retryable || code === 'TLS_FAILED' || code === 'CANCELLED'
}

export class Outage {
  readonly log: Log
  readonly #clock: Clock
  readonly #onWait: ((error: StoreError) => void) | undefined
  #sinceMs: number | undefined
  #retryMs = retryMsMin
  /** By cause. */
  readonly #warnedMs = new Map<string, number>()

  constructor(clock: Clock, log: Log, onWait?: (error: StoreError) => void) {
    this.#onWait = onWait
    this.#clock = clock
    this.log = log
  }

  /** Returns the pause before the next attempt. */
  failed(error: StoreError): number {
    this.#sinceMs ??= this.#clock.monotonicMs()
    if (!isOutage(error)) {
      if (this.mayWarn('refused')) this.log.warn('assignment and certificates not updated', { reason: error.message })
      return refusedRetryMs
    }
    if (this.#clock.monotonicMs() - this.#sinceMs >= quietMs && this.mayWarn('silent')) {
      this.log.warn('no leader answers this machine', { reason: error.message })
      this.#onWait?.(error)
    }
    const pauseMs = this.#retryMs
    this.#retryMs = Math.min(2 * pauseMs, retryMsMax)
    return pauseMs
  }

  mayWarn(cause: string): boolean {
    if (this.#clock.monotonicMs() - (this.#warnedMs.get(cause) ?? Number.NEGATIVE_INFINITY) < warnEveryMs) return false
    this.#warnedMs.set(cause, this.#clock.monotonicMs())
    return true
  }

  ended(): void {
    if (this.#warnedMs.size > 0) this.log.info('the leader answers again')
    this.#warnedMs.clear()
    this.#sinceMs = undefined
    this.#retryMs = retryMsMin
  }
}
