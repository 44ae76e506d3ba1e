/** The buffer pool for chunk data: buffers are reused and have one owner at a time, and the pool has a limit. */

import { expect } from 'chai'
import { BytePool } from '../../src/wire/byte-pool.ts'

const MiB = 1024 * 1024
const make = (size: number): Uint8Array => new Uint8Array(size + 4096).subarray(4096)

describe('byte pool', () => {
  it('reuses returned buffers, and never hands one to two owners at a time', () => {
    const pool = new BytePool(4 * MiB)
    const piece = pool.take(500_000)
    expect(piece.length).equal(500_000)
    pool.giveBack(piece.subarray(10, 20))
    pool.giveBack(piece)
    const again = pool.take(400_000)
    expect(again.buffer).equal(piece.buffer)
    expect(pool.take(400_000).buffer).not.equal(piece.buffer)
  })

  it('keeps no more than its limit, and no foreign buffers', () => {
    const pool = new BytePool(4 * MiB)
    const many = Array.from({ length: 10 }, () => pool.take(MiB))
    for (const piece of many) pool.giveBack(piece)
    const known = new Set(many.map(({ buffer }) => buffer))
    expect(Array.from({ length: 10 }, () => pool.take(MiB)).filter(({ buffer }) => known.has(buffer)).length).equal(4)
    const foreign = new Uint8Array(MiB)
    pool.giveBack(foreign)
    expect(pool.take(MiB).buffer).not.equal(foreign.buffer)
  })

  it('keeps page-aligned buffers separate from the rest', () => {
    const pool = new BytePool(4 * MiB)
    const [plain, aligned] = [pool.take(MiB), pool.takeAligned(MiB, make)]
    pool.giveBack(aligned)
    pool.giveBack(plain)
    const again = pool.takeAligned(MiB, make)
    expect([again.buffer, again.byteOffset]).members([aligned.buffer, 4096])
    expect(pool.takeAligned(MiB, make).buffer).not.equal(plain.buffer)
    expect(pool.takeAligned(4096, make).length).equal(4096)
  })

  it('makes room for the current buffer size after a burst of another kind', () => {
    const pool = new BytePool(4 * MiB)
    for (const piece of Array.from({ length: 10 }, () => pool.takeAligned(MiB, make))) pool.giveBack(piece)
    const piece = pool.take(100_000)
    pool.giveBack(piece)
    expect(pool.take(100_000).buffer).equal(piece.buffer)
  })

  it('allocates any length', () => {
    const pool = new BytePool(MiB)
    for (const length of [0, 1, 16_384, 16_385, MiB, MiB + 1]) expect(pool.take(length).length).equal(length)
  })
})
