/** A storage node accepts a limited number of streams, so an idle client must close its own. */

import { expect } from 'chai'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'

const body = new Uint8Array(100).fill(7)

describe('streams to storage nodes', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(2, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'], sessions: false })
    await store.put('photos', 'cat', body, { replicas: 2, write: 'all' })
  })

  afterEach(() => store.close())

  const streams = (): number[] => cluster.storage.map((node) => node.streams)

  it('are closed after a minute without use, and reopened on demand', async () => {
    expect(streams()).to.deep.equal([1, 1])
    clock.advance(60_000)
    expect(streams()).to.deep.equal([0, 0])
    await store.put('photos', 'dog', body, { replicas: 2, write: 'all' })
    expect(await (await store.get('photos', 'dog')).bytes()).to.deep.equal(body)
    expect(streams()).to.deep.equal([1, 1])
  })

  it('are kept while they are used now and then', async () => {
    const { opened } = cluster.net
    for (let i = 0; i < 4; i++) {
      clock.advance(50_000)
      await store.put('photos', `${i}`, body, { replicas: 2, write: 'all' })
    }
    expect(streams()).to.deep.equal([1, 1])
    expect(cluster.net.opened).to.equal(opened)
  })
})
