/**
 * How long a pooled connection takes new calls.
 *
 * A name is looked up only when a connection opens. An outdated answer can lead to another node that has taken the address
 * over, and a caller that retries would keep that connection alive for ever. So a connection to a name takes new calls only
 * briefly. Its running calls and streams continue.
 */

import { hasHostName } from '../../model/address.ts'

const nameReuseMs = 2000

/** For a connection to `address` that opens now, in the time of `performance.now()`. */
export function reusableUntilMs(address: string): number {
  return hasHostName(address) ? performance.now() + nameReuseMs : Number.POSITIVE_INFINITY
}
