/** A drain shows its progress across an election (scale rule 10). In the simulator. */

import { expect } from 'chai'
import { workKeys, workTotalsRecord } from '../../../src/core/meta/work/schema.ts'
import { limits } from '../../../src/model/limits.ts'
import { elect, three, underWay, workOf } from '../../meta/control/work/kit.ts'
import { onStripes } from '../../support/stripes.ts'

describe('a new leader', () => {
  it(
    'keeps the share of a drain, and forgets the drain when it ends',
    onStripes({ ...three, nodes: 4, zones: 1 }, async (c) => {
      const { admin } = c.store
      await c.put('a', 120, { write: 'all' })
      await admin.repair.set({ rateMax: limits.repairRateMin })
      await c.sleep(2000)
      const { node } = [...c.leadership.topology.disks.values()].sort((a, b) => b.chunks - a.chunks)[0]!.record
      expect(await admin.nodes.drain(node)).to.include({ done: true })
      const before = await underWay(c, 'drain')
      await admin.repair.pause({ all: true, force: true })
      await c.until('the total is stored', () => c.get(workKeys.totals(), workTotalsRecord) !== undefined)
      await elect(c)
      await c.until('the new leader shows it', async () => (await workOf(c, 'drain')) !== undefined)
      expect(await workOf(c, 'drain')).to.include({ subject: `node ${node}`, total: before.total })
      await admin.repair.resume()
      await underWay(c, 'drain', before.done)
      await c.until('it has ended', async () => (await admin.nodes.impact(node)).chunks === 0, 60_000, 1000)
      await admin.nodes.activate(node)
      await c.until('the total is dropped', () => c.get(workKeys.totals(), workTotalsRecord) === undefined)
      expect(await workOf(c, 'drain')).to.equal(undefined)
    }),
  )
})
