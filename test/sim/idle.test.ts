/** An idle cluster does little more than its heartbeats. A new polling loop in a meta node fails this test. */

import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: idle cluster', () => {
  it('stays within its budget of timers and messages after a load', async () => {
    const options = { seed: 1, turns, chaosMs: 500, healMs: 120_000, faults: ['reset'], storage: 'model' } as const
    const { idleEventsPerSecond, plan } = await simulate({ ...options, idleMs: 120_000 })
    // Raft needs about 28 timers and messages a second, and the five model storage nodes need 75.
    expect(idleEventsPerSecond, plan).to.be.within(95, 105)
  })
})
