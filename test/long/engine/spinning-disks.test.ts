/** Health, scrub and repair with the default settings, on modelled spinning disks of 16 TB in virtual time. */

import { expect } from 'chai'
import { measureLoad } from '../../../bench/spindle/engine.ts'
import { measureRepair } from '../../../bench/spindle/repair.ts'
import { floorMs } from '../../../src/core/health/slow.ts'

describe('a spinning disk', () => {
  it('is not flagged when it is saturated beside idle SSDs', async () => {
    const { readP90Ms, isFlagged } = await measureLoad(16)
    expect(readP90Ms).to.be.above(floorMs)
    expect(isFlagged).to.equal(false)
  })

  it('is flagged when it is five times slower', async () => {
    expect((await measureLoad(16, 5)).isFlagged).to.equal(true)
  })

  it('is scrubbed within its period while a client reads without pause', async () => {
    const { scrubDaysFor16TB, periodDays } = await measureLoad(1)
    expect(scrubDaysFor16TB).to.be.below(periodDays)
  })

  for (const scheme of ['replicas', '4+2'] as const) {
    it(`is repaired within two days as the only target, with ${scheme} and active clients`, async () => {
      const [run] = await measureRepair({ scheme, objectBytes: 16 << 20, diskBytes: 256 << 20 }, ['steady'])
      expect(run?.hoursFor16TB).to.be.below(48)
      expect(run).to.deep.include({ clientFailures: 0, warnings: [] })
    })
  }
})
