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
        c.addNode('z1', 'd')
        await c.ready()
      }),
    )

    it(
      'refuses a drain that does not fit, and says how much would',
      onFilled(async (c) => {
        c.addNode('z1', 'd')
        await c.ready()
        const { done, impact } = await c.store.admin.nodes.drain('s3')
        expect(done).to.equal(false)
        expect(impact.moveBytes).to.be.above(impact.roomBytes)
      }),
    )
  })
}
