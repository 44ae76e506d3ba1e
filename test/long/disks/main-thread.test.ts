/** No main thread touches a data disk (docs/design/disk.md, "Hung disks"). With `--single`, one thread runs every role. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { installedCommand, spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { childrenOf, contentOf, expectStored, testMachines, untilReady } from '../../support/server/machines.ts'

requires('strace').describe('the main thread of a server', () => {
  const machineOf = testMachines()

  it('makes no system call on a data disk, in its first run or after a restart', async () => {
    const machine = machineOf('a')
    const trace = machineOf.path('trace')
    // Without -f, only the main thread is traced. -y shows the path of each descriptor, and -s 0 hides all data.
    const strace = ['-y', '-s', '0', '-e', 'trace=%file,%desc', '-o', trace, process.execPath, installedCommand]
    const place = ['--data', machine.dir, '--disk', machine.disk, '--listen', machine.host, '--port', `${machine.port}`]
    const keys = Array.from({ length: 11 }, (_, i) => `key-${i}`)
    for (const flags of [['--init', '--single'], []]) {
      const running = spawnProgram('strace', [...strace, 'server', ...place, ...flags], {
        env: { HOLDFAST_BUCKETS: 'photos' },
      })
      try {
        await untilReady(running)
        for (const key of keys) await machine.s3('PUT', `/photos/${key}`, contentOf(key))
        await expectStored(machine, 'photos', [...keys, ...keys, ...keys])
        await machine.untilHealthy(1)
      } finally {
        for (const pid of childrenOf(running.pid)) process.kill(pid, 'SIGTERM')
        await running.ended
      }
      const calls = readFileSync(trace, 'utf8').split('\n')
      expect(calls.filter((call) => call.includes(machine.dir))).not.to.eql([])
      expect(calls.filter((call) => call.includes(machine.disk))).to.eql([])
    }
  })
})
