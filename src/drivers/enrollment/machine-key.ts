/** A machine's P-256 key, and the signature with which it answers the leader's challenge. */

import { createPublicKey, generateKeyPairSync, type KeyObject, sign, verify } from 'node:crypto'

/** The key also signs TLS handshakes, whose messages never start like this. */
const context: Buffer = Buffer.from('holdfast check-in\0')

/** PEM. */
export function generateMachineKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

/** A SubjectPublicKeyInfo in DER. */
export function publicKeyOf(privateKey: KeyObject): Uint8Array {
  return createPublicKey(privateKey).export({ type: 'spki', format: 'der' })
}

export function signChallenge(privateKey: KeyObject, challenge: Uint8Array): Uint8Array {
  return sign('sha256', Buffer.concat([context, challenge]), privateKey)
}

/** The start of an uncompressed P-256 key. The cluster compares keys as bytes, so each must have one encoding. */
const keyPrefix: Buffer = Buffer.from('3059301306072a8648ce3d020106082a8648ce3d03010703420004', 'hex')
const keyBytes = 91

export function verifyChallenge(publicKey: Uint8Array, challenge: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== keyBytes || !keyPrefix.equals(publicKey.subarray(0, keyPrefix.length))) return false
  try {
    const key = { key: Buffer.from(publicKey), type: 'spki', format: 'der' } as const
    return verify('sha256', Buffer.concat([context, challenge]), key, signature)
  } catch {
    return false
  }
}
