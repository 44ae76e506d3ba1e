/**
 * How long a pooled connection takes new calls.
 *
 * A name is looked up only when a connection opens. An outdated answer can lead to another node that has taken the address
 * over, and a caller that retries would keep that connection alive for ever. So a connection to a name takes new calls only
 * briefly. Its running calls and streams continue.
 */

import { processClock } from '../system/clock.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { hasHostName } from '../../model/address.ts'

const nameReuseMs = 2000
const handshakesMs = 3500

/** True if the connection may still be in its handshakes on a slow link or host. A caller's timeout does not replace it. */
export function isYoung(openedMs: number): boolean {
  return performance.now() - openedMs < handshakesMs + allowanceMs(processClock)
}

/** For a connection to `address` that opens now, in the time of `performance.now()`. */
export function reusableUntilMs(address: string): number {
  return hasHostName(address) ? performance.now() + nameReuseMs + allowanceMs(processClock) : Number.POSITIVE_INFINITY
}
