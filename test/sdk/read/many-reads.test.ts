/** Thousands of concurrent reads and metadata calls stay within the per-client limits of the nodes. */

import { expect } from 'chai'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { turns } from '../../support/turns.ts'

const body = new Uint8Array(100).fill(7)
/** The limit of a meta node on calls per session. */
const sessionMax = 1024

describe('thousands of reads at once', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(2, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 60_000, sessions: false })
    await store.put('photos', 'cat', body, { replicas: 2, write: 'all' })
    await store.put('photos', 'single', body, { replicas: 1 })
  })

  afterEach(() => store.close())

  async function settle(): Promise<void> {
    await turns(12)
  }

  it('leave a node capacity for the maximum number of puts', async () => {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    let open = 0
    let peak = 0
    node.frameMs = (_, frame) => {
      if (frame > 0) return 0
      peak = Math.max(peak, ++open)
      return 1
    }
    node.onGetFrame = (_id, _frame, bytes) => {
      open--
      return bytes
    }
    let done = 0
    const reads = Array.from({ length: 800 }, async () => {
      expect(await (await store.get('photos', 'single')).bytes()).to.deep.equal(body)
      done++
    })
    const all = Promise.all(reads)
    while (done < reads.length) {
      await settle()
      clock.advance(1)
    }
    await all
    expect(peak).to.be.within(200, limits.streamOperationsMax - limits.streamPutsMax)
  })

  it('do not wait for reads whose replicas are all unavailable', async () => {
    cluster.storage[0]?.kill()
    const given = new AbortController()
    const lost = Array.from({ length: 400 }, async () => {
      const object = await store.get('photos', 'single', { signal: given.signal })
      return object.bytes().then(
        () => 'read',
        () => 'given up',
      )
    })
    await settle()
    let read: Uint8Array | undefined
    const reading = store.get('photos', 'cat').then(async (object) => {
      read = await object.bytes()
    })
    for (let ms = 0; ms < 100 && read === undefined; ms++) {
      await settle()
      clock.advance(1)
    }
    expect(read).to.deep.equal(body)
    await reading
    given.abort()
    expect(new Set(await Promise.all(lost))).to.deep.equal(new Set(['given up']))
  })

  it('do not wait for reads whose only replica is on a hung node', async () => {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    node.onGetFrame = () => 'hang'
    const given = new AbortController()
    const stuck = Array.from({ length: 600 }, async () => (await store.get('photos', 'single', given)).bytes())
    const ended = Promise.allSettled(stuck)
    for (let ms = 0; ms < 1000; ms += 10) {
      await settle()
      clock.advance(10)
    }
    let read: Uint8Array | undefined
    const reading = store.get('photos', 'cat').then(async (object) => {
      read = await object.bytes()
    })
    let waitedMs = 0
    for (; read === undefined; waitedMs += 10) {
      await settle()
      clock.advance(10)
    }
    await reading
    expect(waitedMs).to.be.below(100)
    given.abort()
    await ended
  })

  it('switch away from a node that goes silent while they are queued for it', async () => {
    cluster = await createFakeCluster(3, clock)
    await store.close()
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 60_000, sessions: false })
    await store.put('photos', 'dog', body, { replicas: 3, write: 'all' })
    for (const node of cluster.storage) node.frameMs = () => 2
    /** Reads the object that many times concurrently. Resolves to the total milliseconds. */
    const readAll = async (count: number): Promise<number> => {
      let done = 0
      const reads = Array.from({ length: count }, async () => {
        await (await store.get('photos', 'dog')).bytes()
        done++
      })
      const all = Promise.all(reads)
      let waitedMs = 0
      for (; done < count; waitedMs += 2) {
        await settle()
        clock.advance(2)
      }
      await all
      return waitedMs
    }
    await readAll(700)
    const [first] = cluster.storage
    if (first !== undefined) first.frameMs = () => Number.POSITIVE_INFINITY
    const waitedMs = await readAll(2000)
    expect(waitedMs).to.be.below(1000)
  })

  it('and commits stay within the limit of a session', async () => {
    cluster.meta.before = (request) => (request.openObject || request.commit ? 'hang' : undefined)
    cluster.meta.calls.length = 0
    const given = new AbortController()
    const { signal } = given
    const calls = Array.from({ length: 1500 }, (_, i) => [
      store.get('photos', 'cat', { signal }),
      store.delete('photos', `${i}`, { signal }),
    ]).flat()
    const codes = Promise.allSettled(calls)
    for (let i = 0; i < 10; i++) await settle()
    expect(cluster.meta.calls.length).to.be.within(512, sessionMax - 1)
    given.abort()
    const reasons = (await codes).map((one) => (one.status === 'rejected' ? (one.reason as { code: string }).code : ''))
    expect([...new Set(reasons)]).to.deep.equal(['CANCELLED'])
  })
})
