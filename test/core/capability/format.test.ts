/** The capability format: round trips, literal bytes, and input that was changed, forged or is random. */

import { createHmac } from 'node:crypto'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { toHex } from '../../../src/base/bytes.ts'
import {
  type Capability,
  capabilityBytesMax,
  capabilityKinds,
  covers,
  encodeCapability,
  rangesOf,
  signCapability,
  verifyCapability,
} from '../../../src/core/capability/format.ts'
import { capabilityLifeMs, deriveNodeKey, periodOf, periodsAround } from '../../../src/core/capability/keys.ts'
import { grantedTtlMs } from '../../../src/core/meta/objects/leases.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'

const key = new Uint8Array(32).fill(7)
const sign = (capability: Capability): Uint8Array => signCapability(nodeCrypto, key, encodeCapability(capability))
const verify = (bytes: Uint8Array): Capability | undefined => verifyCapability(nodeCrypto, key, bytes)

const ids = fc.array(fc.oneof(fc.nat(40), fc.maxSafeNat()), { minLength: 1, maxLength: 40 })
const name = fc.string({ unit: 'grapheme', maxLength: 8 })
const capabilities: fc.Arbitrary<Capability> = fc.record(
  {
    kind: fc.constantFrom(...capabilityKinds),
    expiresMs: fc.maxSafeNat(),
    epoch: fc.maxSafeNat(),
    who: name,
    key: name,
    ranges: ids.map(rangesOf),
  },
  { noNullPrototype: true },
)
const sample: Capability = {
  kind: 'read',
  expiresMs: 0x0102,
  epoch: 3,
  who: 'user:a',
  key: 'K',
  ranges: [{ first: 65_536, count: 2 }],
}

describe('capability format', () => {
  it('has the documented bytes', () => {
    const body = '0101 0000000000000102 0000000000000003 06757365723a61 014b 0000000000010000 00000002'.replaceAll(
      ' ',
      '',
    )
    expect(toHex(sign(sample))).to.equal(body + createHmac('sha256', key).update(body, 'hex').digest('hex'))
  })

  it('verifies to what was signed', async () => {
    await fc.assert(fc.property(capabilities, (one) => void expect(verify(sign(one))).to.deep.equal(one)))
  })

  it('takes a page of scattered ids with the longest names, and nothing larger', () => {
    const ranges = rangesOf(Array.from({ length: 512 }, (_, i) => 2 * i))
    const largest = { ...sample, who: 'w'.repeat(255), key: 'k'.repeat(255), ranges }
    expect(sign(largest)).to.have.length(capabilityBytesMax)
    expect(verify(sign(largest))).to.deep.equal(largest)
    const body = Buffer.concat([
      encodeCapability({ ...sample, ranges }),
      Buffer.from('000000010000000000000001', 'hex'),
    ])
    expect(verify(signCapability(nodeCrypto, key, body))).to.equal(undefined)
  })

  it('covers exactly the ids that it was made of', async () => {
    await fc.assert(
      fc.property(ids, (given) => {
        const capability = { ...sample, ranges: rangesOf(given) }
        for (const id of given.flatMap((one) => [one - 1, one, one + 1])) {
          expect(covers(capability, id), `id ${id}`).to.equal(given.includes(id))
        }
      }),
    )
  })

  it('refuses every flipped bit, every truncation and an added byte', () => {
    const bytes = sign(sample)
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      const changed = bytes.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte))
      expect(verify(changed), `bit ${bit}`).to.equal(undefined)
    }
    for (let length = 0; length < bytes.length; length++) expect(verify(bytes.subarray(0, length))).to.equal(undefined)
    expect(verify(Buffer.concat([bytes, Buffer.of(0)]))).to.equal(undefined)
  })

  it('refuses random bytes', async () => {
    const random = fc.uint8Array({ maxLength: 200, size: 'max' })
    const head = sign(sample).subarray(0, 10)
    await fc.assert(
      fc.property(random, (bytes) => verify(bytes) === undefined && verify(Buffer.concat([head, bytes])) === undefined),
      { numRuns: 1000 },
    )
  })

  it('parses a damaged but correctly signed body exactly or not at all', async () => {
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 })
    await fc.assert(
      fc.property(capabilities, edits, fc.nat(30), (capability, changes, cut) => {
        const whole = encodeCapability(capability)
        for (const [at, value] of changes) whole[at % whole.length] = value
        const body = whole.subarray(0, whole.length - (cut % 2) * cut)
        const parsed = verify(signCapability(nodeCrypto, key, body))
        if (parsed !== undefined) expect(toHex(encodeCapability(parsed))).to.equal(toHex(body))
      }),
      { numRuns: 1000 },
    )
  })

  it('leaves the comparison of signatures to the constant-time function (security rule 7)', () => {
    expect(verifyCapability({ ...nodeCrypto, equal: () => false }, key, sign(sample))).to.equal(undefined)
  })
})

describe('capability keys', () => {
  it('differ for each node, period and cluster key', () => {
    const keys = [
      deriveNodeKey(nodeCrypto, key, 1, 's1'),
      deriveNodeKey(nodeCrypto, key, 1, 's2'),
      deriveNodeKey(nodeCrypto, key, 2, 's1'),
      deriveNodeKey(nodeCrypto, new Uint8Array(32), 1, 's1'),
    ]
    expect(new Set(keys.map(toHex)).size).to.equal(keys.length)
  })

  it('reach a node at least 45 minutes before a capability needs them', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2 ** 42 }), fc.nat(45 * 60_000), (sentMs, laterMs) =>
        periodsAround(sentMs).includes(periodOf(sentMs + laterMs + capabilityLifeMs)),
      ),
    )
  })

  it('sign for as long as the longest writer lease lasts', () => {
    expect(capabilityLifeMs).to.be.at.least(grantedTtlMs(Number.MAX_SAFE_INTEGER))
  })
})
