/** Scheduled snapshots, rollback and the undo of `volume rm` on a default server. */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'

describe('long: snapshots that expire on a default server', function (this: Mocha.Suite) {
  this.timeout(240_000)
  const machine = testMachines()

  it('takes one by the schedule while the volume is attached, and returns to it after a removal', async () => {
    const one = machine('one')
    const [image, copy, bytes] = [machine.path('image'), machine.path('copy'), content(1, 2 ** 20)]
    const exported = async (): Promise<Buffer> => {
      await one.ok(`volume export vm1 ${copy}`)
      return readFileSync(copy)
    }
    await one.start(['--init'])
    writeFileSync(image, bytes)
    await one.ok(`volume import ${image} vm1`)
    const scheduled = await one.withStore(async ({ volumes }) => {
      const volume = await volumes.open('vm1')
      await one.ok('volume schedule vm1 --every 1d --keep 7d')
      const isReady = ({ state }: { readonly state: string }): boolean => state === 'ready'
      const { name } = await until('a snapshot is taken', async () => (await volumes.expiring()).find(isReady), 90_000)
      await volume.write(0, new Uint8Array(bytes.length).fill(9))
      await volume.close()
      return name
    })
    await one.ok(/holdfast (volume rollback \S+)/.exec(await one.ok('volume rm vm1'))?.[1] ?? '')
    expect(new Set(await exported())).to.deep.equal(new Set([9]))
    await one.ok(`volume rollback ${scheduled}`)
    expect((await exported()).equals(bytes)).to.equal(true)
    await one.untilHealthy(1)
  })
})
