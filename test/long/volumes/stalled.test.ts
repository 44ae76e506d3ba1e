/** A stalled volume on a default `holdfast server`, with a real gateway. */

import { hostname } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { NbdClient } from '../../../src/drills/clients/nbd-client.ts'
import { spawnCli, until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { testMachines } from '../../support/server/machines.ts'

describe('long: a stalled volume', () => {
  const machine = testMachines()

  it('is reported after a kill of its gateway, and ends by the printed command', async () => {
    const a = machine('a')
    await a.start(['--init', '--single'])
    await a.ok('volume create vm1 --size 1MiB')
    const socket = join(a.dir, 'nbd.sock')
    const gateway = spawnCli(['nbd', '--socket', socket, '--dir', a.dir])
    try {
      const { signal } = new AbortController()
      const client = await until('the gateway serves', () => NbdClient.connect(socket, 'vm1', signal))
      await client.write(0, new Uint8Array(4096).fill(7))
    } finally {
      gateway.child.kill('SIGKILL')
      await gateway.ended
    }
    await a.withStore(async ({ admin }) => {
      const findingOf = async (): Promise<string | undefined> =>
        (await admin.status()).codes.find(({ code }) => code === 'VOLUME_STALLED')?.summary
      const summary = await until('the volume is stalled', findingOf, 120_000)
      expect((await a.cli('status')).stdout).to.match(/^degraded: volume vm1/)
      expect(summary).to.include(`restart holdfast-nbd" on machine ${hostname()}, or start`)
      expect(await followAdvice(a, summary, { only: 'release' })).to.include('released volume vm1')
      await until('the finding ends', async () => (await findingOf()) === undefined)
    })
  })
})
