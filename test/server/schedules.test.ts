/** What the schedules of volumes cost a server. */

import { expect } from 'chai'
import { engineOf } from '../../src/sdk/volumes/volumes.ts'
import { followSchedules } from '../../src/server/volumes/schedules.ts'
import { simulate } from '../sdk/volumes/rig.ts'

describe('a pass over the schedules', () => {
  it('reads records only on the leader, and none of a named snapshot', () =>
    simulate(async (rig) => {
      const { volumes, port } = rig.client()
      await volumes.create('v', { size: 1 })
      await volumes.snapshot('v', 'monday')
      const read: string[] = []
      port.delayMs = (request, key) => (request === 'record' && read.push(key), 0)
      let leads = false
      const stop = new AbortController()
      const following = followSchedules(engineOf(volumes), { volumes, isLeader: async () => leads }, stop.signal)
      await rig.sleep(30_000)
      expect(read).to.deep.equal([])
      leads = true
      await rig.sleep(20_000)
      expect(read).to.have.members(['v/fence', 'v/head'])
      stop.abort()
      await following
    }))
})
