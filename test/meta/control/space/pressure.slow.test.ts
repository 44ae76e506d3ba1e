/** Writers and repair on disks that are short of space, in virtual time. */

import { expect } from 'chai'
import { chunkBytes } from '../../../storage/access/kit.ts'
import { content } from '../../../support/content.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { begin } from '../claims/kit.ts'
import { body, SmallDisks } from './kit.ts'

describe('space pressure', () => {
  it('leaves the grace period alone while there is room', async () => {
    const site = await new SmallDisks().start([500, 500, 500])
    for (let i = 0; i < 3; i++) await site.put('k')
    await site.cluster.pass(20_000)
    expect(Math.min(...(await site.stored()))).to.be.at.least(3)
  })

  it('slows overwrites down without an error, with more in flight than is free', async () => {
    const { cluster, store } = await new SmallDisks({}, 1, 'required').start([38, 38, 38])
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`)
    for (let round = 0; round < 4; round++) {
      const puts = keys.map((key, i) => store.put('photos', key, body, { write: i % 2 === 0 ? 'all' : 'quorum' }))
      const results = await cluster.run(Promise.all(puts))
      for (const [i, { durable }] of results.entries()) expect(durable).to.be.at.least(i % 2 === 0 ? 3 : 2)
    }
  })

  it('lets a default put wait for its third replica while that disk is being reclaimed', async () => {
    const site = await new SmallDisks().start([16, 500, 500])
    const { cluster, store } = site
    const keys: string[] = []
    while ((await cluster.run(codeOf(store.put('photos', `k${keys.length}`, body, { write: 'all' })))) === 'none') {
      keys.push(`k${keys.length}`)
      await cluster.pass(300)
    }
    await site.remove(keys)
    const startMs = cluster.world.nowMs
    expect((await cluster.run(cluster.client({ tls: false }).put('photos', 'new', body))).durable).to.equal(3)
    expect(cluster.world.nowMs - startMs).to.be.above(1000)
  })

  it('refuses promptly when live data fills the disks, and resumes within 15 s of a delete and a leader change', async () => {
    const site = await new SmallDisks({}, 3).start()
    const keys = await site.fill()
    expect(await site.timeOf(async () => expect(await site.put('new')).to.equal('NO_SPACE'))).to.be.below(5000)
    await site.remove(keys.filter((_, i) => i % 2 === 0))
    const { meta } = await site.cluster.run(site.store.admin.status())
    site.cluster.metas[meta.findIndex(({ role }) => role === 'leader')]?.crash()
    expect(await site.timeOf(async () => expect(await site.put('new')).to.equal('none'))).to.be.below(15_000)
  })

  it('keeps a writer waiting only for seconds when commits are slow and the oldest deleted objects are small', async () => {
    const site = await new SmallDisks({}, 3).start([24, 24, 24])
    const { cluster, store } = site
    const small = Array.from({ length: 300 }, (_, i) => `small${i}`)
    await cluster.run(Promise.all(small.map((key) => store.put('photos', key, body.subarray(0, 100)))))
    const keys = await site.fill()
    for (const group of [small, keys]) await cluster.run(Promise.all(group.map((key) => store.delete('photos', key))))
    cluster.net.faults = { ...cluster.net.faults, delayMinMs: 30 }
    expect(await site.timeOf(async () => expect(await site.put('new')).to.equal('none'))).to.be.below(15_000)
  })

  it('never shortens a grace period that the operator set, and waits for its last seconds', async () => {
    const site = await new SmallDisks({ gcGraceMs: 60_000, gcGraceYields: false }).start()
    const keys = await site.fill()
    await site.remove(keys)
    expect(await site.put('new')).to.equal('NO_SPACE')
    await site.cluster.pass(45_000)
    expect(Math.min(...(await site.stored()))).to.be.at.least(keys.length)
    expect(await site.put('new')).to.equal('none')
  })

  it('keeps a download while one disk stays full and the others reclaim enough', async () => {
    const site = await new SmallDisks().start([30, 30, 30])
    const { cluster, store } = site
    const read = content(2, 12 * body.length)
    await site.put('read', read)
    const finish = await cluster.run(store.get('photos', 'read').then((object) => begin(object.stream())))
    await site.remove(['read'])
    cluster.storages[2]?.devices[0]?.fill(2 * 2 ** 20)
    await cluster.pass(10_000)
    for (let i = 0; i < 100; i++) expect(await site.put('k')).to.equal('none')
    await cluster.run(finish(read))
  })

  it('ends a download rather than refuse a put', async () => {
    const site = await new SmallDisks().start([20, 20, 20])
    const { cluster, store } = site
    const read = content(2, 12 * body.length)
    await site.put('read', read)
    await site.fill()
    const finish = await cluster.run(store.get('photos', 'read').then((object) => begin(object.stream())))
    await site.remove(['read'])
    await cluster.pass(10_000)
    expect(await site.put('new')).to.equal('none')
    expect(await cluster.run(codeOf(finish(read)))).to.equal('CHANGED')
  })

  it('reclaims while a node is down', async () => {
    const site = await new SmallDisks().start()
    const keys = await site.fill()
    site.cluster.storages[2]?.crash()
    await site.remove(keys)
    expect((await site.fill('new')).length).to.be.closeTo(keys.length, 2)
  })

  it('releases only the deleted data that is on the full disk', async () => {
    const site = await new SmallDisks().start([500, 500, 500])
    const { cluster, store } = site
    const keys = Array.from({ length: 30 }, (_, i) => `k${i}`)
    for (const key of keys) await cluster.run(store.put('photos', key, body.subarray(0, 20_000), { replicas: 1 }))
    await site.remove(keys)
    await cluster.pass(1000)
    const [first, ...others] = await site.stored()
    expect(first).to.be.above(0)
    cluster.storages[0]?.devices[0]?.fill(4 * 2 ** 20)
    await cluster.pass(15_000)
    expect(await site.stored()).to.deep.equal([0, ...others])
  })

  it('reclaims aborted multipart uploads', async () => {
    const site = await new SmallDisks().start()
    const { cluster, store } = site
    const upload = await cluster.run(store.uploads.create('photos', 'parts'))
    for (let part = 1; part <= 8; part++) await cluster.run(store.uploads.putPart(upload, part, body))
    await site.fill()
    await cluster.run(store.uploads.abort(upload))
    expect((await site.fill('new')).length).to.be.closeTo(8, 2)
  })

  it('frees the staged pages of a failed put on a secure cluster while the lease stays open', async () => {
    const { cluster, store } = await new SmallDisks({ gcGraceMs: 1000 }, 1, 'required').start([500])
    async function* failing(chunks: number, afterMs: number): AsyncGenerator<Uint8Array> {
      yield content(3, chunks * chunkBytes)
      await cluster.sleep(afterMs)
      throw new Error('the source failed')
    }
    const chunks = async (): Promise<number> => (await cluster.run(store.admin.status())).chunks.total
    const slow = codeOf(store.put('photos', 'slow', failing(2, 30_000), { replicas: 1 }))
    await cluster.run(codeOf(store.put('photos', 'large', failing(520, 2000), { replicas: 1 })))
    expect(await chunks()).to.equal(512)
    await cluster.pass(5000)
    expect(await chunks()).to.equal(0)
    await cluster.run(slow)
  })

  it('frees the chunks of a refused put while another upload keeps the lease open', async () => {
    const site = await new SmallDisks().start()
    const { cluster, store } = site
    async function* slow(): AsyncGenerator<Uint8Array> {
      yield body
      await cluster.sleep(40_000)
      yield body
    }
    const slowPut = codeOf(store.put('photos', 'slow', slow()))
    await cluster.pass(500)
    expect(await site.put('large', content(2, 64 * body.length))).to.equal('NO_SPACE')
    expect(await site.put('small')).to.equal('none')
    expect(await cluster.run(slowPut)).to.equal('none')
    const bytes = await cluster.run(store.get('photos', 'slow').then((object) => object.bytes()))
    expect(Buffer.concat([body, body]).equals(bytes)).to.equal(true)
  })
})
