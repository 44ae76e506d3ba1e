/** Long operations on a simulated cluster that is 85 % full. Each finishes, or says how much space it needs. */

import { expect } from 'chai'
import { healthy } from '../../meta/control/repair/spread/steps.ts'
import { crash } from '../../meta/control/repair/stripes/steps.ts'
import { pullDisk } from '../../support/erasure/disks.ts'
import { diskBytes, onSmallDisks } from '../../support/erasure/full.ts'
import type { StripeCluster } from '../../support/stripes.ts'

for (const scheme of ['replicas', '4+2']) {
  const onFilled = (work: (c: StripeCluster) => Promise<void>): (() => Promise<void>) =>
    onSmallDisks(async (c, filler) => {
      if (scheme !== 'replicas') await c.setPolicy(scheme)
      await filler.fill(0.85 * (scheme === 'replicas' ? 2 : 4) * diskBytes)
      if (scheme !== 'replicas') await c.convert(scheme)
      await work(c)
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
      'refuses a drain that does not fit with the bytes that would, and finishes it on larger disks',
      onFilled(async (c) => {
        const { nodes } = c.store.admin
        const { devices } = c.addNode('z1', 'd')
        await c.ready()
        const { done, impact } = await nodes.drain('s3')
        expect(done).to.equal(false)
        expect(impact.moveBytes).to.be.above(impact.roomBytes)
        // A drain leaves at least this much to the puts.
        for (const device of devices) device.capacityBytes += 32 * 2 ** 20
        await c.until('the drain begins', async () => (await nodes.drain('s3')).done, 20_000, 2000)
        await c.until('the drain ends', async () => (await nodes.impact('s3')).chunks === 0, 60_000, 1000)
      }),
    )
  })
}
