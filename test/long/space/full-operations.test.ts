/** Long operations on a simulated cluster that is 85 % full. Each finishes, or says how much space it needs. */

import { expect } from 'chai'
import { healthy } from '../../meta/control/repair/spread/steps.ts'
import { crash } from '../../meta/control/repair/stripes/steps.ts'
import { pullDisk } from '../../support/erasure/disks.ts'
import { diskBytes, type Filler, onSmallDisks } from '../../support/erasure/full.ts'
import { bucket, type StripeCluster } from '../../support/stripes.ts'

for (const scheme of ['replicas', '4+2']) {
  const onFilled = (work: (c: StripeCluster, filler: Filler) => Promise<void>): (() => Promise<void>) =>
    onSmallDisks(async (c, filler) => {
      if (scheme !== 'replicas') await c.setPolicy(scheme)
      await filler.fill(0.85 * (scheme === 'replicas' ? 2 : 4) * diskBytes)
      if (scheme !== 'replicas') await c.convert(scheme)
      await work(c, filler)
      await healthy(c)
      expect(await c.store.admin.fsck()).to.include({ verdict: 'whole' })
    })

  describe(`long: a cluster that is 85 % full of ${scheme === 'replicas' ? scheme : 'stripes'}`, () => {
    it(
      'heals with the equal replacement of a dead disk (erasure rule 17)',
      onFilled(async (c) => {
        const replace = await pullDisk(c, 's1')
        await c.sleep(20_000)
        expect((await c.store.admin.status()).verdict).not.to.equal('healthy')
        await replace()
      }),
    )

    it(
      'heals with the equal replacement of a dead machine (erasure rule 17)',
      onFilled(async (c) => {
        await crash(c, 's3')
        await c.store.admin.nodes.remove('s3', { force: true })
        await c.sleep(20_000)
        await c.put('meanwhile', 4)
        expect((await c.store.admin.status()).verdict).not.to.equal('healthy')
        c.addNode('z1', 'd')
      }),
    )

    it(
      'fills new disks, and takes the puts that they add room for',
      onFilled(async (c, filler) => {
        const added = ['a', 'b', 'c'].map((machine) => c.addNode('z1', machine))
        await c.ready()
        const wanted = filler.bytes + diskBytes
        await filler.fill(wanted)
        expect(filler.bytes).to.be.at.least(wanted)
        for (const { disks } of added) expect(disks.flatMap((disk) => [...disk.intactIds()])).not.to.be.empty
      }),
    )

    it(
      'rewinds the delete of all objects, without a copy of their data',
      onFilled(async (c, filler) => {
        const { buckets, rewind } = c.store
        await buckets.configure(bucket, { versioning: 'Enabled' })
        await c.sleep(2000)
        const at = c.leadership.context.env.clock.wallMs()
        await c.sleep(2000)
        for (const key of filler.keys) await c.store.delete(bucket, key)
        const { outcomes } = await rewind.step(await rewind.begin(bucket, { at }))
        expect(outcomes.map(({ action }) => action)).to.deep.equal(filler.keys.map(() => 'restore'))
      }),
    )

    it(
      'restarts one machine at a time as a roll does, and takes puts meanwhile',
      onFilled(async (c) => {
        const { nodes } = c.store.admin
        for (const node of c.storages) {
          const { id } = node.host
          expect(await nodes.maintenance(id)).to.include({ done: true })
          node.crash()
          await c.sleep(15_000)
          await c.put(`without-${id}`, 4)
          node.start()
          await nodes.activate(id)
          await c.until('it is back', () => c.leadership.topology.nodes.get(id)?.health === 'up')
          await healthy(c)
        }
      }),
    )

    it(
      'refuses a drain that does not fit with the bytes that would, and finishes it on larger disks',
      onFilled(async (c) => {
        const { nodes } = c.store.admin
        c.addNode('z1', 'd')
        await c.ready()
        const { done, impact } = await nodes.drain('s3')
        expect(done).to.equal(false)
        expect(impact.moveBytes).to.be.above(impact.roomBytes)
        // A drain leaves at least this much to the puts. The old machines need it too: once the balancer has given the
        // new one two members of a stripe, the drained member must take the place that has become free.
        for (const device of c.storages.flatMap(({ devices }) => devices)) device.capacityBytes += 32 * 2 ** 20
        await c.until('the drain begins', async () => (await nodes.drain('s3')).done, 20_000, 2000)
        await c.until('the drain ends', async () => (await nodes.impact('s3')).chunks === 0, 60_000, 1000)
      }),
    )
  })
}
