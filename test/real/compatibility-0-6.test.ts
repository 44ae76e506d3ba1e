/**
 * `holdfast server` 0.6.0 (commit eeeb4895) and this build take over from each other, with the versions that undo keeps.
 * The tests run in order.
 */

import { expect } from 'chai'
import { newestVersion } from '../../src/model/version.ts'
import { steps, testServerRelease } from '../compatibility/server-steps.ts'
import { raiseVersion, switchTo } from '../compatibility/servers.ts'
import { markTime } from '../long/undo/queries.ts'
import { cliPath } from '../support/processes.ts'
import { release060 } from '../support/released.ts'
import { contentOf, expectStored, type TestMachine } from '../support/server/machines.ts'

const bucket = 'undone'

describe('real processes: compatibility with holdfast server 0.6.0', () => {
  /** By folder: a time at which its objects existed. */
  const marks = new Map<string, string>()
  const keysIn = (folder: string): string[] => [`${folder}/deleted-0`, `${folder}/overwritten-1`]

  /** Leaves a large and a small version in each folder that only undo keeps. */
  async function putAndLose(one: TestMachine, folders: readonly string[]): Promise<void> {
    for (const key of folders.flatMap(keysIn))
      expect((await one.s3('PUT', `/${bucket}/${key}`, contentOf(key))).status).to.equal(200)
    const at = await markTime(one)
    for (const folder of folders) {
      const [deleted, overwritten] = keysIn(folder)
      expect((await one.s3('DELETE', `/${bucket}/${deleted}`)).status).to.equal(204)
      expect((await one.s3('PUT', `/${bucket}/${overwritten}`, Buffer.from('wrong'))).status).to.equal(200)
      marks.set(folder, at)
    }
  }

  async function expectReverted(one: TestMachine, folder: string): Promise<void> {
    await one.ok(`revert ${bucket}/${folder}/ --at ${marks.get(folder)} --yes`)
    await expectStored(one, bucket, keysIn(folder))
  }

  const released = testServerRelease({
    unpack: release060,
    version: 6,
    async prepare(one) {
      await one.ok(`mb ${bucket}`)
      await putAndLose(one, [...steps, 'upgraded'])
    },
    async expectAlso(one, step) {
      await expectReverted(one, step)
      if (step === 'switched') await putAndLose(one, ['lost-in-this-build'])
      if (step === 'rolled-back') await expectReverted(one, 'lost-in-this-build')
    },
  })

  it('upgrades to the newest version, and still reverts what the release has kept', async () => {
    const server = released()
    await switchTo(server.machine, cliPath)
    await raiseVersion(server.machine)
    await server.expectServing('upgraded', newestVersion)
    await expectReverted(server.machine, 'upgraded')
    await server.machine.ok('fsck --deep')
  })

  it('is then refused by the release, which leaves it intact', async () => {
    const server = released()
    const one = server.machine
    await one.stop()
    one.build = server.release.cli
    expect(await one.start().catch(String)).to.match(/exit code [1-9]/)
    one.build = cliPath
    await one.start()
    await server.expectServing('refused', newestVersion)
  })
})
