/** Limits the rate of token exchanges. Each costs the leader a signature check, and needs no credential. */

import type { Clock } from '../../ports/clock.ts'
import { admitOrThrow, RateLimit } from '../common/rate-limit.ts'

/** The function throws OVERLOADED. */
export function exchangeLimit(clock: Pick<Clock, 'monotonicMs'>): (host: string) => void {
  const perHost = new RateLimit(clock, { burst: 50, refillMs: 1_000, keysMax: 1_024 })
  // Even if all wait for a silent provider, they take fewer than half of the node's places for calls.
  const overall = new RateLimit(clock, { burst: 300, refillMs: 1_000, keysMax: 1 })
  return (host) =>
    admitOrThrow('too many web identity tokens arrive: try again in a second', [perHost, host], [overall, ''])
}
