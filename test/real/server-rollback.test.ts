/** A server whose data directory is put back from an older copy catches up from its disk (history rule 4). */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { until } from '../support/processes.ts'
import { putMore } from '../support/server/file-damage.ts'
import { expectStored, testMachines } from '../support/server/machines.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { copyAside } from '../support/server/stale-copies.ts'

describe('holdfast server on an older copy of its data directory', function () {
  this.timeout(120_000)
  const machine = testMachines()
  const keys: string[] = []

  it('reads all later objects, and is healthy', async () => {
    const one = machine('one')
    await one.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
    await putMore(one, keys, 3)
    await one.stop()
    const putBack = copyAside(one.dir)
    await one.start()
    await putMore(one, keys, 20)
    await one.stop()
    putBack()
    await one.start()
    await expectStored(one, 'photos', keys)
    expect(one.running.output()).to.match(/older than \S+\.hfj, and has caught up/)
    const { backup } = await one.untilHealthy(1)
    expect(backup!.keptUntilMs - backup!.createdMs).to.equal(3_600_000)
    expect(await one.ok('status')).to.include('its data is kept at least until')
  })

  it('catches up from before its oldest journal, and after a kill holds deletes and says why', async () => {
    const one = machine('one')
    const files = (): string[] => readdirSync(join(one.disk, 'meta-backups'))
    await one.stop()
    const putBack = copyAside(one.dir)
    await one.start(['--backup-interval', '1s'])
    const old = files()
    await until('the old files are pruned', () => !files().some((name) => old.includes(name)))
    await putMore(one, keys, 20)
    await untilJournaled(one)
    await one.kill()
    putBack()
    await one.start([])
    await expectStored(one, 'photos', keys)
    expect(one.running.output()).to.match(/older than \S+\.hfb, and has caught up/)
    await until('the status says why', async () => (await one.cli('status')).stdout.includes('was rolled back'))
    await until('the hold ends', () => one.ok('deletes resume --yes'))
    await one.untilHealthy(1)
    await expectStored(one, 'photos', keys)
  })
})
