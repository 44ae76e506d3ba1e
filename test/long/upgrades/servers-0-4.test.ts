/** Three machines of `holdfast server` 0.4.0 move to this build one at a time. The tests run in order. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { commands040, jsonFields } from '../../compatibility/json-fields.ts'
import { bucket, putObjects, raiseVersion, switchTo, untilBackedUp, versionOn } from '../../compatibility/servers.ts'
import { withStore } from '../../compatibility/upgrade.ts'
import { cliPath, spawnCli, until } from '../../support/processes.ts'
import { type Release, release040 } from '../../support/released.ts'
import { contentOf, expectStored, testMachines } from '../../support/server/machines.ts'

describe('an upgrade of three servers from 0.4.0', () => {
  const machine = testMachines()
  const names = ['a', 'b', 'c']
  const keys: string[] = []
  let release: Release

  async function expectServing(step: string): Promise<void> {
    for (const name of names) keys.push(...(await putObjects(machine(name), `${step}-${name}`)))
    for (const name of names) await expectStored(machine(name), bucket, keys)
    for (const sdk of [connect, release.connect]) {
      await withStore(sdk({ dir: machine('a').dir }), async (store) => {
        const key = `${step}-a-0`
        expect(contentOf(key).equals(await (await store.get(bucket, key)).bytes())).to.equal(true)
        expect((await store.admin.status()).codes.map(({ code }) => code)).to.not.include('DELETES_HELD')
      })
    }
  }

  before(async () => {
    release = await release040()
    for (const name of names) {
      machine(name).build = release.cli
      await machine(name).start(name === 'a' ? ['--init'] : machine('a').joinFlags())
    }
    await machine('a').untilHealthy(3)
    await machine('a').ok(`mb ${bucket}`)
    await expectServing('released')
  })

  it('serves while machines of both builds run, under a leader of either', async () => {
    await switchTo(machine('a'), cliPath)
    for (const leader of ['b', 'a']) {
      const { meta } = await machine('a').untilHealthy(3)
      if (meta.find(({ role }) => role === 'leader')?.id !== leader) await machine('a').ok(`meta transfer ${leader}`)
      await expectServing(`under-${leader}`)
    }
  })

  it('rolls a machine back after all have run this build', async () => {
    for (const name of ['b', 'c']) await switchTo(machine(name), cliPath)
    await expectServing('switched')
    expect(await versionOn(machine('a'))).to.equal(4)
    await switchTo(machine('a'), release.cli)
    await machine('a').untilHealthy(3)
    await expectServing('rolled-back')
  })

  it('serves after holdfast upgrade', async () => {
    await switchTo(machine('a'), cliPath)
    await raiseVersion(machine('a'))
    await expectServing('upgraded')
    await machine('a').untilHealthy(3)
    await machine('a').ok('fsck --deep')
  })

  it("prints every --json field of the release's commands for servers", async () => {
    const fieldsOf = (cli: string): Promise<Set<string>> => {
      const run = async (args: readonly string[]): Promise<string> => {
        const { code, stdout, stderr } = await spawnCli([...args, '--dir', machine('a').dir], { cli }).ended
        expect(code, stderr).to.equal(0)
        return stdout
      }
      return jsonFields(run, commands040, machine.path('fields'))
    }
    // Some fields appear only for a moment, such as those of a warning.
    await until('no field is missing', async () => {
      const [before, now] = [await fieldsOf(release.cli), await fieldsOf(cliPath)]
      expect(before.size).to.be.at.least(100)
      return expect([...before].filter((field) => !now.has(field))).to.deep.equal([])
    })
  })
})

describe('a backup that this build writes at cluster version 4', () => {
  const machine = testMachines()

  it('is restored by the release 0.4.0', async () => {
    const [one, release] = [machine('one'), await release040()]
    one.build = release.cli
    await one.start(['--init', '--single', '--backup-interval', '1s'], { HOLDFAST_BUCKETS: bucket })
    await switchTo(one, cliPath)
    const keys = await putObjects(one, 'switched')
    await untilBackedUp(one)
    await one.kill()
    rmSync(join(one.dir, 'meta'), { recursive: true })
    one.build = release.cli
    const { code, stderr } = await one.spawn(['--restore']).ended
    expect(code, stderr).to.equal(0)
    await one.start()
    await expectStored(one, bucket, keys)
  })
})
