/** Stripes on three machines with two disks each, on the simulated cluster. test/long/erasure has other layouts. */

import { expect } from 'chai'
import type { Plan } from '../../../../../src/meta/control/repair/plan.ts'
import { onDisks, placedOn, pullDisk } from '../../../../support/erasure/disks.ts'
import { healthy, tolerance } from '../spread/steps.ts'
import { codesOf, crash, repaired } from './steps.ts'

describe('stripes across the disks of three machines', () => {
  it(
    'survive each machine, and its reboot rebuilds nothing (erasure rule 14)',
    onDisks('abc', 2, async (c, read) => {
      await placedOn(c, 'aabbcc')
      expect(await tolerance(c)).to.deep.equal({ disk: 2, node: 1, machine: 1, zone: 0 })
      expect(await c.store.admin.fsck()).to.include({ verdict: 'whole', stripes: 2 })
      for (const id of ['s1', 's2', 's3']) {
        await crash(c, id)
        await read()
        await c.sleep(3000)
        expect(await tolerance(c)).to.include({ disk: 0, machine: 0 })
        c.node(id).start()
        await healthy(c)
      }
      expect(repaired(c)).to.deep.equal([])
    }),
  )

  it(
    'survive a machine again after a disk has failed, and spread to its replacement (erasure rule 9)',
    onDisks('abc', 2, async (c) => {
      const replace = await pullDisk(c, 's1')
      await placedOn(c, 'aabbcc', 5)
      await c.sleep(1000)
      expect(await tolerance(c)).to.include({ disk: 1, node: 1, machine: 1 })
      expect(codesOf(await c.store.admin.status())).to.include('STRIPES_NEED_NODE')
      await replace()
      await placedOn(c, 'aabbcc')
      expect(await tolerance(c)).to.include({ disk: 2, machine: 1 })
    }),
  )

  it(
    'are rebuilt from all other disks in equal shares',
    onDisks('abc', 2, async (c) => {
      await c.put('b', 72)
      await c.convert('4+2')
      await placedOn(c, 'aabbcc')
      const { budget } = c.leadership.repair
      const charge = budget.charge.bind(budget)
      const plans = new Set<Plan>()
      budget.charge = (plan, ...rest) => {
        if (plan.rebuild !== undefined) plans.add(plan as Plan)
        charge(plan, ...rest)
      }
      await pullDisk(c, 's1')
      await placedOn(c, 'aabbcc', 5)
      const read = [...plans].flatMap(({ sourceDisks }) => sourceDisks)
      const shares = [...new Set(read)].map((disk) => read.filter((one) => one === disk).length)
      expect(plans.size).to.be.at.least(20)
      expect(shares).to.have.length(5)
      expect(Math.max(...shares) - Math.min(...shares)).to.be.at.most(1)
    }),
  )

  it(
    'allow the maintenance of one machine, and no drain (erasure rule 11)',
    onDisks('abc', 2, async (c) => {
      const run = (node: string, action: 'maintenance' | 'drain') =>
        c.leadership.nodeAdmin.run({ node, action, forMs: 0, disk: 0, force: false })
      expect((await run('s1', 'drain')).impact?.erasureRefused).to.include('needs 6 disks, but 4 would be left')
      expect(await run('s1', 'maintenance')).to.include({ done: true })
      expect((await run('s2', 'maintenance')).impact).to.include({ lost: 4 })
    }),
  )
})
