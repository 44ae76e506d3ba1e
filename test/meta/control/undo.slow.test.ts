/** Undo on disks that are short of space, in virtual time. */

import { expect } from 'chai'
import { mark, rewind, weekMs } from '../../sdk/rewind/kit.ts'
import { content } from '../../support/content.ts'
import { body, SmallDisks } from './space/kit.ts'

async function start(rooms: readonly number[], metas = 1) {
  const site = await new SmallDisks({}, metas).start(rooms)
  const { cluster, store } = site
  await cluster.run(store.admin.undo.set({ periodMs: weekMs }))
  return {
    site,
    cluster,
    store,
    status: () => cluster.run(store.admin.status()),
    now: () => cluster.run(mark(store, 'photos')),
    revert: async (at: number) => Object.values(await cluster.run(rewind(store, 'photos', at))),
  }
}

describe('undo on the leader', () => {
  it('keeps all of a delete on full disks, also across an election, and reports no lack of space', async () => {
    const { site, cluster, status, now, revert } = await start([30, 30, 30], 3)
    const keys = await site.fill()
    const at = await now()
    await site.remove(keys)
    await cluster.pass(20_000)
    cluster.metas[(await status()).meta.findIndex(({ role }) => role === 'leader')]?.crash()
    await cluster.pass(40_000)
    const { codes, space } = await status()
    expect(codes.filter(({ code }) => !code.startsWith('META_'))).to.deep.equal([])
    expect((space?.reclaimable.undo ?? 0) / body.length / 3).to.be.within(keys.length, 1.2 * keys.length)
    expect(await revert(at)).to.deep.equal(keys.map(() => 'restore'))
  })

  it('gives a put what it needs, oldest first, and in the end all', async () => {
    const { site, cluster, store, status, now } = await start([30, 30, 30])
    const keys = await site.fill()
    const at = await now()
    await site.remove(keys)
    await cluster.pass(5000)
    expect(await site.put('new')).to.equal('none')
    await cluster.pass(20_000)
    const plan = await cluster.run(rewind(store, 'photos', at, { dryRun: true }))
    const kept = keys.filter((key) => plan[key] === 'restore')
    expect(kept.length).to.be.within(keys.length - 10, keys.length - 1)
    expect(kept).to.deep.equal(keys.slice(-kept.length))
    expect((await status()).undo?.limitedBy).to.equal('space')
    expect((await site.fill('more')).length + 1).to.be.closeTo(keys.length, 2)
  })

  it('frees what is written to a filled disk, before a writer has to wait', async () => {
    const { site, cluster, status } = await start([100, 100, 100])
    for (let i = 0; i < 200; i++) {
      expect(await site.timeOf(async () => expect(await site.put('k')).to.equal('none'))).to.be.below(1000)
      await cluster.pass(500)
    }
    expect((await status()).undo?.objects).to.be.within(1, 20)
  })

  it('gives repair its space', async () => {
    const { site, cluster, status } = await start([24, 24, 24, 24])
    const keys = await site.fill()
    await site.remove(keys.slice(0, -18))
    cluster.storages[3]?.crash()
    await cluster.pass(20_000)
    expect((await status()).chunks.degraded).to.be.above(0)
    await cluster.pass(330_000)
    expect((await status()).chunks.degraded).to.equal(0)
  })

  it('counts no lost chunk of a kept version, and does not restore that version', async () => {
    const { site, cluster, store, status, now, revert } = await start([500, 500, 500])
    await cluster.run(store.put('photos', 'k', body.subarray(0, 20_000), { replicas: 1 }))
    const at = await now()
    await site.remove(['k'])
    await cluster.pass(3000)
    cluster.storages[(await site.stored()).findIndex((stored) => stored > 0)]?.crash()
    await cluster.pass(30_000)
    expect((await status()).chunks.lost).to.equal(0)
    expect(await revert(at)).to.deep.equal(['failed'])
  })

  it('finds one large version among many small ones, and forgets all when it is turned off', async () => {
    const { site, cluster, store, status } = await start([2000, 2000, 2000])
    for (let i = 0; i < 600; i++) await site.put('k', content(i, i === 77 ? 3_000_000 : 5000))
    await cluster.pass(3000)
    expect(((await status()).space?.reclaimable.undo ?? 0) / 3).to.be.within(5_800_000, 6_600_000)
    expect(await cluster.run(store.admin.undo.set({ periodMs: 0 }))).to.include({ applied: false, objects: 599 })
    await cluster.run(store.admin.undo.set({ periodMs: 0, confirm: true }))
    await cluster.pass(3000)
    expect((await status()).undo?.objects).to.equal(0)
  })

  it('erases a key with more versions than a page has, and no other key', async () => {
    const { site, cluster, store } = await start([2000, 2000, 2000])
    for (const key of ['j', ...Array<string>(600).fill('k'), 'k2']) await site.put(key, new Uint8Array())
    const erase = (options: object) => cluster.run(store.admin.undo.erase('photos', { prefix: 'k', ...options }))
    expect(await erase({ dryRun: true })).to.include({ live: 2, kept: 599 })
    expect(await erase({ exact: true })).to.include({ live: 1, kept: 599 })
    expect(await erase({ prefix: '', dryRun: true })).to.include({ live: 2, kept: 0 })
  })
})
