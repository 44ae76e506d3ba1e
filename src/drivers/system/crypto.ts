/** The Crypto port over node:crypto. */

import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'
import type { Crypto } from '../../ports/security/crypto.ts'
import { discard } from '../../wire/byte-pool.ts'

// An old Node.js would reject an import of `hash` before the SDK can say which version it needs.
const { hash } = process.getBuiltinModule('node:crypto')

const tagBytes = 16
const blockBytes = 64
/** The inputs of an HMAC's two hashes: the padded key, and then the data or the first hash. */
const inner = Buffer.alloc(blockBytes + 2048)
const outer = Buffer.alloc(blockBytes + 32)

/** Through a string, because the separate backing store of a Buffer costs as much as a short hash. */
function sha256(data: Uint8Array): Uint8Array {
  return Buffer.from(hash('sha256', data, 'binary'), 'binary')
}

/** RFC 2104. For a capability, two one-shot hashes cost less than creating and collecting an Hmac object. */
function hmac(key: Uint8Array, data: Uint8Array): Uint8Array {
  const end = blockBytes + data.length
  if (key.length > blockBytes || end > inner.length) return createHmac('sha256', key).update(data).digest()
  for (let at = 0; at < blockBytes; at++) {
    const byte = at < key.length ? (key[at] as number) : 0
    inner[at] = byte ^ 0x36
    outer[at] = byte ^ 0x5c
  }
  inner.set(data, blockBytes)
  outer.write(hash('sha256', inner.subarray(0, end), 'binary'), blockBytes, 'binary')
  return sha256(outer)
}

export const nodeCrypto: Crypto = {
  sha256,
  md5: () => createHash('md5'),
  hmac,
  deriveKey: (key, purpose) => new Uint8Array(hkdfSync('sha256', key, '', purpose, 32)),
  equal: (a, b) => a.length === b.length && timingSafeEqual(a, b),
  encrypt: (key, nonce, plain, associated) => {
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(associated)
    const text = cipher.update(plain)
    const sealed = Buffer.concat([text, cipher.final(), cipher.getAuthTag()])
    discard(text)
    return sealed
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
