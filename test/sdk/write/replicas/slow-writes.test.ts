/** Writes with disks that hang, fail or are overloaded: they move to other disks and return gradually. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import { limits } from '../../../../src/model/limits.ts'
import { createClient } from '../../../../src/sdk/client.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../../fakes/cluster.ts'
import type { FakeStorage } from '../../fakes/storage.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { turn, turns } from '../../../support/turns.ts'

/** Speed relative to real time. */
const speed = 10

describe('sdk: writes with slow and broken disks', () => {
  let cluster: FakeCluster
  let store: Store
  let first: FakeStorage

  async function use(nodes: number): Promise<void> {
    await store?.close()
    cluster = await createFakeCluster(nodes, speed)
    cluster.meta.preferred = cluster.storage.map(({ disk }) => disk)
    first = cluster.storage[0] as FakeStorage
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 10_000 })
  }

  beforeEach(() => use(4))

  afterEach(() => store.close())

  const put = (key: string, write: 'all' | 'quorum' = 'all'): Promise<unknown> =>
    store.put('photos', key, randomBytes(100), { write })

  const disksOf = (key: string): number[] => {
    const commit = cluster.meta.commitRequests.find(({ operations }) => operations[0]?.put?.key === key)
    const chunk = commit?.operations[0]?.put?.chunks[0]
    expect(chunk?.copying).to.deep.equal([])
    return (chunk?.replicas ?? []).map(({ disk }) => disk).sort((a, b) => a - b)
  }

  it('replace a hung disk long before its node is marked down, and cancel its replica', async () => {
    await put('warm')
    first.onPut = () => 'hang'
    const startMs = cluster.env.clock.monotonicMs()
    await put('cat')
    expect(cluster.env.clock.monotonicMs() - startMs).to.be.lessThan(2_000)
    expect(disksOf('cat')).to.deep.equal([2, 3, 4])
    while (first.cancels === 0) await turn()
  })

  it('wait for room from the first refusal on, however long that attempt took', async () => {
    await use(3)
    await put('warm')
    const { clock } = cluster.env
    const fullUntilMs = clock.monotonicMs() + 4_500
    for (const node of cluster.storage) {
      const puts = node.puts
      node.delayMs = () => (node.puts <= puts + 1 ? 4_000 : 0)
      node.onPut = () =>
        node.puts <= puts + 1 || clock.monotonicMs() < fullUntilMs ? new StoreError('NO_SPACE', 'it is full') : 'store'
    }
    await put('cat', 'quorum')
    expect(await store.get('photos', 'cat')).to.have.length(100)
  })

  it('are not complete with replicas in one zone when two zones are required', async () => {
    await use(6)
    cluster.meta.zones = { minZones: 2 }
    cluster.meta.preferred = [1, 3, 2, 5, 4, 6]
    await put('warm')
    const [second, fourth, sixth] = cluster.storage.filter(({ disk }) => disk % 2 === 0) as [
      FakeStorage,
      FakeStorage,
      FakeStorage,
    ]
    second.onPut = () => 'hang'
    await put('cat', 'quorum')
    expect(disksOf('cat')).to.include(4)
    for (const node of [second, fourth, sixth]) node.onPut = () => new StoreError('DISK_FAILED', 'it is broken')
    const { code, outcome, message } = await failureOf(put('dog', 'quorum'))
    expect([code, outcome]).to.deep.equal(['NO_PLACEMENT', 'definite'])
    expect(message).to.include('fewer zones than --min-zones')
    await store.put('photos', 'owl', randomBytes(100), { write: 'one' })
  })

  it('avoid a disk that hung, probe it with an occasional write, and use it again when it recovers', async () => {
    let asked = 0
    first.onPut = () => {
      asked++
      return 'hang'
    }
    const endMs = cluster.env.clock.monotonicMs() + 8_000
    let puts = 0
    while (cluster.env.clock.monotonicMs() < endMs) await put(`dog${puts++}`)
    // At once, then after 1, 2 and 4 s.
    expect(asked).to.be.within(2, 5)
    expect(puts).to.be.greaterThan(10 * asked)
    first.onPut = () => 'store'
    const before = first.chunks.size
    while (first.chunks.size < before + 10) await put(`back${puts++}`)
  })

  it('retry an overloaded node no sooner than it asks', async () => {
    await use(3)
    let asked = 0
    const busy = new StoreError('OVERLOADED', 'busy', { details: { retryAfterMs: 400 } })
    first.onPut = () => (asked++ === 0 ? busy : 'store')
    const startMs = cluster.env.clock.monotonicMs()
    await put('cat')
    expect(cluster.env.clock.monotonicMs() - startMs).to.be.at.least(400)
    expect(disksOf('cat')).to.deep.equal([1, 2, 3])
  })

  it('fail with OVERLOADED and a retry time when every node is overloaded, and report no missing node', async () => {
    const busy = new StoreError('OVERLOADED', 'busy', { details: { retryAfterMs: 40 } })
    for (const node of cluster.storage) node.onPut = () => busy
    for (const write of ['quorum', 'all'] as const) {
      const { code, outcome, details, message } = await failureOf(put('cat', write))
      expect([code, outcome, details.retryAfterMs], message).to.deep.equal(['OVERLOADED', 'definite', 40])
      expect(message).to.include('is overloaded').and.not.include('bring nodes back')
    }
  })

  it('do not avoid a disk that refuses a straggling replica, whose bytes the caller may have changed since the reply', async () => {
    await put('warm')
    first.delayMs = () => 400
    first.onPut = () => new StoreError('CORRUPT', 'the received data does not match its checksum')
    await put('cat', 'quorum')
    expect(first.putsOpen.size).to.equal(1)
    while (first.putsOpen.size > 0) await turn()
    // Wait until the client has received the refusal.
    await turns(20)
    first.delayMs = () => 0
    first.onPut = () => 'store'
    await put('dog')
    expect(disksOf('dog')).to.deep.equal([1, 2, 3])
  })

  it('finish straggling replicas when the caller aborts after the reply', async () => {
    await use(3)
    await put('warm')
    first.delayMs = () => 400
    const controller = new AbortController()
    await store.put('photos', 'cat', randomBytes(100), { write: 'one', signal: controller.signal })
    expect(first.putsOpen.size).to.equal(1)
    controller.abort()
    while (first.putsOpen.size > 0) await turn()
    expect([first.chunks.size, first.cancels]).to.deep.equal([2, 0])
  })

  it('create few extra replicas when every disk is slow', async () => {
    for (const node of cluster.storage) node.delayMs = () => 30 + 300 * Math.random()
    const writing = Array.from({ length: 400 }, (_, i) => put(`cat${i}`))
    await Promise.all(writing)
    const stored = cluster.storage.reduce((sum, node) => sum + node.puts, 0)
    expect(stored).to.be.within(1200, 1200 + 16 + 400 * 0.05 + 1)
  })

  it('stay within the concurrency limit of a node, however many wait', async () => {
    await Promise.all(Array.from({ length: 1_000 }, (_, i) => put(`cat${i}`, 'quorum')))
    expect(cluster.meta.objects.size).to.equal(1_000)
    for (const node of cluster.storage) expect(node.putsOpenPeak).to.be.at.most(limits.streamPutsMax)
  })
})
