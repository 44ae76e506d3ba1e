/**
 * The directories of `holdfast server` 0.4.0 (commit 8cb90264) work with this build. The tests are the steps of one
 * upgrade of one machine, in order. test/long/upgrades/servers-0-4.test.ts upgrades three.
 */

import { expect } from 'chai'
import { newestVersion } from '../../src/model/version.ts'
import { ReleasedServer } from '../compatibility/released-server.ts'
import { raiseVersion, switchTo } from '../compatibility/servers.ts'
import { cliPath } from '../support/processes.ts'
import { release040 } from '../support/released.ts'
import { type TestMachine, testMachines } from '../support/server/machines.ts'

describe('real processes: compatibility with holdfast server 0.4.0', () => {
  const machine = testMachines()
  let server: ReleasedServer
  let one: TestMachine

  before(async () => {
    one = machine('one')
    server = await ReleasedServer.create(await release040(), one)
    await server.killAndSave()
  })

  it('opens its directories, and stays at version 4', async () => {
    one.build = cliPath
    await one.start()
    await server.expectServing('switched', 4)
  })

  it('rolls back to the release before the upgrade', async () => {
    await switchTo(one, server.release.cli)
    await server.expectServing('rolled-back', 4)
  })

  it("serves the data and the release's clients after holdfast upgrade", async () => {
    await switchTo(one, cliPath)
    await raiseVersion(one)
    await server.expectServing('upgraded', newestVersion)
    await one.ok('fsck --deep')
  })

  it('is refused by the release after the upgrade, and loses nothing by that', async () => {
    await one.stop()
    one.build = server.release.cli
    expect(await one.start().catch(String)).to.match(/exit code [1-9]/)
    one.build = cliPath
    await one.start()
    await server.expectServing('refused', newestVersion)
  })

  it('restores a backup that the release wrote', async () => {
    await server.returnToSaved()
    await server.restoreWith(cliPath)
    await server.expectServing('restored', 4)
  })
})
