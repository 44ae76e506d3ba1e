/** Chunk sizes, byte ranges and checksums of objects. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { nextChunkBytes } from '../../../src/core/object/chunker.ts'
import { sliceOfChunk, spanOfRange } from '../../../src/core/object/range.ts'
import { blockSumsOf, chunkRoot, type Sum, sumsMatchRoot } from '../../../src/core/chunk/sums.ts'
import { EtagBuilder } from '../../../src/core/object/sums.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { toHex } from '../../../src/base/bytes.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'

describe('chunker', () => {
  it('splits an object into full chunks and one remainder, none empty', () => {
    const cuts = (size: number): number[] => {
      const lengths: number[] = []
      for (let at = 0; at < size; at += lengths.at(-1) ?? size) lengths.push(nextChunkBytes(at, size, 100))
      return lengths
    }
    expect(cuts(0)).to.deep.equal([])
    expect(cuts(1)).to.deep.equal([1])
    expect(cuts(100)).to.deep.equal([100])
    expect(cuts(101)).to.deep.equal([100, 1])
    expect(cuts(230)).to.deep.equal([100, 100, 30])
  })

  it('buffers full chunks when the size is unknown or exceeds the declared size', () => {
    expect(nextChunkBytes(0, undefined, 100)).to.equal(100)
    expect(nextChunkBytes(300, undefined, 100)).to.equal(100)
    expect(nextChunkBytes(130, 130, 100)).to.equal(100)
  })
})

describe('range', () => {
  it('is inclusive, is clamped to the object, and is rejected if it starts beyond the end', () => {
    expect(spanOfRange(10, undefined)).to.deep.equal({ start: 0, end: 10 })
    expect(spanOfRange(10, [0, 0])).to.deep.equal({ start: 0, end: 1 })
    expect(spanOfRange(10, [5, 100])).to.deep.equal({ start: 5, end: 10 })
    for (const range of [
      [10, 10],
      [3, 2],
      [-1, 2],
      [0.5, 2],
      [0, Number.NaN],
    ] as const) {
      expect(() => spanOfRange(10, range), String(range))
        .to.throw()
        .that.satisfies(isStoreError)
    }
    expect(() => spanOfRange(0, [0, 0])).to.throw('starts beyond the end')
  })

  it('splits over chunks into slices that add up to the span', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1 }), fc.nat(), fc.nat(), (lengths, a, b) => {
        const size = lengths.reduce((sum, length) => sum + length, 0)
        const start = Math.min(a % size, b % size)
        const end = Math.max(a % size, b % size) + 1
        let offset = 0
        let next = start
        for (const length of lengths) {
          const slice = sliceOfChunk({ start, end }, offset, length)
          if (slice !== undefined) {
            expect(offset + slice.from).to.equal(next)
            next = offset + slice.to
          }
          offset += length
        }
        expect(next).to.equal(end)
      }),
    )
  })
})

describe('checksums', () => {
  let sumInto: Sum

  before(async () => {
    const hasher = await createXxHasher()
    sumInto = hasher.sumInto.bind(hasher)
  })

  it('has one checksum per block, and a root over the length and checksums', () => {
    const chunk = new Uint8Array(limits.blockBytes + 1).fill(1)
    const sums = blockSumsOf(sumInto, chunk)
    expect(sums.length).to.equal(16)
    const root = chunkRoot(sumInto, chunk.length, sums)
    expect(sumsMatchRoot(sumInto, chunk.length, sums, root)).to.equal(true)
    expect(sumsMatchRoot(sumInto, chunk.length - 1, sums, root)).to.equal(false)
    expect(sumsMatchRoot(sumInto, chunk.length, sums.subarray(8), root)).to.equal(false)
    sums[3] = (sums[3] ?? 0) ^ 1
    expect(sumsMatchRoot(sumInto, chunk.length, sums, root)).to.equal(false)
  })

  it('hashes the size alone for the etag of a zero-byte object', () => {
    const expected = new Uint8Array(8)
    sumInto(new Uint8Array(8), expected, 0)
    expect(toHex(new EtagBuilder().finish(sumInto))).to.equal(toHex(expected))
  })

  it('depends on the order of the chunks', () => {
    const one = new Uint8Array(8).fill(1)
    const two = new Uint8Array(8).fill(2)
    const forward = new EtagBuilder()
    forward.add(5, one)
    forward.add(5, two)
    const backward = new EtagBuilder()
    backward.add(5, two)
    backward.add(5, one)
    expect(toHex(forward.finish(sumInto))).not.to.equal(toHex(backward.finish(sumInto)))
    expect(forward.size).to.equal(10)
  })
})
