/** Who gets the space that undo holds, and how kept chunks are repaired, in virtual time (docs/RULES.md, undo rules). */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../src/config/types.ts'
import { mark, rewind, weekMs } from '../../../sdk/rewind/kit.ts'
import { content } from '../../../support/content.ts'
import { body, SmallDisks } from './kit.ts'

const large = content(2, 8 * body.length)

async function start(
  rooms: readonly (number | readonly number[])[],
  config: Partial<MetaConfig> = {},
  metas = 1,
  machines: readonly string[] = [],
) {
  const site = await new SmallDisks(config, metas).start(rooms, machines)
  const { cluster, store } = site
  await cluster.run(store.admin.undo.set({ periodMs: weekMs }))
  const put = async (bucket: string, count: number, bytes = body) => {
    const keys = Array.from({ length: count }, (_, i) => `k${i}`)
    for (const key of keys)
      await cluster
        .run(store.put(bucket, key, bytes, { replicas: Math.min(3, rooms.length) }))
        .then(() => cluster.pass(50))
    return keys
  }
  return {
    site,
    cluster,
    store,
    put,
    status: () => cluster.run(store.admin.status()),
    now: () => cluster.run(mark(store, 'photos')),
    restored: async (at: number) =>
      Object.values(await cluster.run(rewind(store, 'photos', at))).filter((action) => action === 'restore').length,
    keptIn: async (bucket: string) => (await cluster.run(store.admin.undo.get(bucket))).buckets[0]?.objects,
    chunksOf: async (keys: readonly string[]) => {
      const ids: string[] = []
      for (const key of keys) ids.push(...(await cluster.run(store.stat('photos', key))).chunks.map(({ id }) => id))
      return ids
    },
    validOf: async (ids: readonly string[]) => {
      const counts: number[] = []
      for (const id of ids) {
        const { replicas } = await cluster.run(store.chunks.stat(id))
        counts.push(replicas.filter(({ state }) => state === 'current').length)
      }
      return counts
    },
  }
}

for (const [how, config] of Object.entries({ scans: {}, counts: { scannedChunksMax: 0 } })) {
  describe(`kept chunks, found by ${how}`, () => {
    it('all return after a delete beside a dead disk whose machine has too little room', async () => {
      const disks = [100, 100]
      const { site, cluster, put, status, now, restored } = await start([disks, disks, disks], config)
      const keys = await put('photos', 130)
      await site.failDisk(0)
      await cluster.pass(10_000)
      const at = await now()
      await site.remove(keys.slice(0, 40))
      await cluster.pass(60_000)
      const { chunks, undo } = await status()
      expect([chunks.degraded, undo?.objects]).to.deep.equal([0, 40])
      expect(await restored(at)).to.equal(40)
    })

    it('are repaired after all live ones, and lower nothing that the status reports', async () => {
      const { site, cluster, store, put, status, chunksOf, validOf } = await start(
        Array<number>(4).fill(20_000),
        config,
      )
      const keys = await put('photos', 12)
      const [kept, live] = [await chunksOf(keys.slice(0, 6)), await chunksOf(keys.slice(6))]
      await site.remove(keys.slice(0, 6))
      await cluster.run(store.admin.repair.pause())
      cluster.storages[0]?.crash()
      await cluster.pass(30_000)
      const lacking = async (ids: string[]) => (await validOf(ids)).filter((count) => count < 3).length
      const before = await lacking(kept)
      expect(before).to.be.above(0)
      expect((await status()).chunks.degraded).to.equal(await lacking(live))
      const copied: number[] = []
      const held = new Set(cluster.storages.flatMap(({ disks }, i) => disks[0]?.intactIds().map((id) => `${i} ${id}`)))
      await cluster.run(store.admin.repair.resume())
      for (let step = 0; step < 3000; step++) {
        await cluster.pass(10)
        for (const [i, { disks }] of cluster.storages.entries())
          for (const id of disks[0]?.intactIds() ?? []) if (held.size < held.add(`${i} ${id}`).size) copied.push(id)
      }
      const isKept = copied.map((id) => kept.some((name) => Number.parseInt(name, 16) === id))
      expect(isKept).to.deep.equal(isKept.toSorted((a, b) => Number(a) - Number(b)))
      expect([await lacking(live), await lacking(kept)]).to.deep.equal([0, 0])
    })

    it('leave the cluster healthy once a delete has made room to spread the others', async () => {
      const { site, cluster, status, keptIn } = await start([200, 20_000, 20_000, 20_000], config, 1, [
        'a',
        'b',
        'c',
        'c',
      ])
      // Moves leave a share of the capacity to puts, so the disk must be small and not just full.
      for (const device of cluster.storages[0]?.devices ?? []) {
        device.capacityBytes -= device.othersBytes - 40 * 2 ** 20
        device.othersBytes = 0
      }
      const keys: string[] = []
      for (let i = 0; i < 54; i++) {
        expect(await site.put(`k${i}`, large)).to.equal('none')
        keys.push(`k${i}`)
        await cluster.pass(500)
      }
      await cluster.pass(10_000)
      expect((await status()).chunks.poorlySpread).to.be.above(0)
      const deleted = keys.filter((_, i) => i % 3 !== 0)
      await site.remove(deleted)
      await cluster.pass(60_000)
      expect([(await status()).summary, await keptIn('photos')]).to.deep.equal(['healthy', deleted.length])
    })

    it('give up spare replicas for puts before any version, and get them back after a restore', async () => {
      const { site, cluster, store, status, now, restored, chunksOf, validOf } = await start([30, 30, 30], config, 3)
      const keys = await site.fill()
      const ids = await chunksOf(keys)
      const at = await now()
      await site.remove(keys)
      for (let i = 0; i < 10; i++) expect(await site.put(`new${i}`)).to.equal('none')
      await cluster.pass(20_000)
      expect(Math.min(...(await validOf(ids)))).to.equal(1)
      const { verdict, tolerance, undo } = await status()
      expect([verdict, tolerance?.data.machines, undo?.objects]).to.deep.equal(['healthy', 2, keys.length])
      expect(await cluster.run(store.admin.nodes.impact('s1'))).to.include({ lost: 0, belowFloor: 0 })
      expect(await cluster.run(store.admin.fsck())).to.include({ short: 0 })
      expect(await restored(at)).to.equal(keys.length)
      expect((await status()).tolerance?.data.machines).to.equal(0)
      for (const { devices } of cluster.storages) for (const device of devices) device.othersBytes = 0
      await cluster.pass(60_000)
      expect(new Set(await validOf(ids))).to.deep.equal(new Set([3]))
      expect((await status()).verdict).to.equal('healthy')
    })

    it('raise a notice while a node is down that has their last replicas', async () => {
      const { site, cluster, status } = await start([30, 30, 30], config)
      await site.remove(await site.fill())
      for (let i = 0; i < 10; i++) expect(await site.put(`new${i}`)).to.equal('none')
      await cluster.pass(10_000)
      const isReported = async () => (await status()).notices.some(({ code }) => code === 'UNDO_INCOMPLETE')
      expect(await isReported()).to.equal(false)
      cluster.storages[0]?.crash()
      await cluster.pass(20_000)
      expect([await isReported(), (await status()).chunks.lost]).to.deep.equal([true, 0])
      cluster.storages[0]?.start()
      await cluster.pass(20_000)
      expect(await isReported()).to.equal(false)
    })

    it('move off a drained node that has their last replicas', async () => {
      const { site, cluster, store, now, restored } = await start([30, 30, 30], config)
      const keys = await site.fill()
      const at = await now()
      await site.remove(keys)
      for (let i = 0; i < 10; i++) expect(await site.put(`new${i}`)).to.equal('none')
      await cluster.pass(10_000)
      for (const { devices } of cluster.storages) for (const device of devices) device.othersBytes = 0
      cluster.addStorage()
      await cluster.pass(10_000)
      await cluster.run(store.admin.repair.pause())
      await cluster.run(store.admin.nodes.drain('s1'))
      const left = async () => (await cluster.run(store.admin.nodes.impact('s1'))).chunks
      expect(await left()).to.be.above(3)
      await cluster.run(store.admin.repair.resume())
      await cluster.pass(60_000)
      expect(await left()).to.equal(0)
      cluster.storages[0]?.crash()
      await cluster.pass(20_000)
      expect(await restored(at)).to.equal(keys.length)
    })
  })
}

describe('the space of recent undo', () => {
  it('is not freed by writes to a filesystem that has room', async () => {
    const { put, now, cluster, restored } = await start([600, 600, 600])
    await put('photos', 100)
    const at = await now()
    await put('photos', 100, content(3, body.length))
    await cluster.pass(30_000)
    expect(await restored(at)).to.equal(100)
  })

  /** Kept chunks with one replica fill the disks, and then a node with live replicas fails. */
  async function withoutSpares(config: Partial<MetaConfig>, liveReplicas: number) {
    const all = await start([24, 24, 24, 24], config)
    const { site, cluster, store } = all
    for (let i = 0; i < 8; i++) await cluster.run(store.put('photos', `live${i}`, body, { replicas: liveReplicas }))
    // They keep the delete from being a mass delete.
    for (let i = 0; i < 200; i++) await site.put(`empty${i}`, new Uint8Array())
    const keys = await site.fill('k', { replicas: 1 })
    await site.remove(keys)
    await cluster.pass(5000)
    for (const { devices } of cluster.storages) devices[0]?.fill(2 ** 20)
    cluster.storages[3]?.crash()
    await cluster.pass(40_000)
    return { ...all, keys }
  }

  it('is kept from a repair that can wait, until it is a day old', async () => {
    const { cluster, status, keys } = await withoutSpares({ recentUndoMs: 100_000 }, 3)
    const waiting = await status()
    expect([waiting.chunks.degraded > 0, waiting.undo?.objects]).to.deep.equal([true, keys.length])
    await cluster.pass(100_000)
    expect((await status()).undo?.limitedBy).to.equal('space')
  })

  it('goes to the last replica of live data', async () => {
    const { status } = await withoutSpares({}, 2)
    expect((await status()).undo?.limitedBy).to.equal('space')
  })

  it('is taken first from the bucket whose overwrites fill the disks', async () => {
    const { site, cluster, store, put, keptIn } = await start([40, 40, 40])
    await site.remove(await put('photos', 10))
    await cluster.run(store.buckets.create('cache'))
    for (let i = 0; i < 200; i++) await put('cache', 1)
    expect(await keptIn('cache')).to.be.below(150)
    expect(await keptIn('photos')).to.equal(10)
  })

  it('is taken last from what an open mass delete names, although that is the oldest', async () => {
    const { site, cluster, store, put, status, keptIn } = await start([330])
    await site.remove(await put('photos', 110))
    await cluster.pass(5000)
    expect((await status()).notices.map(({ code }) => code)).to.include('MASS_DELETE')
    for (const bucket of ['other', 'new']) await cluster.run(store.buckets.create(bucket))
    for (const key of (await put('other', 80)).slice(50)) await cluster.run(store.delete('other', key))
    for (let i = 0; (await keptIn('other')) === 30; i++) {
      await cluster.run(store.put('new', `k${i}`, body, { replicas: 1 }))
      await cluster.pass(1000)
    }
    expect(await keptIn('photos')).to.equal(110)
  })
})
