/** A wrong record in the state of `holdfast server --single`. test/long/meta-damage/wrong-state has the other layouts. */

import { expect } from 'chai'
import { until } from '../support/processes.ts'
import { putMore } from '../support/server/file-damage.ts'
import { contentOf, expectStored, testMachines } from '../support/server/machines.ts'
import { backupsOf, bringBackDeleted, revertObject, statesAside } from '../support/server/wrong-records.ts'

describe('real processes: holdfast server with a wrong record in its state', () => {
  const machine = testMachines()
  const keys: string[] = []
  before(async () => {
    await machine('one').start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
    await putMore(machine('one'), keys, 10)
  })

  it('ends on the assertion once, and the next start rebuilds the state', async () => {
    const one = machine('one')
    await one.stop()
    await revertObject(one, 'key-1')
    await one.start()
    await one.s3('PUT', '/photos/key-1', contentOf('key-1')).catch(() => undefined)
    expect((await one.running.ended).stderr).to.match(/broken invariant: manifest.*Start the server again/)
    const newest = backupsOf(one).at(-1)
    await one.start()
    expect(one.running.output()).to.include('the state was wrong in 1 record')
    await expectStored(one, 'photos', keys)
    expect(statesAside(one)).to.have.length(1)
    await until('the new state has a backup', () => backupsOf(one).at(-1) !== newest)
  })

  it('finds an object whose delete was lost, and removes it while it runs', async () => {
    const one = machine('one')
    await one.stop()
    await bringBackDeleted(one, 'key-2')
    await one.start(['--single', '--backup-interval', '1s'])
    await until('the state is rebuilt', () => one.running.output().includes('the state was wrong in 1 record'))
    await one.untilHealthy(1)
    expect((await one.s3('HEAD', '/photos/deleted')).status).to.equal(404)
    await putMore(one, keys, 2)
    await expectStored(one, 'photos', keys)
  })
})
