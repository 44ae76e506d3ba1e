/** How a put is cut for stripes, and what the stripes then take. */

import { expect } from 'chai'
import { concatBytes } from '../../../src/base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../../src/core/chunk/sums.ts'
import { groupChunks } from '../../../src/core/erasure/grouping.ts'
import { savedBytesOf } from '../../../src/core/erasure/parity-layout.ts'
import { uncutEtag } from '../../../src/core/object/stripe-cuts.ts'
import { etagOfChunks } from '../../../src/core/object/sums.ts'
import { type CutOptions, StripeCutter } from '../../../src/sdk/body/stripe-cutter.ts'
import { content, seeded, testHasher } from '../../support/disk/world.ts'

const MiB = 2 ** 20
const full = new Uint8Array(4 * MiB)

function cutterOf(options: Partial<CutOptions>): StripeCutter {
  const allowances = { extra: { left: 448 }, holdable: { left: 16 } }
  return new StripeCutter({
    policy: () => ({ k: 4, m: 0 }),
    size: undefined,
    part: 1,
    gathering: undefined,
    ...allowances,
    ...options,
  })
}

function lengthsOf(size: number, options: Partial<CutOptions> = {}): number[] {
  const cutter = cutterOf({ size, ...options })
  const pieces = []
  for (let at = 0; at < size; at += full.length)
    pieces.push(...cutter.add({ bytes: full.subarray(0, size - at), recycle: () => undefined }))
  return [...pieces, ...cutter.flush()].map(({ bytes }) => bytes.length)
}

function spaceOf(lengths: readonly number[], k = 4, m = 2): number {
  const { stripes } = groupChunks(
    lengths.map((length) => ({ length, copies: 3 })),
    { k, m },
  )
  return 3 - stripes.reduce((sum, data) => sum + savedBytesOf(data, m), 0) / lengths.reduce((sum, one) => sum + one)
}

describe('cutting a put for stripes', () => {
  const random = seeded(7)
  const sizes = [
    1_000_000,
    MiB,
    MiB + 1,
    4 * MiB + 1,
    ...Array.from({ length: 100 }, () => Math.round(MiB * 100 ** random())),
  ]

  it('brings every size from 1 MB below 1.6 bytes for each byte at 4+2, whether it is known or not', () => {
    const holdable = { left: 16 }
    for (const size of sizes) {
      for (const options of [{}, { size: undefined, holdable }, { size: undefined, holdable: { left: 0 } }]) {
        const lengths = lengthsOf(size, options)
        expect(lengths.reduce((sum, one) => sum + one)).to.equal(size)
        expect(lengths.slice(0, -1).filter((length) => length % 65_536 !== 0)).to.eql([])
        expect(spaceOf(lengths), `${size} bytes`).to.be.below(1.6)
      }
    }
    expect(holdable.left).to.equal(16)
  })

  it('does the same for parts of 5, 8 and 16 MiB', () => {
    for (const partBytes of [5 * MiB, 8 * MiB, 16 * MiB]) {
      for (const size of sizes) {
        const parts = Array.from({ length: Math.ceil(size / partBytes) }, (_, i) =>
          lengthsOf(Math.min(partBytes, size - i * partBytes), { part: i + 1 }),
        )
        expect(spaceOf(parts.flat()), `${size} bytes in parts of ${partBytes}`).to.be.below(1.6)
      }
    }
  })

  it('fills the stripes of other schemes, to within a block', () => {
    for (const [k, m] of [
      [2, 2],
      [3, 2],
      [6, 3],
      [10, 4],
    ] as const) {
      for (const size of sizes.slice(0, 30)) {
        expect(spaceOf(lengthsOf(size, { policy: () => ({ k, m: 0 }) }), k, m), `${size} at ${k}+${m}`).to.be.below(
          1.05 + m / k + (m * 65_536) / size,
        )
      }
    }
  })

  it('leaves small objects, full stripes, large objects and late parts whole', () => {
    expect(lengthsOf(999_999)).to.have.length(1)
    expect(lengthsOf(3 * MiB, { policy: () => ({ k: 0, m: 0 }) })).to.have.length(1)
    expect(lengthsOf(32 * MiB)).to.have.length(8)
    expect(lengthsOf(3001 * MiB, { size: undefined })).to.have.length(751)
    expect(lengthsOf(8 * MiB, { part: 100 })).to.have.length(2)
  })

  it('makes no more chunks than the commit can name', () => {
    const extra = { left: 7 }
    expect([1, 2, 3].map(() => lengthsOf(MiB, { extra }).length)).to.eql([4, 4, 1])
  })

  it('recycles a buffer after its last slice', () => {
    let recycled = 0
    const slices = cutterOf({ size: full.length }).add({ bytes: full, recycle: () => void recycled++ })
    expect(slices.map((slice) => (slice.recycle(), recycled))).to.eql([0, 0, 0, 1])
  })

  it('gives the etag of the uncut chunks, and only for the right checksums', () => {
    const sum = testHasher.sumInto.bind(testHasher)
    const bytes = content(1, 5 * MiB + 3)
    const cutAt = (...starts: number[]) =>
      starts.map((start, i) => {
        const part = bytes.subarray(start, starts[i + 1])
        const sums = blockSumsOf(sum, part)
        return { length: part.length, root: chunkRoot(sum, part.length, sums), sums }
      })
    const [cut, sums] = [cutAt(0, MiB, 3 * MiB), blockSumsOf(sum, bytes)]
    expect(uncutEtag(sum, cut, sums)).to.eql(etagOfChunks(sum, cutAt(0, 4 * MiB)))
    for (const wrong of [sums.subarray(8), sums.with(9, sums[9]! ^ 1), concatBytes([sums, new Uint8Array(8)])]) {
      expect(uncutEtag(sum, cut, wrong)).to.equal(undefined)
    }
    const unaligned = cutAt(0, 1)
    expect(uncutEtag(sum, unaligned, concatBytes(unaligned.map((one) => one.sums)))).to.equal(undefined)
  })
})
