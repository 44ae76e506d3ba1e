/** Undo on disks that are short of space, in virtual time. */

import { expect } from 'chai'
import { mark, rewind, weekMs } from '../../sdk/rewind/kit.ts'
import { content } from '../../support/content.ts'
import { body, SmallDisks } from './space/kit.ts'
import { codeOf } from '../../support/outcomes.ts'
import { begin } from './claims/kit.ts'

async function start(rooms: readonly number[], metas = 1, mode: 'off' | 'required' = 'off', config = {}) {
  const site = await new SmallDisks(config, metas, mode).start(rooms)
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

/** No kept version is recent. space/kept.slow.test.ts has the tests of those that are. */
const startOld = (rooms: readonly number[]) => start(rooms, 1, 'off', { recentUndoMs: 0 })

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
    const { site, cluster, store, status, now } = await start([30])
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
    const { site, cluster, status } = await startOld([100])
    let earlier = 0
    for (let i = 0; i < 200; i++) {
      if (i === 70) earlier = (await status()).undo?.objects ?? 0
      expect(await site.timeOf(async () => expect(await site.put('k')).to.equal('none'))).to.be.below(1000)
      await cluster.pass(500)
    }
    // A tenth of the free space is 12 objects, and the writes of a few heartbeats come on top.
    expect(earlier).to.be.within(10, 30)
    expect((await status()).undo?.objects).to.be.closeTo(earlier, 3)
  })

  it('gives up no large object for a small write', async () => {
    const { site, cluster, status } = await startOld([100])
    await site.put('dump', content(2, 20 * body.length))
    await site.remove(['dump'])
    const keptAfter = async (writes: number) => {
      for (let i = 0; i < writes; i++) await site.put(`${writes}-${i}`).then(() => cluster.pass(1000))
      return (await status()).undo?.objects
    }
    expect([await keptAfter(5), await keptAfter(25)]).to.deep.equal([1, 0])
  })

  it('restores plain objects on full disks although the bucket has default encryption by now', async () => {
    const { site, cluster, store, now, revert } = await start([16, 16, 16], 1, 'required')
    const keys = await site.fill()
    await cluster.run(store.buckets.configure('photos', { encryption: 'cluster' }))
    const at = await now()
    await site.remove(keys)
    expect(await revert(at)).to.deep.equal(keys.map(() => 'restore'))
  })

  it('deletes no key as newer whose past was erased', async () => {
    const { site, cluster, store, now } = await start([500, 500, 500])
    await site.put('k')
    const at = await now()
    await site.put('k')
    await cluster.run(store.admin.undo.erase('photos', { prefix: '', deletedOnly: true }))
    expect(await cluster.run(rewind(store, 'photos', at, { deleteNewer: true }))).to.deep.equal({ k: 'unknown' })
  })

  it('accepts a drain to disks that only kept data fills', async () => {
    const { site, cluster, store, status } = await startOld([16, 16, 16, 16])
    await site.remove((await site.fill()).slice(4))
    await cluster.pass(5000)
    await cluster.run(store.admin.nodes.drain('s3'))
    await cluster.pass(10_000)
    expect((await status()).undo?.limitedBy).to.equal('space')
  })

  it('lets a download of a deleted object go on past the grace period', async () => {
    const { cluster, store } = await new SmallDisks({ gcGraceMs: 1000 }, 3, 'required').start([500, 500, 500])
    await cluster.run(store.admin.undo.set({ periodMs: weekMs }))
    const bytes = content(3, 600)
    const upload = await cluster.run(store.uploads.create('photos', 'k'))
    const parts = [...bytes].map((byte, i) => store.uploads.putPart(upload, i + 1, Uint8Array.of(byte)))
    await cluster.run(Promise.all(parts).then((all) => store.uploads.complete(upload, all)))
    const finish = await cluster.run(store.get('photos', 'k').then((object) => begin(object.stream())))
    await cluster.run(store.delete('photos', 'k'))
    await cluster.pass(10_000)
    expect(await cluster.run(codeOf(finish(bytes)))).to.equal('none')
  })

  it('gives repair the space of spare replicas', async () => {
    const { site, cluster, status } = await start([24, 24, 24, 24])
    const keys = await site.fill()
    await site.remove(keys.slice(0, -18))
    cluster.storages[3]?.crash()
    await cluster.pass(40_000)
    const { chunks, undo } = await status()
    expect([chunks.degraded, undo?.objects]).to.deep.equal([0, keys.length - 18])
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
    expect(await cluster.run(rewind(store, 'photos', at, { dryRun: true }))).to.deep.equal({ k: 'failed' })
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
