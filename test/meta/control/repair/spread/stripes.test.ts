/** Stripes stay spread over machines through failures and changes of the topology, on the simulated cluster. */

import { expect } from 'chai'
import { spaceDemandOf } from '../../../../../src/meta/control/space/repair-demand.ts'
import { onStripes, type StripeCluster } from '../../../../support/stripes.ts'
import { codesOf, converted, crash, pause, repaired, whole } from '../stripes/steps.ts'
import { declare, drainWithout, healthy, machinesOf, on, tolerance } from './steps.ts'

function spreadAs(c: StripeCluster, layout: string): Promise<void> {
  return c.until(`all stripes are on ${layout}`, async () => {
    const layouts = (await c.stripes()).map(({ members }) => machinesOf(c, ...members.map(({ id }) => id)))
    return [...new Set(layouts)].join() === layout
  })
}

describe('spreading stripes over machines', () => {
  it(
    'seals with m members on a machine, rebuilds after its loss, and spreads again when it returns',
    onStripes(on('aaabbbcc'), async (c) => {
      await converted(c, 12)
      await spreadAs(c, 'aabbcc')
      expect(repaired(c, 'chunk copied')).to.deep.equal([])
      expect(await tolerance(c)).to.deep.equal({ disk: 2, node: 2, machine: 1, zone: 0 })
      const drain = await c.leadership.nodeAdmin.run({ node: 's8', action: 'drain', forMs: 0, disk: 0, force: false })
      expect(drain.impact?.erasureRefused).to.contain('fewer machine failures')
      await crash(c, 's7', 's8')
      await whole(c)
      await c.sleep(12_000)
      await spreadAs(c, 'aaabbb')
      expect(codesOf(await c.store.admin.status())).to.include('CHUNKS_SINGLE_MACHINE')
      expect(await tolerance(c)).to.include({ node: 2, machine: 0 })
      for (const id of ['s7', 's8']) c.node(id).start()
      await spreadAs(c, 'aabbcc')
      await healthy(c)
    }),
  )

  it(
    'moves the members of existing stripes until each has its own machine',
    onStripes(on('aaaaaa'), async (c) => {
      await converted(c, 8)
      await pause(c)
      await declare(c, 'aaabbc')
      for (const machine of 'def') c.addNode('z1', machine)
      await c.ready()
      expect((await c.store.admin.status()).summary).to.equal('at-risk: 2 chunks dependent on one machine')
      expect((await c.store.admin.fsck()).short).to.equal(2)
      await c.store.admin.repair.resume()
      await spreadAs(c, 'abcdef')
      await healthy(c)
      expect(repaired(c, 'chunk copied')).to.have.length(6)
      expect(await tolerance(c)).to.include({ machine: 2 })
    }),
  )

  it(
    'leaves the last room of a disk to puts if a move only evens out the machines, and says that it needs space',
    onStripes(on('aabbcc'), async (c) => {
      await converted(c, 4)
      await pause(c)
      c.addNode('z1', 'd')
      await c.ready()
      c.node('s7').devices[0]?.fill(24 * 2 ** 20)
      await c.sleep(7000)
      await c.store.admin.repair.resume()
      await c.sleep(20_000)
      const { codes, repair } = await c.store.admin.status()
      expect(codes.find(({ code }) => code === 'CHUNKS_POORLY_SPREAD')?.summary).to.include('free space')
      expect(spaceDemandOf(c.leadership.repair.queue), 'no backup yields to it').to.include({
        lacksSpace: false,
        hasMoves: true,
      })
      expect(repair.parked).to.deep.equal({ 'no-better-zone': 1 })
      expect(await tolerance(c)).to.include({ machine: 1 })
      c.node('s7').devices[0]?.fill(512 * 2 ** 20)
      await c.until('a member has moved', () => c.node('s7').disks[0]?.intactIds().length === 1)
    }),
  )

  it(
    'unseals stripes that the machines cannot hold, and codes their data with a narrower scheme',
    onStripes(on('aaaaaa'), async (c) => {
      await converted(c, 8)
      await declare(c, 'aaabbb')
      await spreadAs(c, 'aabb')
      await healthy(c)
    }),
  )

  it(
    'holds a drain that would put more than m members on a machine while its target is down',
    onStripes(on('aaabbcc'), async (c) => {
      await converted(c, 8)
      c.addNode('z1', 'c')
      await c.ready()
      await drainWithout(c, 's7', 's8')
      await spreadAs(c, 'aabbcc')
      expect(codesOf(await c.store.admin.status())).to.include('DRAIN_STUCK')
      c.node('s8').start()
      await c.until('drained', () => c.node('s7').disks[0]?.intactIds().length === 0)
      await spreadAs(c, 'aabbcc')
    }),
  )

  it(
    'holds conversion while a machine is down that the stripes need',
    onStripes(on('aabcdef'), async (c) => {
      await crash(c, 's7')
      await c.put('a', 4)
      await c.setPolicy('4+2')
      await c.sleep(3000)
      expect((await c.survey()).blocked).to.contain('more machines than are healthy')
      c.node('s7').start()
      await spreadAs(c, 'abcdef')
    }),
  )
})
