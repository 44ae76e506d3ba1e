/** Compares the digest-based differences between a disk and the metadata with a check of every id. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { differences } from '../../../../src/meta/control/reconcile/differences.ts'
import type { Orders } from '../../../../src/meta/control/nodes/orders.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { digestsOf } from '../../../../src/sim/cluster/agent.ts'

const disk = 7
type State = 'current' | 'missing' | 'deleting'

/** Ranges that are to be listed, of a disk that holds `held` when the metadata has these entries for it. */
async function ranges(held: readonly number[], known: ReadonlyMap<number, State>) {
  const entries = [...known]
    .sort(([a], [b]) => a - b)
    .map(([chunk, state]) => ({ chunk, record: { copies: 3, replicas: [{ disk, generation: 1, state }] } }))
  const queries = {
    diskChunks: async (_disk: number, from: number, limit: number, until: number) =>
      entries.filter(({ chunk }) => chunk >= from && chunk < until).slice(0, limit),
  }
  // A node that reports one span at a time.
  const give = async ({ digestIds }: Parameters<Orders['send']>[0]) => {
    const [digest, next] = digestsOf(held).filter(({ from }) => from >= (digestIds?.from ?? 0))
    const digests = digest === undefined ? [] : [digest]
    return {
      generation: 1,
      ids: [],
      quarantined: [],
      bytes: 0,
      source: 0,
      root: new Uint8Array(0),
      digests,
      tree: [],
      digestsUntil: next?.from ?? 0,
    }
  }
  const found = []
  const comparison = { disk, cursor: 0, progressed: (): void => undefined }
  for await (const range of differences({ queries } as unknown as LeaderContext, { send: give }, comparison, 1000))
    found.push(range)
  return found
}

const spanOf = (id: number): number => Math.floor(id / leaseSpan)
const anId = fc.tuple(fc.integer({ min: 1, max: 6 }), fc.integer({ min: 0, max: 3 })).map(([a, b]) => a * leaseSpan + b)

describe('controllers: where a disk and the metadata differ', () => {
  it('names every span in which they do, and none in which they do not', async () => {
    const states = fc.constantFrom<State>('current', 'current', 'current', 'missing', 'deleting')
    await fc.assert(
      fc.property(fc.uniqueArray(anId), fc.array(fc.tuple(anId, states)), async (held, entries) => {
        const known = new Map(entries)
        const found = await ranges(held, known)
        const listed = (id: number): boolean => found.some(({ from, to }) => id >= from && id < to)
        const all = [...held, ...known.keys()]
        const differs = all.filter((id) => known.get(id) !== 'current' || !held.includes(id)).map(spanOf)
        for (const id of all) expect(listed(id)).to.equal(differs.includes(spanOf(id)), `id ${id}`)
      }),
    )
  })

  it('lists nothing of a disk that holds what it should, however much that is', async () => {
    const ids = Array.from({ length: 5000 }, (_, i) => leaseSpan + 97 * i)
    const known = new Map(ids.map((id) => [id, 'current' as const]))
    expect(await ranges(ids, known)).to.deep.equal([])
    expect(await ranges(ids.slice(0, -1), known)).to.deep.equal([{ from: 8 * leaseSpan, to: 9 * leaseSpan }])
  })
})
