/** How a machine deals with a clock that differs from the cluster's. */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { Certificate } from './ports.ts'

/** A machine waits out a smaller skew. */
export const skewMsMax = 10_000

/** `skewMs` is positive for a clock that is ahead. */
export function skewError(skewMs: number): StoreError {
  const seconds = Math.round(Math.abs(skewMs) / 1000)
  const amount = seconds < 7200 ? `${seconds} s` : `${Math.round(seconds / 3600)} h`
  const skew = `the clock of this machine is at least ${amount} ${skewMs > 0 ? 'ahead of' : 'behind'} the cluster's`
  return new StoreError('CONDITION_FAILED', `${skew}: correct it, for example with NTP`)
}

/** Resolves when this machine's clock shows `timeMs`, which is in the cluster's past. Rejects if that takes long. */
export async function waitForClock(clock: Clock, timeMs: number, signal: AbortSignal): Promise<void> {
  for (let behindMs = timeMs - clock.wallMs(); behindMs > 0; behindMs = timeMs - clock.wallMs()) {
    // After a revocation, a certificate starts with the next second.
    if (behindMs > skewMsMax + 2000) throw skewError(-behindMs)
    await sleep(clock, behindMs, signal)
  }
}

export function isValidAt({ notBeforeMs, notAfterMs }: Certificate, nowMs: number): boolean {
  return notBeforeMs <= nowMs && nowMs <= notAfterMs
}
