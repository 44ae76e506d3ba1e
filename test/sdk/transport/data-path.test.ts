/**
 * Default behaviour of the data path: few messages, parallel transfers, prefetched placements, and no waiting for extra
 * replicas.
 */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import type { WriteConcern } from '../../../src/model/states.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { PutResult, Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { failureOf } from '../../support/outcomes.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'
import { timed } from '../fakes/virtual-time.ts'

const small = new Uint8Array(limits.inlineBytesMax).fill(7)
/** Of eight chunks. */
const large = new Uint8Array(8 * limits.blockBytes)

describe('the data path', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(3, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 1_000, chunkBytes: limits.blockBytes })
    await put('first')
  })

  afterEach(async () => {
    await timed(clock, store.close(), 100)
  })

  const put = (key: string, write: WriteConcern = 'all'): Promise<{ value: PutResult; tookMs: number }> =>
    timed(clock, store.put('photos', key, small, { write }))

  it('takes one message to each storage node and one to meta to store a small object', async () => {
    for (const node of cluster.storage) node.messages = 0
    cluster.meta.calls.length = 0
    await put('cat')
    expect(cluster.storage.map(({ messages }) => messages)).to.deep.equal([1, 1, 1])
    expect(cluster.meta.calls).to.deep.equal(['commit'])
  })

  it('requests placements in batches, and prefetches before the last one is used', async () => {
    const { placeRequests } = cluster.meta
    let puts = 1
    while (placeRequests.length < 2) await put(`cat${puts++}`)
    expect(puts).to.be.within(10, (placeRequests[0]?.chunks ?? 0) - 1)
  })

  it('stores the chunks of an object in parallel', async () => {
    for (const node of cluster.storage) node.delayMs = () => 40
    const { tookMs } = await timed(clock, store.put('photos', 'cat', large, { write: 'all' }))
    expect(tookMs, 'one after the other it is 320 ms').to.be.within(40, 80)
  })

  it('reads the chunks of an object in parallel, even for a sequential consumer', async () => {
    await timed(clock, store.put('photos', 'cat', large, { write: 'all' }))
    for (const node of cluster.storage) node.frameMs = () => 20
    const whole = await timed(
      clock,
      store.get('photos', 'cat').then((object) => object.bytes()),
    )
    expect(whole.tookMs, 'one after the other it is 160 ms').to.be.within(20, 60)
    const { stream } = (await timed(clock, store.get('photos', 'cat'))).value
    const taken = async (): Promise<number> => {
      let bytes = 0
      for await (const piece of stream()) bytes += piece.length
      return bytes
    }
    const piecewise = await timed(clock, taken())
    expect(piecewise.value).to.equal(large.length)
    expect(piecewise.tookMs).to.be.within(20, 80)
  })

  it('does not wait for a disk that hangs when a majority has the object', async () => {
    const [hung] = cluster.storage as [FakeStorage]
    hung.onPut = () => 'hang'
    const { value, tookMs } = await put('cat', 'quorum')
    expect(value.durable).to.equal(2)
    expect(tookMs).to.be.lessThan(100)
  })

  const concerns: [WriteConcern, number][] = [
    ['all', 3],
    ['quorum', 2],
    ['one', 1],
  ]
  for (const [write, copies] of concerns) {
    it(`commits write ${write} when ${copies} of 3 disks have the object, and nothing when one less has it`, async () => {
      const broken = new StoreError('DISK_FAILED', 'fsync failed')
      for (const node of cluster.storage.slice(copies)) node.onPut = () => broken
      expect((await put('cat', write)).value.durable).to.equal(copies)
      cluster.meta.commitRequests = []
      for (const node of cluster.storage.slice(copies - 1)) node.onPut = () => broken
      const refused = store.put('photos', 'dog', small, { write }).then(
        () => 'stored',
        ({ code, outcome }: StoreError) => `${code}/${outcome}`,
      )
      expect((await timed(clock, refused, 50)).value).to.equal('NO_PLACEMENT/definite')
      expect(cluster.meta.commitRequests).to.deep.equal([])
    })
  }

  it('reports no space when nodes are up and full, and advises bringing nodes back when they are down', async () => {
    const refusal = async () => {
      const { code, message } = (await timed(clock, failureOf(store.put('photos', 'dog', small)), 50)).value
      return `${code}: ${message}`
    }
    cluster.meta.preferred = [1]
    clock.advance(5_000)
    expect(await refusal()).to.match(/^NO_PLACEMENT: .* only 1 disk can take a chunk now: .*bring nodes back$/)
    cluster.meta.full = 2
    clock.advance(5_000)
    expect(await refusal()).to.match(/^NO_SPACE: .* only 1 disk can take a chunk now, the others are full: add disks/)
  })

  describe('when there is no placement', () => {
    const retryMs = 20_000
    let patient: Store

    beforeEach(() => {
      patient = createClient(cluster.env, { meta: ['meta:7400'], retryMs })
    })

    afterEach(async () => {
      await timed(clock, patient.close(), 100)
    })

    const refusedAfter = async (): Promise<[string, number]> => {
      const { value, tookMs } = await timed(clock, failureOf(patient.put('photos', 'dog', small)), 250)
      return [value.code, Math.round(tookMs / 1000)]
    }
    const none = (retryAfterMs?: number): StoreError =>
      new StoreError('NO_PLACEMENT', 'no node is up', { details: retryAfterMs === undefined ? {} : { retryAfterMs } })

    it('waits for nodes that are expected back as long as for a leader, but not for other nodes', async () => {
      cluster.meta.preferred = [1]
      expect(await refusedAfter()).to.deep.equal(['NO_PLACEMENT', 3])
      cluster.meta.away = 1
      expect(await refusedAfter()).to.deep.equal(['NO_PLACEMENT', 20])
      cluster.meta.before = ({ place }) => (place ? none() : undefined)
      expect(await refusedAfter(), 'also an older leader').to.deep.equal(['NO_PLACEMENT', 3])
      cluster.meta.before = ({ place }) => (place ? none(300) : undefined)
      expect(await refusedAfter()).to.deep.equal(['NO_PLACEMENT', 20])
    })

    it('retries the original node when it has restarted and there is no other', async () => {
      const [restarting] = cluster.storage as [FakeStorage]
      const backMs = clock.monotonicMs() + 2_000
      const leaving = new StoreError('SHUTTING_DOWN', 'the storage node stops')
      restarting.onPut = () => (clock.monotonicMs() < backMs ? leaving : 'store')
      const { value, tookMs } = await timed(clock, patient.put('photos', 'dog', small, { write: 'all' }), 50)
      expect(value.durable).to.equal(3)
      expect(tookMs).to.be.within(2_000, 4_000)
    })

    it('stores the object when the nodes return, and says what was missing if the put times out first', async () => {
      const backMs = clock.monotonicMs() + 12_000
      cluster.meta.before = ({ place }) => (place && clock.monotonicMs() < backMs ? none(300) : undefined)
      const short = failureOf(patient.put('photos', 'dog', small, { timeoutMs: 5000 }))
      expect((await timed(clock, short, 50)).value.message).to.equal('no node is up')
      const { value, tookMs } = await timed(clock, patient.put('photos', 'dog', small), 50)
      expect(value.durable).to.be.at.least(2)
      expect(tookMs).to.be.within(6_000, 8_000)
    })
  })

  it('stores an object that a majority accepts when there is no space to replace the failed replica', async () => {
    const [broken, ...others] = cluster.storage as [FakeStorage, ...FakeStorage[]]
    broken.onPut = () => new StoreError('NO_SPACE', 'full')
    for (const node of others) node.delayMs = () => 100
    cluster.meta.before = ({ place }) =>
      place && place.have.length > 0 ? new StoreError('NO_SPACE', 'full') : undefined
    expect((await put('cat', 'quorum')).value.durable).to.equal(2)
  })

  it('advises uploading again when no intact replica is left, and bringing nodes back otherwise', async () => {
    await put('cat', 'all')
    for (const node of cluster.storage) node.onGetFrame = (_id, _frame, part) => part.fill(1)
    const failure = async () => {
      const read = store.get('photos', 'cat').then((object) => object.bytes())
      const { code, message } = (await timed(clock, failureOf(read), 50)).value
      return `${code}: ${message}`
    }
    expect(await failure()).to.match(/^DATA_LOST: .*: bring a node that held it back$/)
    cluster.meta.isRuined = true
    expect(await failure()).to.match(/^DATA_LOST: .*: no intact replica is left: upload the objects again/)
  })

  it('retries an overloaded meta node no sooner than it asks', async () => {
    const busy = new StoreError('OVERLOADED', 'too much to do', { details: { retryAfterMs: 700 } })
    let asked = 0
    cluster.meta.before = () => (asked++ === 0 ? busy : undefined)
    expect((await timed(clock, store.stat('photos', 'first'))).tookMs).to.be.within(700, 1_500)
  })
})
