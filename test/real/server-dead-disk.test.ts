/** The filesystem of an idle disk is shut down under `holdfast server`. */

import { expect } from 'chai'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../support/disk/loop-filesystem.ts'
import { requires } from '../support/requires.ts'
import { detectionTimesMs, untilNamed } from '../support/server/failing-disks.ts'
import { contentOf, expectStored, testMachines } from '../support/server/machines.ts'

requires(...loopFilesystems).describe('real processes: an idle server whose disk dies', () => {
  let filesystem: LoopFilesystem
  after(() => filesystem.remove())
  const machineOf = testMachines()

  it('fails the disk within 30 s, counts from its last success, and uses it again after a restart', async () => {
    const machine = machineOf('a')
    filesystem = mountLoopFilesystem(machineOf.path('dying'))
    await machine.start(['--init', '--single', '--disk', machine.disk, filesystem.path], { HOLDFAST_BUCKETS: 'photos' })
    await machine.untilHealthy(1)
    filesystem.shutDown()
    await untilNamed(machine, 'DISK_FAILED', filesystem.path)
    expect((await detectionTimesMs(machine, 1))[0]).to.be.within(100, 30_000)

    expect(await machine.stop()).to.include({ code: 0 })
    filesystem.unmount()
    filesystem.mount()
    await machine.start()
    await machine.untilHealthy(1)
    expect(await machine.s3('PUT', '/photos/key-0', contentOf('key-0'))).to.include({ status: 200 })
    await expectStored(machine, 'photos', ['key-0'])
  })
})
