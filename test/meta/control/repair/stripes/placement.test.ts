/** Where repair puts the members of stripes, on the simulated cluster. */

import { expect } from 'chai'
import { diskSizes } from '../../../../support/erasure/full.ts'
import { onStripes } from '../../../../support/stripes.ts'
import { codesOf, config, converted, crash, mostInZone, nodeOf, pause, repaired, whole } from './steps.ts'

describe('placing members of stripes', () => {
  it(
    'waits for a node while the stripe has a spare member, and says so',
    onStripes({ config }, async (c) => {
      await converted(c, 8)
      await crash(c, 's1')
      await c.sleep(10_000)
      expect(repaired(c)).to.deep.equal([])
      const status = await c.store.admin.status()
      expect(status.summary).to.equal('at-risk: 2 stripe members to rebuild, another storage node is needed')
      expect(codesOf(status)).to.have.members(['CHUNKS_DEGRADED', 'STRIPES_NEED_NODE', 'NODE_DOWN'])
      expect(status.canLose).to.equal(1)
      c.addNode('z1')
      await whole(c)
    }),
  )

  it(
    'uses the one free node, and puts the other missing member beside none',
    onStripes({ nodes: 7, zones: 1, config }, async (c) => {
      const [stripe] = await converted(c, 4)
      await pause(c)
      await crash(c, nodeOf(stripe, 0), nodeOf(stripe, 4))
      await c.store.admin.repair.resume()
      await c.sleep(10_000)
      expect(repaired(c)).to.have.length(1)
    }),
  )

  it(
    'rebuilds beside another member at spare 0, counts the two once, and moves one when a node is free',
    onStripes({ config, metas: 3 }, async (c) => {
      await converted(c, 8)
      await crash(c, 's1', 's2')
      await c.until('all members are rebuilt', () => repaired(c).length === 4)
      // The next leader has to find the shared nodes in its routine scan.
      const first = c.leader
      await c.sleep(1000)
      first?.crash()
      await c.sleep(15_000)
      const status = await c.store.admin.status()
      expect(codesOf(status)).to.include('STRIPES_NEED_NODE')
      expect(status.canLose).to.equal(0)
      expect(status.incidents.filter(({ subject, open }) => subject === 's1' && open)).to.have.length(1)
      c.addNode('z1')
      c.addNode('z2')
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.be.at.most(3)
      await c.sleep(10_000)
      expect(c.leadership.repair.queue.size).to.equal(0)
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(2)
      expect((await c.store.admin.status()).canLose).to.equal(2)
    }),
  )

  it(
    'separates two members of one node with the space that other moves leave to the puts (erasure rule 17)',
    onStripes({ config, diskSizes }, async (c) => {
      await converted(c, 8)
      await crash(c, 's1', 's2')
      await c.until('all members are rebuilt', () => repaired(c).length === 4)
      for (const zone of ['z1', 'z2']) {
        for (const device of c.addNode(zone).devices) device.fill(device.capacityBytes / 50)
      }
      await whole(c)
      const added = [...c.leadership.topology.disks.values()].filter(({ record }) => ['s7', 's8'].includes(record.node))
      expect(added.map(({ takesMoves }) => takesMoves)).to.deep.equal([false, false])
    }),
  )

  it(
    'moves members out of a crowded zone when there is a better place, and then rests',
    onStripes({ nodes: 9, config }, async (c) => {
      await converted(c, 16)
      await crash(c, 's1', 's4', 's7')
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(3)
      c.addNode('z1')
      c.addNode('z1')
      await c.sleep(20_000)
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(2)
      expect(repaired(c, 'chunk copied')).to.have.length(8)
    }),
  )

  it(
    'drains a node by copies to nodes without a member',
    onStripes({ nodes: 9, config }, async (c) => {
      await converted(c, 32)
      await c.store.admin.nodes.drain('s1')
      await c.until('s1 is empty', async () => (await c.stripes()).every(({ nodes }) => !nodes.flat().includes('s1')))
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(2)
      expect(repaired(c)).to.deep.equal([])
    }),
  )
})
