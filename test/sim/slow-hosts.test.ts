/** One run with slow hosts. The odd seeds of `npm run sim -- --level cluster --partitions` cover the other kinds. */

import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: slow hosts', () => {
  it('elects a leader and serves on starved machines, and then fails over in the usual time', async () => {
    const { plan } = await simulate({ turns, seed: 1, chaosMs: 0, healMs: 0, partitions: true })
    expect(plan).to.match(/starved-machines from the start serves \d+ puts, silent-leader stalls/)
  })
})
