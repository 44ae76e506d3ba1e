/** A busy client sends fewer and larger calls to meta. A quiet one does not wait for them. */

import { expect } from 'chai'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { timed } from '../fakes/virtual-time.ts'

describe('sdk: batches of small puts', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(3, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'] })
    await timed(clock, store.put('photos', 'first', 'a'))
  })

  afterEach(() => timed(clock, store.close()))

  /** Starts one put for each delay, which is the time that its replicas take. */
  function putAfter(delaysMs: readonly number[]): Promise<unknown>[] {
    for (const node of cluster.storage) {
      const left = [...delaysMs]
      node.delayMs = () => left.shift() ?? 0
    }
    return delaysMs.map((_, at) => store.put('photos', `${at}`, 'a'))
  }

  const commitSizes = (): number[] => cluster.meta.commitRequests.slice(1).map(({ operations }) => operations.length)

  it('commits when half of the puts are stored', async () => {
    await timed(clock, Promise.all(putAfter([1, 2, 3, 6, 6, 6])))
    expect(commitSizes()[0]).to.equal(3)
  })

  it('does not keep a stored put waiting for slow ones', async () => {
    await timed(clock, Promise.all(putAfter([1, 40, 40, 40])))
    expect(commitSizes()[0]).to.equal(1)
  })

  it('asks for more placements while it uses them up quickly, and for few after a pause', async () => {
    const asked = (): number[] => cluster.meta.placeRequests.map(({ chunks }) => chunks)
    await timed(clock, Promise.all(putAfter(Array.from({ length: 100 }, () => 0))))
    expect(asked().slice(0, 3)).to.deep.equal([32, 64, 128])
    clock.advance(3000)
    await timed(clock, store.put('photos', 'last', 'a'))
    expect(asked().at(-1)).to.equal(32)
  })
})
