/** When a read into one buffer copies its pieces. */

import { expect } from 'chai'
import { SpanBuffer } from '../../../src/sdk/read/span-buffer.ts'
import { pieceMemory } from '../../../src/wire/byte-pool.ts'

const length = 65_536

describe('the buffer of a span', () => {
  it('is the only piece itself, which stays out of the pool', () => {
    const [out, piece] = [new SpanBuffer(length), pieceMemory.take(length)]
    out.place(piece, 0)
    expect(out.bytes === piece).to.equal(true)
    expect(pieceMemory.take(length).buffer === piece.buffer).to.equal(false)
  })

  it('copies a piece of a larger buffer, and returns that to the pool', () => {
    const [out, block] = [new SpanBuffer(3), pieceMemory.take(length).fill(1)]
    out.place(block.subarray(5, 8), 0)
    expect(pieceMemory.take(length).fill(2).buffer === block.buffer).to.equal(true)
    expect([...out.bytes]).to.deep.equal([1, 1, 1])
  })
})
