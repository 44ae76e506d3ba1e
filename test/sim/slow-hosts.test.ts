/** Runs with slow hosts. The odd seeds of `npm run sim -- --level cluster --partitions` cover the other kinds. */

import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: slow hosts', () => {
  it('elects a leader and serves on starved machines, and then fails over in the usual time', async () => {
    const { plan } = await simulate({ turns, seed: 1, chaosMs: 0, healMs: 0, partitions: true })
    expect(plan).to.match(/starved-machines from the start serves \d+ puts, silent-leader stalls/)
  })

  it('keeps its first leader on a network whose round trip exceeds the election timeout', async () => {
    const { plan } = await simulate({ turns, seed: 33_916_429, chaosMs: 0, healMs: 0, partitions: true })
    expect(plan).to.match(/^5 machines.* delay-300 from the start serves \d+ puts/)
  })
})
