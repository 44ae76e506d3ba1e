/** The driver builds short HMACs from hashes, so they are compared with those of OpenSSL. */

import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'

describe('the crypto driver', () => {
  it('computes the HMAC that OpenSSL does, for keys and data around its limits', () => {
    for (const key of [65, 64, 32, 1].map((length) => randomBytes(length))) {
      const inputs = [2049, 2048, 64, 1, 0].map((length) => randomBytes(length))
      assert.deepEqual(
        inputs.map((data) => nodeCrypto.hmac(key, data)),
        inputs.map((data) => createHmac('sha256', key).update(data).digest()),
      )
    }
  })
})
