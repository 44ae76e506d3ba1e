/** Waits out an outage. A filesystem takes an I/O error as damage, so a volume retries for as long as that can help. */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError, isStoreError, type StoreError } from '../../model/errors.ts'
import { sleep, throwIfAborted } from '../call/scope.ts'
import type { VolumeEnv } from './object-port.ts'

/** Runs `work`, and may run it again after a failure. `signal` ends the waiting. */
export type Retry = <T>(work: () => Promise<T>, signal: AbortSignal) => Promise<T>

const warnEveryMs = 30_000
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

export function retryOutages({ clock, entropy, log }: VolumeEnv, volume: string): Retry {
  let warnedMs = Number.NEGATIVE_INFINITY
  return async (work, signal) => {
    let backoff: Backoff | undefined
    let awaySinceMs: number | undefined
    for (;;) {
      try {
        return await work()
      } catch (error) {
        throwIfAborted(signal)
        const failure = asStoreError(error, `volume ${volume}`)
        if (failure.details.reason === 'replicas-away') {
          awaySinceMs ??= clock.monotonicMs()
          if (clock.monotonicMs() - awaySinceMs >= replicasAwayMs) throw failure
        } else if (!failure.retryable || failure.code === 'CORRUPT' || isFull(failure)) throw failure
        if (clock.monotonicMs() - warnedMs >= warnEveryMs) {
          warnedMs = clock.monotonicMs()
          log.warn('volume waits for the cluster', { volume, reason: failure.message })
        }
        backoff ??= new Backoff({ firstMs: 100, maxMs: 2_000 })
        await sleep(clock, backoff.next(entropy.unit()), signal)
      }
    }
  }
}
