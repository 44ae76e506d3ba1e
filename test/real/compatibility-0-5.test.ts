/** `holdfast server` 0.5.0 (commit 67451e70) and this build take over from each other. The tests run in order. */

import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { newestVersion } from '../../src/model/version.ts'
import { testServerRelease } from '../compatibility/server-steps.ts'
import { raiseVersion, switchTo } from '../compatibility/servers.ts'
import { cliPath } from '../support/processes.ts'
import { release050 } from '../support/released.ts'

describe('real processes: compatibility with holdfast server 0.5.0', () => {
  const released = testServerRelease({ unpack: release050, version: 5 })

  it('upgrades to the newest version, and then asks for the export of a key that the release has rotated', async () => {
    const server = released()
    const one = server.machine
    await one.ok(`master-key rotate ${join(dirname(one.dir), 'rotated.key')}`)
    await switchTo(one, cliPath)
    expect((await one.cli('status')).stdout).not.to.include('MASTER_KEY_NOT_EXPORTED')
    await raiseVersion(one)
    await server.expectServing('upgraded', newestVersion)
    expect((await one.cli('status')).stdout).to.include('MASTER_KEY_NOT_EXPORTED')
  })
})
