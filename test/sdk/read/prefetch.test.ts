/** A get with `prefetch` reads the chunk of the version that it knows, and uses it only if meta confirms that version. */

import { expect } from 'chai'
import type { Store, StoredVersion } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { settle, timed } from '../fakes/virtual-time.ts'

describe('a get with prefetch', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  const done = async <T>(work: Promise<T>): Promise<T> => (await timed(clock, work, 100)).value
  const open = (): Promise<StoredVersion> => done(store.get('photos', 'cat', { prefetch: true }))
  const gets = (): number => cluster.storage.reduce((sum, node) => sum + node.gets, 0)

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(3, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'] })
    await done(store.put('photos', 'cat', 'old bytes', { write: 'all' }))
    await open()
    expect(gets(), 'an unknown object').to.equal(0)
  })

  afterEach(() => done(store.close()))

  it('reads the chunk once, before the caller asks for it', async () => {
    const object = await open()
    await settle()
    expect(gets()).to.equal(1)
    expect(await done(object.text())).to.equal('old bytes')
    expect(gets()).to.equal(1)
  })

  it('still serves ranges and repeated reads', async () => {
    const object = await open()
    const texts = await done(Promise.all([object.range(4).text(), object.text(), object.text()]))
    expect(texts).to.deep.equal(['bytes', 'old bytes', 'old bytes'])
  })

  it('drops the bytes of a version that was replaced', async () => {
    await done(store.put('photos', 'cat', 'new bytes', { write: 'all' }))
    expect(await done((await open()).text())).to.equal('new bytes')
  })

  it('finds no object that was deleted', async () => {
    await done(store.delete('photos', 'cat'))
    expect(await open().catch((error: unknown) => error)).to.include({ code: 'NOT_FOUND' })
  })

  it('reads again if every replica has failed the prefetch', async () => {
    for (const node of cluster.storage) node.frameMs = () => Number.POSITIVE_INFINITY
    const object = await open()
    await done(new Promise<void>((resolve) => void clock.after(20_000, resolve)))
    for (const node of cluster.storage) node.frameMs = () => 0
    expect(await done(object.text())).to.equal('old bytes')
  })
})
