/** One damaged file in the meta directory of `holdfast server --single`. test/long/meta-damage has every kind. */

import { join } from 'node:path'
import { expect } from 'chai'
import { damageFile, filesBelow, putMore } from '../support/server/file-damage.ts'
import { expectStored, testMachines } from '../support/server/machines.ts'

describe('real processes: holdfast server with a damaged meta directory', () => {
  const machine = testMachines()
  const keys: string[] = []
  before(() => machine('one').start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' }))

  const cases = [
    ['an emptied MANIFEST', /^state.*MANIFEST/, 'emptied', 10, 'rebuilt from the Raft log'],
    ['a flipped bit in the last Raft frame', /extent-0+1\.dat/, 'flipped', 60, 'rebuilt from its second copy'],
    ['a missing Raft segment', /extent-0+1\.dat/, 'missing', 10, 'rebuilt with all its entries'],
  ] as const
  for (const [title, pattern, how, count, line] of cases) {
    it(`loses nothing to ${title} after a kill`, async () => {
      const one = machine('one')
      const meta = join(one.dir, 'meta')
      await putMore(one, keys, count)
      await one.kill()
      damageFile(join(meta, filesBelow(meta).find((name) => pattern.test(name))!), how)
      await one.start()
      expect(one.running.output()).to.include(line)
      await expectStored(one, 'photos', keys)
      await one.untilHealthy(1)
    })
  }
})
