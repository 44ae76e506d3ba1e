/** The stored form of a secret under a master key: a nonce, the cipher text and the tag. */

import { concatBytes, utf8 } from '../../base/bytes.ts'
import type { Crypto } from '../../ports/security/crypto.ts'

export const nonceBytes = 12

const keyInfos = {
  accessKey: 'holdfast access keys',
  job: 'holdfast job secrets',
  alert: 'holdfast target settings',
  authority: 'holdfast ca key',
  ring: 'holdfast ring keys',
} as const
type Use = keyof typeof keyInfos

export interface MasterKey {
  readonly crypto: Crypto
  readonly masterKey: Uint8Array
}

/** `boundTo` is the associated data, so that the result cannot be moved to another record. */
export function seal(
  { crypto, masterKey }: MasterKey,
  use: Use,
  boundTo: string,
  nonce: Uint8Array,
  plain: Uint8Array,
): Uint8Array {
  return concatBytes([nonce, crypto.encrypt(crypto.deriveKey(masterKey, keyInfos[use]), nonce, plain, utf8(boundTo))])
}

/** Undefined for another master key. */
export function unseal(
  { crypto, masterKey }: MasterKey,
  use: Use,
  boundTo: string,
  sealed: Uint8Array,
): Uint8Array | undefined {
  if (sealed.length <= nonceBytes) return undefined
  const key = crypto.deriveKey(masterKey, keyInfos[use])
  return crypto.decrypt(key, sealed.subarray(0, nonceBytes), sealed.subarray(nonceBytes), utf8(boundTo))
}
