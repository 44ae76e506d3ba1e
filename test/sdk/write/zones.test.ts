/** A default put waits for a second zone while one is up, and continues without it otherwise. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { turn } from '../../support/turns.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'

describe('sdk: puts in a cluster of two zones', () => {
  let cluster: FakeCluster
  let store: Store
  /** The nodes with even numbers. The others are in the first zone. */
  let secondZone: FakeStorage[]

  async function use(nodes: number, preferred: number[]): Promise<void> {
    cluster = await createFakeCluster(nodes, 20)
    cluster.meta.preferred = preferred
    cluster.meta.zones = { zonesUp: 2, zonesAway: 0 }
    secondZone = cluster.storage.filter(({ disk }) => disk % 2 === 0)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 60_000 })
    await put('warm')
  }

  afterEach(() => store.close())

  /** Resolves to the disks that the commit names. */
  async function put(key: string): Promise<number[]> {
    await store.put('photos', key, randomBytes(100))
    const commit = cluster.meta.commitRequests.find(({ operations }) => operations[0]?.put?.key === key)
    return (commit?.operations[0]?.put?.chunks[0]?.replicas ?? []).map(({ disk }) => disk).sort((a, b) => a - b)
  }

  it('use another node of the second zone when one hangs', async () => {
    await use(4, [1, 3, 2, 4])
    secondZone[0]!.onPut = () => 'hang'
    expect(await put('cat')).to.deep.equal([1, 3, 4])
  })

  it('continue in one zone when every node of the other refuses', async () => {
    await use(4, [1, 3, 2, 4])
    for (const node of secondZone) node.onPut = () => new StoreError('UNAVAILABLE', 'connection refused')
    expect(await put('cat')).to.deep.equal([1, 3])
  })

  it('wait for a hung zone until the leader reports it down', async () => {
    await use(3, [1, 3, 2])
    secondZone[0]!.onPut = () => 'hang'
    const { placeRequests, commitRequests } = cluster.meta
    const [places, commits] = [placeRequests.length, commitRequests.length]
    const pending = put('cat')
    while (placeRequests.length < places + 4 && commitRequests.length === commits) await turn()
    expect(commitRequests).to.have.length(commits)
    cluster.meta.zones = { zonesUp: 1, zonesAway: 1 }
    expect(await pending).to.deep.equal([1, 3])
  })

  it('continue when the leader reaches the zone and this client does not, and wait again once it answers', async () => {
    await use(3, [1, 3, 2])
    secondZone[0]!.onPut = () => 'hang'
    expect(await put('cat')).to.deep.equal([1, 3])
    secondZone[0]!.onPut = () => 'store'
    await store.put('photos', 'answered', randomBytes(100), { write: 'all' })
    expect(await put('dog')).to.include(2)
  })

  it('use a zone again that failed this client, although the other zone has enough nodes', async () => {
    await use(5, [1, 2, 3, 4, 5])
    for (const node of secondZone) node.onPut = () => new StoreError('UNAVAILABLE', 'connection refused')
    expect(await put('cat')).to.deep.equal([1, 3, 5])
    for (const node of secondZone) node.onPut = () => 'store'
    expect(await put('dog')).to.include(2)
  })
})
