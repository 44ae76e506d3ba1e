/** `admin.fsck`: cancellation, and its counts during and after data loss. */

import { expect } from 'chai'
import { fsck } from '../../../src/sdk/fsck/fsck.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { codeOf } from '../../support/outcomes.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'

const pageObjects = 500

/** A metadata service where the first `chunks` chunks of each of `objects` objects have no replica. */
function afterLoss(objects: number, chunks: number): MetaCaller {
  const damageOf = (object: number): object[] =>
    Array.from({ length: chunks }, (_, i) => {
      const place = { offset: i * 4, length: 4, sinceMs: 0, chunk: object * chunks + i + 1 }
      return { bucket: 'pets', key: `cat${object}`, version: 1, ...place }
    })
  const lost = objects * chunks
  const call = (name: string, place: { page?: number }): Promise<unknown> => {
    const whole = { chunks: lost, bytes: 4 * lost, short: 0, lost, copiesRead: 0, copiesUnread: 0 }
    if (name === 'checkChunks') return Promise.resolve({ ...whole, problems: [], mismatches: [], next: 0 })
    const from = place.page ?? 0
    const until = Math.min(objects, from + pageObjects)
    const damage = Array.from({ length: until - from }, (_, i) => damageOf(from + i)).flat()
    return Promise.resolve({
      objects: until - from,
      damage,
      uses: [],
      next: until < objects ? { page: until } : null,
    })
  }
  return { call } as unknown as MetaCaller
}

describe('fsck', () => {
  it('is cancelled when onProgress fails, synchronously or not', async () => {
    const fail = (): never => {
      throw new Error('no terminal')
    }
    for (const onProgress of [fail, async () => fail()]) {
      const checked = fsck(afterLoss(1, 1), { onProgress }, new AbortController().signal, createNodeClock())
      expect(await codeOf(checked)).to.equal('CANCELLED')
    }
  })
})

describe('fsck while chunks are lost', () => {
  it('counts chunks that were healthy in the chunk scan but lost in the object scan', async () => {
    const call = async (name: string): Promise<unknown> => {
      const whole = { chunks: 3, bytes: 12, short: 0, lost: 0, ruined: 0, copiesRead: 0, copiesUnread: 0 }
      if (name === 'checkChunks') return { ...whole, problems: [], mismatches: [], next: 0 }
      const place = { bucket: 'pets', version: 1, offset: 0, length: 4, sinceMs: 0 }
      const damage = [
        { ...place, key: 'cat', chunk: 1 },
        { ...place, key: 'copy of cat', chunk: 1 },
        { ...place, key: 'dog', chunk: 2 },
      ]
      return { objects: 3, damage, uses: [], next: null }
    }
    const found = await fsck({ call } as unknown as MetaCaller, {}, new AbortController().signal, createNodeClock())
    expect(found).to.include({ verdict: 'lost', chunks: 3, lost: 2 })
  })
})

describe('fsck after a very large loss', () => {
  for (const [objects, chunks] of [
    [5000, 8],
    [1, 40_000],
  ] as const) {
    it(`keeps a bounded number of names and exact counts: ${objects} x ${chunks} chunks`, async () => {
      const found = await fsck(afterLoss(objects, chunks), {}, new AbortController().signal, createNodeClock())
      expect(found).to.include({ verdict: 'lost', objects, lost: 40_000, more: true })
      expect(found.lostRanges.length).to.equal(objects)
      const named = found.lostRanges.reduce((sum, range) => sum + range.chunks.length, 0)
      expect(named).to.equal(10_000 + objects)
      for (const { range, chunkCount } of found.lostRanges) {
        expect(range).to.deep.equal([0, 4 * chunks - 1])
        expect(chunkCount).to.equal(chunks)
      }
    })
  }
})
