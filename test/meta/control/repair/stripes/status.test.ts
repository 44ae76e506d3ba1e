/** What status says about stripes, on the simulated cluster. */

import { expect } from 'chai'
import { onStripes } from '../../../../support/stripes.ts'
import { codesOf, config, converted, crash, nodeOf, pause, repaired } from './steps.ts'

describe('the status of stripes', () => {
  it(
    'is healthy with one copy of each member, also for a new leader',
    onStripes({ config, metas: 3 }, async (c) => {
      await converted(c, 8)
      expect(await c.store.admin.status()).to.include({ verdict: 'healthy', canLose: 2 })
      c.leader?.crash()
      await c.sleep(15_000)
      const status = await c.store.admin.status()
      expect(status.canLose).to.equal(2)
      expect(status.chunks).to.include({ total: 12, full: 12, lastCopy: 0, singleZone: 0 })
    }),
  )

  it(
    'counts only the missing data members of an undecodable stripe as lost, until a member returns',
    onStripes({ config }, async (c) => {
      const [stripe] = await converted(c, 4)
      await pause(c)
      await crash(c, nodeOf(stripe, 0), nodeOf(stripe, 4))
      const before = await c.store.admin.status()
      expect(before.chunks).to.include({ lost: 0, lastCopy: 2 })
      expect(before.summary).to.contain('2 stripe members to rebuild, 2 of them in stripes with no spare member')
      await crash(c, nodeOf(stripe, 5))
      const lost = await c.store.admin.status()
      expect(lost.chunks).to.include({ lost: 1, lastCopy: 0 })
      c.node(nodeOf(stripe, 5)).start()
      await c.until('nothing is lost', () => c.leadership.repair.lost.size === 0)
      expect((await c.store.admin.status()).chunks).to.include({ lost: 0, lastCopy: 2 })
    }),
  )

  it(
    'keeps its alarm when members were rebuilt beside other members, and agrees with fsck',
    onStripes({ config, zones: 1 }, async (c) => {
      await converted(c, 8)
      await crash(c, 's1', 's2')
      await c.until('all members are rebuilt', () => repaired(c).length === 4)
      await c.sleep(2000)
      const status = await c.store.admin.status()
      expect(status).to.include({ verdict: 'at-risk', canLose: 0 })
      expect(status.chunks).to.include({ total: 12, full: 8, degraded: 4, lastCopy: 4 })
      expect(status.summary).to.contain('4 stripe members on a node with another member, 4 of them in stripes with no')
      expect(codesOf(status)).to.include.members(['CHUNKS_LAST_COPY', 'STRIPES_NEED_NODE'])
      expect((await c.store.admin.fsck()).short).to.equal(4)

      c.addNode('z1')
      await c.until('each stripe has a spare member', async () => (await c.store.admin.status()).canLose === 1)
      await c.sleep(2000)
      const better = await c.store.admin.status()
      expect(better.verdict).to.equal('degraded')
      expect(better.chunks).to.include({ degraded: 2, lastCopy: 0 })
      expect(codesOf(better)).to.include('CHUNKS_DEGRADED')
      expect((await c.store.admin.fsck()).short).to.equal(2)
    }),
  )

  it(
    'raises no alarm while a whole stripe returns to replicas',
    onStripes({ config }, async (c) => {
      await converted(c, 8)
      const { repair } = c.leadership
      let short = 0
      c.onLog = () => (short += repair.short)
      await c.setPolicy('off')
      await c.until('the stripes are gone', async () => (await c.stripes()).length === 0)
      expect(repaired(c, 'chunk copied')).to.have.length(16)
      expect(short).to.equal(0)
    }),
  )
})
