/** The disks of one container (disk change rules 1 to 5). test/long/replacement has three machines and real mounts. In order. */

import { mkdirSync, readdirSync } from 'node:fs'
import { expect } from 'chai'
import { followAdvice } from '../support/server/advice.ts'
import { refusalOf, swapDrive, untilDisks, untilFinding } from '../support/server/disks.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../support/server/machines.ts'
import { MockSystem } from '../support/server/mock-system.ts'

describe('real processes: replacing the disks of a single server', () => {
  const machine = testMachines()
  let one: TestMachine
  let keys: string[]
  let second: string

  before(async () => {
    one = machine('one')
    second = machine.path('second')
    const system = new MockSystem(machine.path('system'))
    for (const [at, path] of [one.disk, second].entries()) {
      system.device(`mock${at}`, `8:${at}`, { 'device/serial': `SERIAL-${at}` })
      system.mount(path, `8:${at}`)
      system.answer(`mock${at}`, { smart_status: { passed: at > 0 } })
    }
    system.scan()
    await one.start(['--init', '--single'], { HOLDFAST_SYSTEM_ROOT: system.root })
    await one.s3('PUT', '/photos')
  })

  it('reports a failing drive, and moves the only copies to its successor while clients write', async () => {
    const summary = await untilFinding(one, 'DISK_FAILING')
    expect(summary).to.include(`disk 1 (one:${one.disk}, serial SERIAL-0)`)
    const load = s3Load(one, 'photos')
    mkdirSync(second)
    expect(await refusalOf(one, 'disk remove SERIAL-0 --yes')).to.include('the last disk')
    expect(await refusalOf(one, `disk replace 1 --with ${second} --yes`)).to.include('mount the new drive')
    expect(readdirSync(second)).to.eql([])
    const output = await followAdvice(one, summary, { fill: { NEW_PATH: `${second} --shared-filesystem` } })
    expect(output).to.include(`${one.dir} are on the same drive`)
    await untilDisks(one, [second])
    keys = await load.stop()
    await one.untilHealthy(1)
    await expectStored(one, 'photos', keys)
    expect(await one.ok('disk ls')).to.match(/SERIAL-1 +ok +ok.*SMART is read for 1 of 1/s)
  })

  it('names a dead drive after a restart with the old --disk, and replaces it only when told to give up its data', async () => {
    await one.stop()
    swapDrive(second, machine.path('dead'))
    await one.start()
    expect(await untilFinding(one, 'DISK_FAILED')).to.include(`disk 2 (one:${second}, serial SERIAL-1)`)
    expect(await refusalOf(one, 'disk replace SERIAL-1')).to.include('only available copy')
    expect(readdirSync(second)).to.eql([])
    expect(await one.ok('disk replace SERIAL-1 --yes')).to.include('had no other copy')
    keys.push(...(await s3Load(one, 'photos').stop()))
  })

  it('gets the data back from the old drive', async () => {
    await one.ok(`disk add ${machine.path('dead')}`)
    await untilDisks(one, [second, machine.path('dead')])
    await one.untilHealthy(1)
    await expectStored(one, 'photos', keys)
  })
})
