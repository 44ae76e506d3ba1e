/** The names and limits of a rotation of the master key. */

import { fromBase64, fromHex, toHex } from '../../base/bytes.ts'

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

function decodeMasterKey(text: string): Uint8Array | undefined {
  if (/^[0-9a-f]{64}$/i.test(text)) return fromHex(text.toLowerCase())
  return /^[\w+/-]{43}=?$/.test(text) ? fromBase64(text) : undefined
}

/** The keys of a key file, one on each line, in hex or base64. Undefined if there is none, or one is malformed. */
export function decodeMasterKeys(text: string): Uint8Array[] | undefined {
  const keys = text.trim().split(/\s+/).map(decodeMasterKey)
  return keys.every((key) => key !== undefined) ? keys : undefined
}
