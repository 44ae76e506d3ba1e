/** A default server has lost deleted objects from undo. The commands that Holdfast prints get them from the archive. */

import { mkdirSync } from 'node:fs'
import { expect } from 'chai'
import { until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'
import { keptObjects, markTime } from './queries.ts'

const keys = Array.from({ length: 60 }, (_, at) => `2026/${at}`)

describe('long: objects that undo has given up', function () {
  this.timeout(120_000)
  const machine = testMachines()

  it('return with the commands of revert and of the alert', async () => {
    const one = machine('one')
    mkdirSync(machine.path('usb'))
    await one.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
    await one.withStore((store) => Promise.all(keys.map((key) => store.put('photos', key, key))))
    await one.ok(`master-key export ${machine.path('master.key')}`)
    await one.ok(`archive add --to ${machine.path('usb')} --shared-filesystem`)
    await one.ok('archive run --wait')
    const at = await markTime(one)
    await one.ok('rm -r photos/2026 --yes')
    await until('the alert is raised', async () => (await one.ok('status')).includes('MASS_DELETE'))
    await one.ok('bucket undo photos off --yes')
    await until('undo keeps nothing', async () => (await keptObjects(one)) === 0)
    await one.ok('bucket undo photos 7d')
    const { code, stdout } = await one.cli(`revert photos/2026 --at ${at} --yes`)
    expect([code, stdout.includes('at least 60 objects of that time')], stdout).to.eql([4, true])
    for (const text of [stdout, await one.ok('status')]) {
      const [, command = '', into = ''] = /holdfast (archive get .* --into (\S+) --name main)/.exec(text) ?? []
      await one.ok(command)
      await one.withStore(async (store) => {
        for (const key of keys) expect(await (await store.get(into, key)).text()).to.equal(key)
      })
    }
  })
})
