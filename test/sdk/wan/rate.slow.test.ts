/** The rate of a client across a link, measured on its messages in virtual time. */

import { expect } from 'chai'
import { content, sha256 } from '../../support/content.ts'
import { chunkBytes, KiB, WanSite } from './kit.ts'

describe('the rate of a client across a link', () => {
  for (const [rate, size, delayMs] of [
    [KiB, 80 * KiB, 0],
    [64 * KiB, 900 * KiB, 0],
    [512 * KiB, 4096 * KiB, 60],
  ] as const) {
    it(`is reached and kept at ${rate / KiB} KiB/s with a delay of ${delayMs} ms`, async () => {
      const site = await WanSite.start(rate)
      const { world, net } = site.cluster
      net.faults = { ...net.faults, delayMinMs: delayMs }
      const body = content(1, size)
      for (const [meter, transfer] of [
        [site.sent, () => site.put('key', body)],
        [site.received, () => site.read('key')],
      ] as const) {
        meter.reset()
        const startMs = world.nowMs
        await transfer()
        expect(meter.bytes / size).to.be.within(1, 1.05)
        expect(world.nowMs - startMs).to.be.below((1200 * size) / rate)
      }
      expect(site.failures).to.deep.equal([])
      expect(site.sent.peak(250)).to.be.below(0.33 * rate + 2 * KiB)
      expect(site.received.peak(250)).to.be.below(0.33 * rate + 66 * KiB)
      expect(sha256(await site.read('key', site.near))).to.equal(sha256(body))
    })
  }

  it('counts metadata calls, and keeps a put alive while they use up the rate', async () => {
    const site = await WanSite.start(KiB)
    const head = (): unknown => site.far.head('photos', 'k'.repeat(1000)).catch(() => undefined)
    site.once(
      ({ putData }) => putData,
      () => void Array.from({ length: 20 }, head),
    )
    const startMs = site.cluster.world.nowMs
    expect(await site.put('key', content(2, 4 * KiB))).to.equal(3)
    expect(site.cluster.world.nowMs - startMs).to.be.within(23_000, 28_000)
    expect(site.failures).to.deep.equal([])
  })

  it('hedges no read when the link becomes slow', async () => {
    const site = await WanSite.start()
    const body = content(3, 4 * chunkBytes)
    await site.put('key', body)
    site.once(
      ({ get }) => get,
      () => {
        site.cluster.net.faults = { ...site.cluster.net.faults, delayMinMs: 1200 }
      },
    )
    expect(sha256(await site.read('key'))).to.equal(sha256(body))
    expect(site.received.bytes / body.length).to.be.below(1.02)
  })

  it('commits a put once when the queue of the link grows to seconds', async () => {
    const site = await WanSite.start()
    site.once(
      ({ putBegin }) => putBegin,
      () => {
        site.queueMs = 4500
      },
    )
    expect(await site.put('key', content(3, chunkBytes))).to.equal(3)
    expect(site.sent.bytes / chunkBytes).to.be.below(1.02)
  })

  it('reads on from another replica when a node goes silent', async () => {
    const site = await WanSite.start(256 * KiB)
    const body = content(4, 4 * chunkBytes)
    await site.put('key', body)
    site.once(
      ({ get }) => get,
      (_, { host }) => site.cluster.net.cut(site.host, host),
    )
    expect(sha256(await site.read('key'))).to.equal(sha256(body))
    expect(site.received.bytes / body.length).to.be.below(1.02)
  })

  it('does not let an unreadable object delay another', async () => {
    const site = await WanSite.start()
    const { cluster, far } = site
    await site.put('whole', content(5, 4 * chunkBytes))
    let [holder] = cluster.storages
    site.once(
      ({ putBegin }) => putBegin,
      (_, storage) => (holder = storage),
    )
    await cluster.run(far.put('photos', 'single', content(6, chunkBytes), { replicas: 1 }))
    holder!.crash()
    for (let i = 0; i < 4; i++)
      far
        .get('photos', 'single')
        .then((object) => object.bytes())
        .catch(() => undefined)
    await cluster.pass(100)
    const startMs = cluster.world.nowMs
    await site.read('whole')
    expect(cluster.world.nowMs - startMs).to.be.below(200)
  })
})
