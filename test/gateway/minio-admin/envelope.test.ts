/** The encrypted bodies of MinIO's admin API, and the derivation of their keys. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { createKeyDerivation } from '../../../src/drivers/digests/key-derivation.ts'
import { open, readHeader, seal, suites, usualSuite } from '../../../src/gateway/minio-admin/envelope.ts'
import { AdminError } from '../../../src/gateway/minio-admin/errors.ts'

/** minio-py 7.2 has encrypted these with the secret "a secret". */
const fromClient = {
  'AES-GCM': 'ySjfyN8bwfpGgpGQC6QrdMYcwvnGEVg4oILb/MSXMC0A3GLQI85d6raTBgeenmt/ujwhJ+Iul2N2cOij4OXyxQbkUlbNAYuwVUvnv8U=',
  ChaCha20: 'L66qj6lvjM4NMJIFsuwDm0Z1KnjfRGLtCgnATq+5SEQBlDufFJ/tVcb/bguKF0hBQu9KXlitftLWp8QSIGYh+gRhb/ynHQ7ii0DPgQU=',
}

const bytes = (length: number): fc.Arbitrary<Uint8Array> => fc.uint8Array({ minLength: length, maxLength: length })
const keys = fc.record({ suite: fc.constantFrom(...suites), salt: bytes(32), key: bytes(32) })
/** Around the ends of fragments. */
const contents = fc
  .tuple(fc.nat(3), fc.integer({ min: -20, max: 20 }), fc.uint8Array({ minLength: 1 }))
  .map(([fragments, more, fill]) => Buffer.alloc(Math.max(0, fragments * 16_384 + more), fill))
const { signal } = new AbortController()

describe("the envelope of MinIO's admin API", () => {
  for (const [cipher, text] of Object.entries(fromClient)) {
    it(`opens a body that a client has sealed with ${cipher}`, async () => {
      const envelope = Buffer.from(text, 'base64')
      const header = readHeader(envelope)
      const key = await createKeyDerivation()(header.suite.derivation, 'a secret', header.salt, signal)
      expect(String(open({ ...header, key }, envelope))).to.equal('{"status":"enabled"}')
    })
  }

  it('opens what it has sealed', async () => {
    await fc.assert(
      fc.property(keys, bytes(8), contents, (key, nonce, content) => {
        const envelope = seal(key, nonce, content)
        expect(readHeader(envelope).suite).to.equal(key.suite)
        expect(content.equals(open(key, envelope))).to.equal(true)
      }),
    )
  })

  it('refuses a changed bit, a cut, an addition, and a cut between fragments', async () => {
    await fc.assert(
      fc.property(keys, bytes(8), contents, fc.nat(), (key, nonce, content, random) => {
        const envelope = Buffer.from(seal(key, nonce, content))
        // The salt and the suite select the key, which is given here.
        const at = 33 + (random % (envelope.length - 33))
        const flipped = Buffer.from(envelope)
        flipped.writeUInt8(envelope.readUInt8(at) ^ (1 << (random % 8)), at)
        const first = envelope.subarray(0, Math.min(41 + 16_400, envelope.length - 1))
        for (const altered of [flipped, envelope.subarray(0, at), Buffer.concat([envelope, nonce]), first])
          expect(() => open(key, altered)).to.throw(AdminError)
      }),
    )
  })

  it('refuses random bytes with a typed error', async () => {
    await fc.assert(
      fc.property(keys, fc.uint8Array({ maxLength: 200, size: 'max' }), ({ key }, envelope) => {
        expect(() => open({ ...readHeader(envelope), key }, envelope)).to.throw(AdminError)
      }),
    )
  })

  it('derives keys one after the other, and refuses a call when 16 wait', async () => {
    const derive = createKeyDerivation()
    const leave = new AbortController()
    const first = derive(usualSuite.derivation, 'a secret', new Uint8Array(32), signal)
    const others = Array.from({ length: 17 }, () =>
      derive(usualSuite.derivation, 'a secret', new Uint8Array(32), leave.signal).then(
        () => 'derived',
        (error: Error & { code?: string }) => (error.code === 'OVERLOADED' ? error.code : 'left'),
      ),
    )
    leave.abort()
    expect(await Promise.all(others)).to.eql([...Array.from({ length: 16 }, () => 'left'), 'OVERLOADED'])
    expect(await first).to.have.length(32)
  })
})
