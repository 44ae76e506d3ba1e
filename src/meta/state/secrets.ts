/**
 * The stored forms of a secret access key. Its hash authenticates gRPC calls. Its encryption under the master key is for
 * S3 signatures, which need the secret itself. Only these forms are proposed, so the log never holds a secret in clear.
 */

import { emptyBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { KeyRecord } from '../../core/meta/schema/access-records.ts'
import { loginSecret } from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { type KeyRing, sealingKey } from '../keys/ring.ts'
import { nonceBytes, seal, unseal } from '../keys/seal.ts'

export function hashOfSecret(crypto: Crypto, secret: string): Uint8Array {
  return crypto.sha256(utf8(loginSecret(secret)))
}

export function protectSecret(
  { crypto, ring, entropy }: { readonly crypto: Crypto; readonly ring: KeyRing; readonly entropy: Entropy },
  { accessKeyId, secretAccessKey }: Credentials,
): Pick<KeyRecord, 'secretHash' | 'sealedSecret' | 'masterKeyCheck'> {
  const secret = utf8(secretAccessKey)
  const secretHash = hashOfSecret(crypto, secretAccessKey)
  const key = sealingKey(ring)
  if (key === undefined) return { secretHash, sealedSecret: emptyBytes, masterKeyCheck: '' }
  const sealedSecret = seal(key, 'accessKey', accessKeyId, entropy.bytes(nonceBytes), secret)
  return { secretHash, sealedSecret, masterKeyCheck: key.check }
}

/** Undefined if the key was added without a master key, or under one that is not in the ring. */
export function revealSecret(
  ring: KeyRing,
  accessKeyId: string,
  { sealedSecret, masterKeyCheck }: Pick<KeyRecord, 'sealedSecret' | 'masterKeyCheck'>,
): string | undefined {
  const key = sealingKey(ring) && ring.byCheck(masterKeyCheck)
  const secret = key && unseal(key, 'accessKey', accessKeyId, sealedSecret)
  return secret && fromUtf8(secret)
}
