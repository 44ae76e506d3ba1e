/**
 * A storage node whose disk hangs while it is opened. The hang comes from a FIFO without a writer in place of a file.
 */

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { clusterId, World } from '../../storage/kit.ts'
import { freePort, runCommand, spawnCli, until } from '../../support/processes.ts'

describe('real process: a storage node with a disk that hangs while it is opened', () => {
  let world: World
  let hanging: string

  before(async () => {
    world = await World.start()
    const disk = await world.disk()
    await disk.close()
    hanging = join(disk.path, 'hanging')
    await mkdir(hanging)
    expect(await runCommand('mkfifo', [join(hanging, 'identity')])).include({ code: 0 })
  })
  after(() => world.stop())

  async function start(disks: readonly string[], ...further: readonly string[]) {
    const listen = `127.0.0.1:${await freePort()}`
    const place = ['--id', 's1', '--listen', listen, '--disk', disks.join(), '--meta', world.meta.address]
    return spawnCli(['storage', ...place, ...further])
  }

  it('exits if that is its only disk', async () => {
    const { ended } = await start([hanging], '--disk-suspect-after', '500ms', '--disk-fail-after', '1s')
    const { signal, stdout, stderr } = await ended
    expect(signal).equal('SIGKILL')
    expect(stdout + stderr).match(/a hung I\/O ends the process.*no answer within/)
  })

  it('exits on SIGTERM, with and without another working disk', async () => {
    const disk = await world.disk()
    await disk.adopt(clusterId, 's1')
    await disk.close()
    const alone = await start([hanging], '--disk-suspect-after', '500ms')
    const both = await start([disk.path, hanging])
    await until('it waits for its disk', () => alone.output().includes('disk state changed'))
    await until('the other disk is served', () => both.output().includes('attached to meta leader'))
    for (const { child } of [alone, both]) child.kill('SIGTERM')
    for (const { ended } of [alone, both]) {
      const { signal, stdout, stderr } = await ended
      expect(signal, stdout + stderr).equal('SIGKILL')
    }
  })
})
