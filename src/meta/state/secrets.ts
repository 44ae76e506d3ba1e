/**
 * The stored forms of a secret access key. Its hash authenticates gRPC calls. Its encryption under the master key is for
 * S3 signatures, which need the secret itself. Only these forms are proposed, so the log never holds a secret in clear.
 */

import { concatBytes, emptyBytes, fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import type { KeyRecord } from '../../core/meta/schema/access-records.ts'
import type { Credentials } from '../../model/access/security.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Entropy } from '../../ports/entropy.ts'

const nonceBytes = 12

/** 16 hex digits that identify a master key and reveal nothing about it. */
export function masterKeyCheck(crypto: Crypto, masterKey: Uint8Array): string {
  return toHex(crypto.deriveKey(masterKey, 'holdfast master key check').subarray(0, 8))
}

/** The key id is the associated data, so that an encrypted secret cannot be moved to another key. */
export function protectSecret(
  { crypto, masterKey }: { readonly crypto: Crypto; readonly masterKey: Uint8Array | undefined },
  entropy: Entropy,
  { accessKeyId, secretAccessKey }: Credentials,
): Pick<KeyRecord, 'secretHash' | 'sealedSecret' | 'masterKeyCheck'> {
  const secret = utf8(secretAccessKey)
  const secretHash = crypto.sha256(secret)
  if (masterKey === undefined) return { secretHash, sealedSecret: emptyBytes, masterKeyCheck: '' }
  const nonce = entropy.bytes(nonceBytes)
  const sealed = crypto.encrypt(crypto.deriveKey(masterKey, 'holdfast access keys'), nonce, secret, utf8(accessKeyId))
  return { secretHash, sealedSecret: concatBytes([nonce, sealed]), masterKeyCheck: masterKeyCheck(crypto, masterKey) }
}

/** Undefined if the key was added without a master key, or under another one. */
export function revealSecret(
  { crypto, masterKey }: { readonly crypto: Crypto; readonly masterKey: Uint8Array | undefined },
  accessKeyId: string,
  { sealedSecret }: Pick<KeyRecord, 'sealedSecret'>,
): string | undefined {
  if (masterKey === undefined || sealedSecret.length === 0) return undefined
  const [nonce, sealed] = [sealedSecret.subarray(0, nonceBytes), sealedSecret.subarray(nonceBytes)]
  const secret = crypto.decrypt(crypto.deriveKey(masterKey, 'holdfast access keys'), nonce, sealed, utf8(accessKeyId))
  return secret && fromUtf8(secret)
}
