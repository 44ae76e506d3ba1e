/**
 * The lifetime of capabilities, and the keys that sign them.
 *
 * Each storage node has its own key for each period, so a stolen node cannot sign for another one. A capability is
 * signed with the key of the period in which it expires. Rotation therefore needs no coordination, and a leaked key
 * signs nothing that outlives its period.
 */

import { concatBytes, putU64, utf8 } from '../../base/bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Signer } from './format.ts'

/** As long as the longest writer lease, so that renewing a lease on time also renews its capabilities on time. */
export const capabilityLifeMs: number = 10 * 60_000
export const keyPeriodMs: number = 60 * 60_000

export function periodOf(timeMs: number): number {
  return Math.floor(timeMs / keyPeriodMs)
}

/** The periods whose keys a storage node holds. With the previous one it can name the holder of an expired capability. */
export function periodsAround(timeMs: number): number[] {
  const period = periodOf(timeMs)
  return [period - 1, period, period + 1].filter((one) => one >= 0)
}

export function deriveNodeKey(signer: Signer, clusterKey: Uint8Array, period: number, node: NodeId): Uint8Array {
  const number = new Uint8Array(8)
  putU64(number, 0, period)
  return signer.hmac(clusterKey, concatBytes([number, utf8(node)]))
}
