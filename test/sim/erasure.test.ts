/** Whole-cluster simulations with erasure coding. */

import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { addErasureCounts, noErasureCounts } from '../../src/sim/erasure/counts.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: erasure coding', () => {
  const options = { turns, chaosMs: 4000, healMs: 120_000, erasure: true }

  it('converts, loses, rebuilds and unseals stripes under faults, and keeps every object', async () => {
    const total = noErasureCounts()
    for (const seed of [3, 8]) {
      addErasureCounts(total, (await simulate({ ...options, seed })).erasure ?? noErasureCounts())
    }
    for (const [name, count] of Object.entries(total)) expect(count, name).to.be.at.least(1)
  })

  it('is deterministic for a seed', async () => {
    const short = { ...options, seed: 12, chaosMs: 1000 }
    expect((await simulate(short)).hash).to.equal((await simulate(short)).hash)
  })
})
