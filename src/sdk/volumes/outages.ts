/** Waits out an outage. A filesystem takes an I/O error as damage, so a volume retries for as long as that can help. */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError, type ErrorCode, isStoreError, type StoreError } from '../../model/errors.ts'
import { sleep, throwIfAborted } from '../call/scope.ts'
import type { VolumeEnv } from './object-port.ts'

/** Runs `work`, and may run it again after a failure. `signal` ends the waiting. */
export interface Retry {
  <T>(work: () => Promise<T>, signal: AbortSignal): Promise<T>
  /** The code of the error for which some work is being repeated. */
  readonly waitsFor?: () => ErrorCode | undefined
  /** That error itself. */
  readonly trouble?: () => StoreError | undefined
}

/** A right clock, a new key or a new CA ends these. Only a session outlives the restart that those may need. */
const accessCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['UNAUTHENTICATED', 'TLS_FAILED'])

const warnEveryMs = 30_000
/** Longer than the client's own retries. An attempt that has run for this long is a large merge that makes progress. */
export const failureLastsMs = 45_000
/** How long a read waits for nodes that are down and have the only replicas. They may never return. */
const replicasAwayMs = 600_000

/** True if the cluster is full or at a quota. With `retryAfterMs`, the nodes with space are only away. */
export function isFull(error: unknown): error is StoreError & { code: 'QUOTA_EXCEEDED' | 'NO_SPACE' } {
  if (!isStoreError(error)) return false
  const { code, details } = error
  return code === 'QUOTA_EXCEEDED' || (code === 'NO_SPACE' && details.retryAfterMs === undefined)
}

/** For operations that a user waits for. They fail after the client's own retries. */
export const noRetry: Retry = (work) => work()

export function retryOutages({ clock, entropy, log }: VolumeEnv, volume: string, isSession = false): Retry {
  let warnedMs = Number.NEGATIVE_INFINITY
  const failures = new Map<Backoff, { readonly failure: StoreError; readonly atMs: number }>()
  const trouble = (): StoreError | undefined =>
    [...failures.values()].find(({ atMs }) => clock.monotonicMs() - atMs < failureLastsMs)?.failure
  const waitsFor = (): ErrorCode | undefined => {
    const code = trouble()?.code
    // With a time to retry, the nodes that have space are only away.
    return code === 'NO_SPACE' ? 'NO_PLACEMENT' : code
  }
  const mayPass = (failure: StoreError): boolean =>
    failure.retryable ? failure.code !== 'CORRUPT' && !isFull(failure) : isSession && accessCodes.has(failure.code)
  const retry: Retry = async (work, signal) => {
    let backoff: Backoff | undefined
    let awaySinceMs: number | undefined
    try {
      for (;;) {
        try {
          return await work()
        } catch (error) {
          throwIfAborted(signal)
          const failure = asStoreError(error, `volume ${volume}`)
          if (failure.details.reason === 'replicas-away') {
            awaySinceMs ??= clock.monotonicMs()
            if (clock.monotonicMs() - awaySinceMs >= replicasAwayMs) throw failure
          } else if (!mayPass(failure)) throw failure
          if (clock.monotonicMs() - warnedMs >= warnEveryMs) {
            warnedMs = clock.monotonicMs()
            log.warn('volume waits for the cluster', { volume, reason: failure.message })
          }
          backoff ??= new Backoff({ firstMs: 100, maxMs: 2_000 })
          failures.set(backoff, { failure, atMs: clock.monotonicMs() })
          await sleep(clock, backoff.next(entropy.unit()), signal)
        }
      }
    } finally {
      if (backoff !== undefined) failures.delete(backoff)
    }
  }
  return Object.assign(retry, { waitsFor, trouble })
}
