/** The stored form of the CA's key: encrypted under the master key, so that the log and backups never hold it in clear. */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { AuthorityRecord } from '../../core/meta/machines/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import { type MasterKey, seal, unseal } from '../keys/seal.ts'

/** The certificate is the associated data. */
export function sealAuthority(key: MasterKey, nonce: Uint8Array, authority: Authority): Uint8Array {
  return seal(key, 'authority', authority.cert, nonce, utf8(authority.key))
}

/** The record does not name its master key, so each is tried. Throws CONDITION_FAILED if none fits. */
export function unsealAuthority(
  masterKeys: readonly MasterKey[],
  { cert, sealedKey }: Pick<AuthorityRecord, 'cert' | 'sealedKey'>,
): Authority {
  for (const masterKey of masterKeys) {
    const plain = unseal(masterKey, 'authority', cert, sealedKey)
    const key = plain && fromUtf8(plain)
    if (key !== undefined) return { cert, key }
  }
  const advice = 'use that key, or run "holdfast cert import" again'
  throw new StoreError('CONDITION_FAILED', `the CA's key is encrypted under another master key: ${advice}`)
}
