/** The extents of a disk from 0.4.0 are renamed by `holdfast upgrade`. The tests run in order. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { bucket, putObjects, raiseVersion, switchTo } from '../../compatibility/servers.ts'
import { filesOf } from '../../support/disk/file-damage.ts'
import { cliPath, spawnCli, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { expectStored, s3Load, testMachines } from '../../support/server/machines.ts'

describe('the extents of a disk from 0.4.0', () => {
  const machine = testMachines()
  const keys: string[] = []
  const extents = (): string[] => filesOf(machine('one').disk).filter((file) => file.startsWith('extent-'))
  const endings = (): string => [...new Set(extents().map((name) => name.slice(-3)))].join()

  it('keep their names at version 4, where the release still opens them', async () => {
    const [one, { cli }] = [machine('one'), await release040()]
    one.build = cli
    await one.start(['--init', '--single'], { HOLDFAST_BUCKETS: bucket })
    for (const build of [cliPath, cli, cliPath]) {
      keys.push(...(await putObjects(one, `step-${keys.length}`)))
      await switchTo(one, build)
      await expectStored(one, bucket, keys)
      expect(endings()).to.equal('log')
    }
  })

  it('are written back if a log cleaner removes them while they are open', async () => {
    const one = machine('one')
    for (const file of filesOf(one.disk)) if (file.endsWith('.log')) rmSync(join(one.disk, file))
    await until('a restart is advised', async () => /written\s+back/.test((await one.cli('status')).stdout), 60_000)
    await switchTo(one, cliPath)
    await expectStored(one, bucket, keys)
    await one.untilHealthy(1)
  })

  it('are renamed under load by the upgrade', async () => {
    const one = machine('one')
    const load = s3Load(one, bucket)
    await raiseVersion(one)
    await until('all are renamed', () => endings() === 'dat')
    keys.push(...(await load.stop()))
    await expectStored(one, bucket, keys)
  })

  it('are then refused by the release, with or without the identity file', async () => {
    const [one, { cli }] = [machine('one'), await release040()]
    await one.stop()
    rmSync(join(one.disk, 'security-required'), { force: true })
    const places = ['--listen', `${one.host}:${one.port + 10}`, '--meta', `${one.host}:${one.port}`]
    for (const refusal of ['has format 2', 'has no identity file']) {
      const before = filesOf(one.disk)
      const { stderr } = await spawnCli(['storage', '--id', 'one', '--disk', one.disk, ...places], { cli }).ended
      expect(stderr).to.include(refusal)
      expect(filesOf(one.disk)).to.eql(before)
      rmSync(join(one.disk, 'identity'), { force: true })
    }
    await one.start()
    await expectStored(one, bucket, keys)
  })
})
