/** The proof of parity by signatures, against the faults that a kernel or a buffer can have (erasure rule 20). */

import { expect } from 'chai'
import { plainKernel } from '../../../src/core/erasure/field.ts'
import { parityFactors } from '../../../src/core/erasure/matrix.ts'
import { givesKnownAnswer, provesParity, signatureOf } from '../../../src/core/erasure/proof.ts'
import { createSimdKernel } from '../../../src/drivers/erasure/simd-kernel.ts'
import { erasureLimits, isValidScheme, type Scheme } from '../../../src/model/erasure/scheme.ts'
import { limits } from '../../../src/model/limits.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { content } from '../../support/content.ts'

const kernel = createSimdKernel(plainKernel)
const { blockBytes } = limits
const upTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1)
const schemes = upTo(erasureLimits.dataMax)
  .flatMap((k) => upTo(erasureLimits.parityMax).map((m) => ({ k, m })))
  .filter(isValidScheme)

/** The first member is the longest, with a little more than three blocks. */
function stripeOf(random: Seeded, { k, m }: Scheme): Uint8Array[] {
  const longest = 3 * blockBytes + 1 + random.below(5000)
  const data = upTo(k).map((i) => content(random.u32(), i === 1 ? longest : 1 + random.below(longest)))
  const parity = upTo(m).map((i) => {
    const sum = new Uint8Array(longest)
    kernel.addProducts(sum, data, parityFactors(k, i - 1))
    return sum
  })
  return [...data, ...parity]
}

function swap(bytes: Uint8Array, random: Seeded, length: number): void {
  const count = Math.floor(bytes.length / length)
  const first = random.below(count)
  const [a, b] = [first * length, ((first + 1 + random.below(count - 1)) % count) * length]
  const kept = bytes.slice(a, a + length)
  bytes.copyWithin(a, b, b + length).set(kept, b)
}

function zeroPage(bytes: Uint8Array, random: Seeded): void {
  const at = 4096 * random.below(Math.floor(bytes.length / 4096))
  bytes.fill(0, at, at + 4096)
}

const faults: Record<string, (bytes: Uint8Array, random: Seeded) => unknown> = {
  'a flipped bit': (bytes, random) => (bytes[random.below(bytes.length)]! ^= 1 << random.below(8)),
  'a zeroed page': zeroPage,
  'a zeroed tail': (bytes, random) => bytes.fill(0, bytes.length - 8 - random.below(blockBytes)),
  'a stuck lane': (bytes, random) => {
    for (let at = random.below(16); at < bytes.length; at += 16) bytes[at] = 0xff
  },
  'the same error in every block': (bytes, random) => {
    for (let at = random.below(blockBytes); at < bytes.length; at += blockBytes) bytes[at]! ^= 0x40
  },
  'swapped pages of 512 bytes': (bytes, random) => swap(bytes, random, 512),
  'swapped pages of 4 KiB': (bytes, random) => swap(bytes, random, 4096),
  'swapped blocks': (bytes, random) => swap(bytes, random, blockBytes),
}

describe('the proof of parity', () => {
  it('accepts right parity, and finds each fault of a parity member, in every scheme', () => {
    const random = new Seeded(102)
    for (const scheme of schemes) {
      const { k, m } = scheme
      const members = stripeOf(random, scheme)
      const signatures = members.map((member) => signatureOf(kernel, member))
      expect(provesParity(k, signatures), `${k}+${m}`).to.equal(true)
      for (const [name, harm] of Object.entries(faults)) {
        const at = k + random.below(m)
        const bytes = members[at]!.slice()
        harm(bytes, random)
        expect(provesParity(k, signatures.with(at, signatureOf(kernel, bytes))), `${name} in ${k}+${m}`).to.equal(false)
      }
      const reordered = [...signatures.slice(0, k), ...signatures.slice(k).toReversed()]
      expect(provesParity(k, reordered), `swapped parity in ${k}+${m}`).to.equal(false)
    }
  })

  it('gives each page of the longest chunk a signature of its own, so that every swap shows', () => {
    const pages = blockBytes / 512
    const pair = (block: number, page: number): string => {
      const blocks = new Uint8Array(block * blockBytes + page * 512 + 1)
      blocks[blocks.length - 1] = 1
      const signature = signatureOf(kernel, blocks)
      return `${signature[0]} ${signature[512]}`
    }
    // Pages of one diagonal have the same first weight.
    const last = limits.chunkBytesMax / blockBytes - 1
    const diagonal = upTo(pages).map((i) => pair(Math.max(0, last - i + 1), i - 1))
    expect(new Set(diagonal).size).to.equal(pages)
  })

  it('gives the same signature with each kernel, also for a padded member', () => {
    const bytes = content(1, blockBytes + 777)
    const padded = new Uint8Array(3 * blockBytes)
    padded.set(bytes)
    expect(signatureOf(kernel, padded)).to.eql(signatureOf(plainKernel, bytes))
  })

  it('takes no missing signature and no kernel that does nothing for a proof', () => {
    expect(provesParity(2, Array<Uint8Array>(4).fill(new Uint8Array(0)))).to.equal(false)
    expect([givesKnownAnswer(kernel), givesKnownAnswer({ addProducts: () => undefined })]).to.eql([true, false])
  })
})
