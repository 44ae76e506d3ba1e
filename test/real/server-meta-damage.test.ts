/** One damaged file in the meta directory of `holdfast server --single`. test/long/meta-damage has every kind. */

import { join } from 'node:path'
import { expect } from 'chai'
import { damageFile, type FileDamage, filesBelow, flipLastFrame, putMore } from '../support/server/file-damage.ts'
import { expectStored, testMachines } from '../support/server/machines.ts'

function damage(pattern: RegExp, how: FileDamage): (meta: string) => void {
  return (meta) => damageFile(join(meta, filesBelow(meta).find((name) => pattern.test(name))!), how)
}

describe('real processes: holdfast server with a damaged meta directory', () => {
  const machine = testMachines()
  const keys: string[] = []
  before(() => machine('one').start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' }))

  const cases = [
    ['an emptied MANIFEST', damage(/^state.*MANIFEST/, 'emptied'), 10, 'rebuilt from the Raft log'],
    ['a flipped bit in the last Raft frame', flipLastFrame, 60, 'rebuilt from its second copy'],
    ['a missing Raft segment', damage(/extent-0+1\.dat/, 'missing'), 10, 'rebuilt with all its entries'],
  ] as const
  for (const [title, damageIn, count, line] of cases) {
    it(`loses nothing to ${title} after a kill`, async () => {
      const one = machine('one')
      await putMore(one, keys, count)
      await one.kill()
      damageIn(join(one.dir, 'meta'))
      await one.start()
      expect(one.running.output()).to.include(line)
      await expectStored(one, 'photos', keys)
      await one.untilHealthy(1)
    })
  }
})
