/** Clean restarts of `holdfast server` machines report no loss and copy nothing (docs/RULES.md, rule 29). */

import { expect } from 'chai'
import { loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines, untilReady } from '../../support/server/machines.ts'
import { expectCleanRestart, fill } from '../../support/server/restarts.ts'

describe('holdfast server: restarts', () => {
  const machine = testMachines()

  it('restarts three machines together, and then one of them', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    await a.start(['--init'])
    for (const one of [b, c]) await one.start(a.joinFlags())
    await a.untilHealthy(3)
    await fill(a, 8000)
    for (const restarted of [[a, b, c], [b]]) {
      await expectCleanRestart(a, async () => {
        await Promise.all(restarted.map((one) => one.stop()))
        await Promise.all(restarted.map((one) => one.start()))
        await a.untilHealthy(3)
      })
    }
    await Promise.all([a, b, c].map((one) => one.stop()))
  })

  describe('with a disk that is slow to open', () => {
    requires(...loopFilesystems)

    it('shows its chunks as being checked', async () => {
      const one = machine('one')
      const disk = mountLoopFilesystem(one.disk)
      try {
        await one.start(['--init'])
        await fill(one, 100)
        await expectCleanRestart(one, async () => {
          await one.stop()
          disk.freeze()
          const running = one.launch()
          await until(
            'the disk is awaited',
            async () => {
              const { stdout, stderr } = await one.cli('status')
              expect(stdout, stderr)
                .to.match(/CHUNKS_CHECKING: .* to open disks/)
                .and.include('100 being checked, 0 under-replicated')
              return true
            },
            40_000,
          )
          disk.thaw()
          await untilReady(running)
          await one.untilHealthy(1)
        })
      } finally {
        disk.thaw()
        await one.stop()
        await disk.remove()
      }
    })
  })
})
