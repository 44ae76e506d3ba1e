/** The names and limits of a rotation of the master key. */

import { toHex } from '../../base/bytes.ts'

export const masterKeyBytes = 32
/** The first cluster version with a key ring. */
export const keyRingVersion = 4
export const olderKeysMax = 8
/** An older key stays in the ring for the longest life of a session token. */
export const olderKeyKeptMs: number = 12 * 3_600_000

export const rotationPhases = ['idle', 'distributing', 'rewrapping'] as const
export type RotationPhase = (typeof rotationPhases)[number]

/** 16 hex digits that identify a master key and reveal nothing about it. */
export function masterKeyCheck(
  crypto: { deriveKey(key: Uint8Array, purpose: string): Uint8Array },
  masterKey: Uint8Array,
): string {
  return toHex(crypto.deriveKey(masterKey, 'holdfast master key check').subarray(0, 8))
}
