/** The incident of a failed disk begins at the disk's last success. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

describe('controllers: the incident of a failed disk', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  for (const by of ['heartbeat', 'registration']) {
    it(`counts from the last success if a ${by} reports the failure`, async () => {
      world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
      await world.advance(30_000)
      if (by === 'registration') world.node(1).kill()
      Object.assign(world.node(1), { state: 'failed', sinceSuccessMs: 15_000 })
      if (by === 'registration') world.node(1).restart()
      const ofDisk = async () =>
        (await world.machine.queries.incidentsFrom(0, 100)).find(({ record }) => record.kind === 'disk')?.record
      await world.until('recorded', async () => (await ofDisk()) !== undefined)
      const { lastGoodMs, detectedMs } = (await ofDisk())!
      expect(detectedMs - lastGoodMs).to.be.within(15_000, 15_500)
    })
  }
})
