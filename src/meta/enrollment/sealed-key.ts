/** The stored form of the CA's key: encrypted under the master key, so that the log and backups never hold it in clear. */

import { concatBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { AuthorityRecord } from '../../core/meta/machines/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Authority } from '../../ports/security/enrollment.ts'

export const nonceBytes = 12
const keyInfo = 'holdfast ca key'

export interface MasterKey {
  readonly crypto: Crypto
  readonly masterKey: Uint8Array
}

/** The certificate is the associated data. */
export function sealAuthority({ crypto, masterKey }: MasterKey, nonce: Uint8Array, authority: Authority): Uint8Array {
  const key = crypto.deriveKey(masterKey, keyInfo)
  return concatBytes([nonce, crypto.encrypt(key, nonce, utf8(authority.key), utf8(authority.cert))])
}

/** Throws CONDITION_FAILED for another master key. */
export function unsealAuthority(
  { crypto, masterKey }: MasterKey,
  { cert, sealedKey }: Pick<AuthorityRecord, 'cert' | 'sealedKey'>,
): Authority {
  const [nonce, sealed] = [sealedKey.subarray(0, nonceBytes), sealedKey.subarray(nonceBytes)]
  const plain = crypto.decrypt(crypto.deriveKey(masterKey, keyInfo), nonce, sealed, utf8(cert))
  const key = plain && fromUtf8(plain)
  if (key !== undefined) return { cert, key }
  const advice = 'use that key, or run "holdfast cert import" again'
  throw new StoreError('CONDITION_FAILED', `the CA's key is encrypted under another master key: ${advice}`)
}
