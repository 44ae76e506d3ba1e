/**
 * The directories of `holdfast server` 0.4.0 (commit 8cb90264) work with this build. The tests are the steps of one
 * upgrade of one machine, in order. test/long/upgrades/servers-0-4.test.ts upgrades three.
 */

import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { bucket, putObjects, raiseVersion, switchTo, untilBackedUp, versionOn } from '../compatibility/servers.ts'
import { withStore } from '../compatibility/upgrade.ts'
import { cliPath } from '../support/processes.ts'
import { type Release, release040 } from '../support/released.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../support/server/machines.ts'

describe('real processes: compatibility with holdfast server 0.4.0', () => {
  const machine = testMachines()
  const flags = ['--init', '--single', '--backup-interval', '1s']
  let release: Release
  let one: TestMachine
  let keys: string[]
  let releasedKeys: string[]

  const copy = (from: string, to: string): void => void execFileSync('cp', ['-a', '--sparse=always', from, to])

  async function expectServing(step: string, version: number): Promise<void> {
    keys.push(...(await putObjects(one, step)))
    await expectStored(one, bucket, keys)
    await withStore(release.connect({ dir: one.dir }), async (store) => {
      for (const key of keys) expect(contentOf(key).equals(await (await store.get(bucket, key)).bytes())).to.equal(true)
    })
    expect(await versionOn(one)).to.equal(version)
  }

  async function restore(): Promise<void> {
    rmSync(join(one.dir, 'meta'), { recursive: true })
    const { code, stderr } = await one.spawn(['--restore']).ended
    expect(code, stderr).to.equal(0)
    await one.start()
  }

  before(async () => {
    release = await release040()
    one = machine('one')
    one.build = release.cli
    await one.start(flags, { HOLDFAST_BUCKETS: bucket })
    releasedKeys = await putObjects(one, 'released')
    keys = [...releasedKeys]
    await untilBackedUp(one)
    await one.kill()
    copy(dirname(one.dir), machine.path('released'))
  })

  it('opens its directories, and stays at version 4', async () => {
    one.build = cliPath
    await one.start()
    await expectServing('switched', 4)
  })

  it('rolls back to the release before the upgrade', async () => {
    await switchTo(one, release.cli)
    await expectServing('rolled-back', 4)
  })

  it("serves the data and the release's clients after holdfast upgrade", async () => {
    await switchTo(one, cliPath)
    await raiseVersion(one)
    await expectServing('upgraded', 5)
    await one.ok('fsck --deep')
  })

  it('is refused by the release after the upgrade, and loses nothing by that', async () => {
    await one.stop()
    one.build = release.cli
    expect(await one.start().catch(String)).to.match(/exit code [1-9]/)
    one.build = cliPath
    await one.start()
    await expectServing('refused', 5)
  })

  it('restores a backup that the release wrote', async () => {
    await one.stop()
    one.erase()
    copy(machine.path('released'), dirname(one.dir))
    keys = [...releasedKeys]
    await restore()
    await expectServing('restored', 4)
  })
})
