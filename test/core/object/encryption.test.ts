/** The block format of encrypted objects, and the wrapping of data keys. */

import { createDecipheriv, createHmac } from 'node:crypto'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { concatBytes } from '../../../src/base/bytes.ts'
import { encryptedLength, plainBlockBytes, plainLength } from '../../../src/core/object/encrypted-size.ts'
import { BlockDecryptor, BlockEncryptor, unwrapKey, wrapKey } from '../../../src/core/object/encryption.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { content } from '../../support/content.ts'

const dataKey = content(1, 32)

function encrypt(plain: Uint8Array, part = 0, saltSeed = part + 2, key = dataKey): Uint8Array[] {
  const encryptor = new BlockEncryptor(nodeCrypto, key, part, content(saltSeed, 16))
  const blocks = []
  for (let at = 0; at < plain.length; at += plainBlockBytes) {
    const end = at + plainBlockBytes
    blocks.push(concatBytes(encryptor.encrypt(plain.subarray(at, end), end >= plain.length)))
  }
  return blocks
}

/** By default, the record's size is forged to fit the blocks. */
function decrypt(blocks: readonly Uint8Array[], size = sizeOf(blocks), at = 0): Uint8Array {
  const decryptor = new BlockDecryptor(nodeCrypto, dataKey, size, at)
  return concatBytes(blocks.map((block) => decryptor.decrypt(block)))
}

function sizeOf(blocks: readonly Uint8Array[]): number {
  return blocks.reduce((size, block) => size + plainLength(block.length), 0)
}

function expectCorrupt(read: () => unknown): void {
  expect(read).to.throw(StoreError).with.property('code', 'CORRUPT')
}

/** Sizes of up to four blocks, mostly next to a boundary. */
const sizes = fc
  .tuple(fc.integer({ min: 0, max: 3 }), fc.oneof(fc.integer({ min: -1, max: 1 }), fc.nat(plainBlockBytes)))
  .map(([blocks, more]) => Math.max(1, blocks * plainBlockBytes + more))

describe('the format of encrypted objects', () => {
  it('reads back from any block, with the sizes that the formulas give', async () => {
    await fc.assert(
      fc.property(sizes, fc.nat(), (size, pick) => {
        const plain = content(size, size)
        const blocks = encrypt(plain)
        expect(concatBytes(blocks).length).to.equal(encryptedLength(size))
        expect(plainLength(encryptedLength(size))).to.equal(size)
        const first = pick % blocks.length
        const at = first * plainBlockBytes
        expect(decrypt(blocks.slice(first), size, at)).to.deep.equal(plain.subarray(at))
      }),
    )
  })

  it('is what its page in the docs says', () => {
    const block = encrypt(content(5, plainBlockBytes + 3), 0x0102, 7)[1] as Uint8Array
    expect([...block.subarray(0, 24)]).to.deep.equal([1, 1, 1, 2, 0, 0, 0, 1, ...content(7, 16)])
    const key = createHmac('sha256', dataKey).update(content(7, 16)).digest()
    const decipher = createDecipheriv('aes-256-gcm', key, block.subarray(0, 12))
    decipher.setAAD(block.subarray(0, 24)).setAuthTag(block.subarray(-16))
    const plain = [...decipher.update(block.subarray(24, -16)), ...decipher.final()]
    expect(plain).to.deep.equal([...content(5, plainBlockBytes + 3).subarray(-3)])
  })

  it('detects any changed bit', async () => {
    const places = fc.oneof(fc.nat(23), fc.nat())
    await fc.assert(
      fc.property(sizes, fc.nat(), places, fc.nat(7), (size, pick, place, bit) => {
        const blocks = encrypt(content(size, size))
        const block = blocks[pick % blocks.length] as Uint8Array
        block[place % block.length] = (block[place % block.length] as number) ^ (1 << bit)
        expectCorrupt(() => decrypt(blocks))
      }),
    )
  })

  it('accepts no other sequence of its blocks, even with a forged size', async () => {
    const blocks = encrypt(content(1, 3 * plainBlockBytes))
    await fc.assert(
      fc.property(fc.array(fc.nat(2), { minLength: 1, maxLength: 4 }), (order) => {
        fc.pre(order.join() !== '0,1,2')
        expectCorrupt(() => decrypt(order.map((at) => blocks[at] as Uint8Array)))
      }),
    )
  })

  it('detects a block at the wrong offset of a range, and a block of another object', () => {
    const plain = content(1, 3 * plainBlockBytes)
    expectCorrupt(() => decrypt(encrypt(plain).slice(0, 1), plain.length, plainBlockBytes))
    expectCorrupt(() => decrypt(encrypt(plain, 0, 2, content(9, 32))))
  })

  it('joins parts, and detects swapped parts, a cut part and a mix of two puts of one part', () => {
    const [a, b] = [content(1, plainBlockBytes + 5), content(2, 2 * plainBlockBytes)]
    const [first, second, again] = [encrypt(a, 1), encrypt(b, 7), encrypt(b, 7, 99)]
    expect(decrypt([...first, ...second])).to.deep.equal(concatBytes([a, b]))
    expectCorrupt(() => decrypt([...second, ...first]))
    expectCorrupt(() => decrypt([...first.slice(0, 1), ...second]))
    expectCorrupt(() => decrypt([...first, ...second.slice(1)]))
    expectCorrupt(() => decrypt([...first, ...second.slice(0, 1), ...again.slice(1)]))
  })

  it('unwraps a data key only with its outer key and kind', () => {
    const outer = content(3, 32)
    const wrapped = wrapKey(nodeCrypto, 'customer', outer, dataKey)
    expect(wrapKey(nodeCrypto, 'customer', outer, dataKey)).to.deep.equal(wrapped)
    expect([...(unwrapKey(nodeCrypto, 'customer', outer, wrapped) ?? [])]).to.deep.equal([...dataKey])
    expect(unwrapKey(nodeCrypto, 'customer', content(4, 32), wrapped)).to.equal(undefined)
    expect(unwrapKey(nodeCrypto, 'cluster', outer, wrapped)).to.equal(undefined)
    expect(unwrapKey(nodeCrypto, 'customer', outer, wrapped.subarray(0, 5))).to.equal(undefined)
  })
})
