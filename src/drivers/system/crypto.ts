/** The Crypto port over node:crypto. */

import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'
import type { Crypto } from '../../ports/security/crypto.ts'

const tagBytes = 16

export const nodeCrypto: Crypto = {
  sha256: (data) => createHash('sha256').update(data).digest(),
  md5: () => createHash('md5'),
  // Through a string, because the separate backing store of `digest()` costs as much as the HMAC of a capability.
  hmac: (key, data) => Buffer.from(createHmac('sha256', key).update(data).digest('binary'), 'binary'),
  deriveKey: (key, purpose) => new Uint8Array(hkdfSync('sha256', key, '', purpose, 32)),
  equal: (a, b) => a.length === b.length && timingSafeEqual(a, b),
  encrypt: (key, nonce, plain, associated) => {
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(associated)
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()])
  },
  decrypt: (key, nonce, sealed, associated) => {
    if (sealed.length < tagBytes) return undefined
    const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: tagBytes })
    decipher.setAAD(associated).setAuthTag(sealed.subarray(-tagBytes))
    const plain = decipher.update(sealed.subarray(0, -tagBytes))
    try {
      decipher.final()
    } catch {
      return undefined
    }
    return plain
  },
}
