/** A server of release 0.5.0 keeps final deletes until its operator turns undo on. The tests run in order. */

import { expect } from 'chai'
import { cliPath, until } from '../../support/processes.ts'
import { release050 } from '../../support/released.ts'
import { quickDrill } from '../../support/server/drills.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { keptObjects, markTime } from './queries.ts'

describe('long: undo on an upgraded server', function () {
  this.timeout(300_000)
  const machine = testMachines()
  let one: TestMachine

  before(async () => {
    one = machine('one')
    one.build = (await release050()).cli
    await one.start(['--init'], { HOLDFAST_BUCKETS: 'photos' })
    for (const key of ['a0', 'b0', 'c0'])
      expect((await one.s3('PUT', `/photos/${key}`, contentOf(key))).status).to.equal(200)
    await one.stop()
    one.build = cliPath
    await one.start()
  })

  it('refuses undo and its drill before the upgrade', async () => {
    await one.ok('rm photos/a0')
    for (const command of ['defaults set --undo 7d', `drill wrong-delete ${quickDrill}`]) {
      const { code, stderr } = await one.cli(command)
      expect([code === 0, stderr.includes('holdfast upgrade')], stderr).to.eql([false, true])
    }
  })

  it('keeps nothing after the upgrade and another start with --init, even in a new bucket', async () => {
    await until('the version is raised', () => one.ok('upgrade --yes'))
    await one.stop()
    await one.start(['--init'])
    await one.ok('mb notes')
    await one.ok('put - notes/note', 'text')
    const at = await markTime(one)
    for (const path of ['photos/b0', 'notes/note']) await one.ok(`rm ${path}`)
    expect(await keptObjects(one)).to.equal(0)
    const { code, stderr } = await one.cli(`revert photos --at ${at} --yes`)
    expect(code, stderr).to.equal(4)
  })

  it('returns an object of the old release after the command that doctor names', async () => {
    const command = 'defaults set --undo 7d'
    expect((await one.cli('doctor')).stdout).to.include(command)
    await one.ok(command)
    const at = await markTime(one)
    await one.ok('rm photos/c0')
    expect(await keptObjects(one)).to.equal(1)
    await one.ok(`revert photos --at ${at} --yes`)
    await expectStored(one, 'photos', ['c0'])
  })
})
