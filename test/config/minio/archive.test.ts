/** Reading the archive of MinIO's users, also when it is damaged or too large. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { parseMinioArchive, readMinioArchive } from '../../../src/config/minio/archive.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { zipOf } from './archives.ts'

const secretKey = 'the-secret-of-alice'
const users = { alice: { secretKey, status: 'enabled' } }

describe("the archive of MinIO's users", () => {
  it("reads MinIO's forms of no expiry and of no policy", () => {
    const account = { parent: 'alice', secretKey, status: 'on', groups: null }
    const svcaccts = {
      a: { ...account, sessionPolicy: null, expiration: '1970-01-01T00:00:00Z' },
      b: { ...account, sessionPolicy: { Version: '', Statement: null }, expiration: '0001-01-01T00:00:00Z' },
      c: { ...account, sessionPolicy: { Version: '2012-10-17' }, expiration: '1970-01-01T00:00:07Z', status: 'off' },
    }
    const { serviceAccounts } = parseMinioArchive(zipOf({ svcaccts }))
    expect(serviceAccounts.map(({ policy, expiresMs, disabled }) => [policy, expiresMs, disabled])).to.deep.equal([
      [undefined, 0, false],
      [undefined, 0, false],
      [{ Version: '2012-10-17' }, 7000, true],
    ])
  })

  it('gives the cause of each fault, and never a secret', () => {
    const cases: [Uint8Array, RegExp][] = [
      [zipOf({ users }).subarray(0, 500), /no complete zip file/],
      [Buffer.from(secretKey), /no complete zip file/],
      [zipOf({ user_mappings: undefined }), /has no iam-assets\/user_mappings.json/],
      [zipOf({ users: Buffer.from(`{"alice": ${secretKey}}`) }), /in iam-assets\/users.json, the text is not JSON/],
      [zipOf({ users: { alice: { secretKey: [secretKey] } } }), /"alice" has no valid secretKey/],
      [Buffer.alloc(9 * 2 ** 20), /over 8 MiB/],
    ]
    for (const [bytes, cause] of cases) {
      expect(() => parseMinioArchive(bytes))
        .to.throw(cause)
        .with.property('message')
        .not.to.include(secretKey)
    }
    expect(() => readMinioArchive('/dev/zero')).to.throw(/larger than the limit of 8 MiB/)
    expect(() => readMinioArchive('no-such.zip')).to.throw(/does not exist/)
  })

  it('refuses a file that declares too much, or less than it holds', () => {
    // Deflate packs at most 1032 bytes into one, so only a file of this size can hold 65 MiB.
    const packedBytes = 70_000
    for (const [size, cause] of [
      [2 ** 31, /no complete zip file/],
      [65 * 2 ** 20, /unpacks to over 64 MiB/],
      [10, /users.json has a wrong checksum/],
    ] as const) {
      const zip = zipOf({ users: randomBytes(packedBytes) })
      zip.writeUInt32LE(size, zip.lastIndexOf('iam-assets/users.json') - 22)
      expect(() => parseMinioArchive(zip)).to.throw(cause)
    }
  })

  it('reads the same users or refuses, whichever byte is changed', () => {
    const zip = zipOf({ users }, 0)
    const whole = parseMinioArchive(zip)
    for (let at = 0; at < zip.length; at++) {
      const changed = zip.map((byte, i) => (i === at ? byte ^ 1 : byte))
      try {
        expect(parseMinioArchive(changed), `byte ${at}`).to.deep.equal(whole)
      } catch (error) {
        if (!isStoreError(error)) throw error
      }
    }
  })
})
