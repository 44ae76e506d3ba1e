/** The bytes with one replica left are counted exactly for very many chunks, without blocking other work. */

import { expect } from 'chai'
import { LastCopyBytes } from '../../../../src/meta/control/status/last-copy-bytes.ts'
import { UnlistedGroups } from '../../../../src/core/repair/unlisted.ts'

describe('controllers: the bytes of very many last replicas', () => {
  it('are read over several requests, each length once, yielding between steps', async () => {
    const count = 40_000
    const lengthOf = (chunk: number): number => 1 + (chunk % 7)
    const all = Array.from({ length: count }, (_, i) => i + 1)
    const turn = { taken: 0, read: 0 }
    const longest = { taken: 0, read: 0 }
    let read = 0
    const term = {
      turn: async () => void Object.assign(turn, { taken: 0, read: 0 }),
      queries: {
        chunks: async (chunks: readonly number[]) => {
          read += chunks.length
          turn.read += chunks.length
          longest.read = Math.max(longest.read, turn.read)
          return chunks.map((chunk) => ({ length: lengthOf(chunk) }))
        },
      },
    }
    const sizes = new LastCopyBytes(term as never, {
      unlisted: new UnlistedGroups(),
      count: (of) => (of === 'last-copy' ? count : 0),
      *chunksOf(of) {
        // A chunk that left its repair group and returned is listed twice.
        for (const chunk of of === 'last-copy' ? [...all, 1] : []) {
          longest.taken = Math.max(longest.taken, ++turn.taken)
          yield chunk
        }
      },
    })
    const ask = (): ReturnType<LastCopyBytes['measure']> => term.turn().then(() => sizes.measure())
    expect([(await ask()).exact, (await ask()).exact]).to.deep.equal([false, false])
    const bytes = all.reduce((sum, chunk) => sum + lengthOf(chunk), 0)
    expect(await ask()).to.deep.equal({ bytes, exact: true, short: { chunks: count, bytes } })
    expect(read).to.equal(count)
    expect(longest.taken).to.be.at.most(5000)
    expect(longest.read).to.be.at.most(1000)
  })

  it('refer to one moment although repair continues while they are read', async () => {
    const queued = Array.from({ length: 10_000 }, (_, i) => i + 1)
    const term = {
      turn: async () => void queued.splice(0, 7),
      queries: { chunks: async (chunks: readonly number[]) => chunks.map(() => ({ length: 100 })) },
    }
    const sizes = new LastCopyBytes(term as never, {
      unlisted: new UnlistedGroups(),
      count: (of) => (of === 'last-copy' ? queued.length : 0),
      *chunksOf(of) {
        if (of === 'last-copy') yield* queued
      },
    })
    expect(await sizes.measure()).to.include({ bytes: 100 * queued.length, exact: true })
    expect(queued.length).to.be.below(10_000)
  })
})
