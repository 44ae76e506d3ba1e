/** `holdfast export` reads the disks that earlier releases have written. */

import { ReleasedServer } from '../../compatibility/released-server.ts'
import { bucket } from '../../compatibility/servers.ts'
import { expectFiles, exported, filesOf } from '../../support/export.ts'
import { release040, release050, release060 } from '../../support/released.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { contentOf, testMachines } from '../../support/server/machines.ts'

describe('export: disks of earlier releases', () => {
  const machine = testMachines()

  async function expectExported({ machine: { name, disk }, keys }: ReleasedServer): Promise<void> {
    const out = machine.path(`${name}-out`)
    await exported(['--disk', disk, '--into', out])
    expectFiles(filesOf(out), new Map(keys.map((key) => [`${bucket}/${key}`, contentOf(key)])))
  }

  it('returns what the last backup of 0.4.0 names', async () => {
    const server = await ReleasedServer.create(await release040(), machine('four'))
    await server.machine.kill()
    await expectExported(server)
  })

  for (const [name, unpack] of [
    ['0.5.0', release050],
    ['0.6.0', release060],
  ] as const) {
    it(`returns what only the journal of ${name} names`, async () => {
      const server = await ReleasedServer.create(await unpack(), machine(`release-${name[2]}`))
      await server.machine.stop()
      await server.machine.start(['--backup-interval', '1h'])
      await server.put('journaled')
      await untilJournaled(server.machine)
      await server.machine.kill()
      await expectExported(server)
    })
  }
})
