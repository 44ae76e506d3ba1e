/** A peer's time to restore full redundancy after a server is killed, in the terms of bench/repair/repair-cost.ts. */

import { rounded } from '../lib/figures.ts'

export interface PeerRepair {
  readonly store: string
  readonly gigabytes: number
  /** From the kill until the store detected it. */
  readonly detectionMs: number
  /** From the decision to repair until all copies were there. */
  readonly copyMs: number
  /** Over both. */
  readonly megabytesPerSecond: number
  /** When the last copy was there, in milliseconds since 1970. */
  readonly wholeMs: number
}

export function peerRepair(
  store: string,
  bytes: number,
  detectionMs: number,
  copyMs: number,
  wholeMs: number,
): PeerRepair {
  return {
    store,
    gigabytes: rounded(bytes / 1e9, 2),
    detectionMs: Math.round(detectionMs),
    copyMs: Math.round(copyMs),
    megabytesPerSecond: rounded(bytes / 1000 / (detectionMs + copyMs)),
    wholeMs,
  }
}
