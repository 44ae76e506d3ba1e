/** Disks hang under load, one at a time. The run's own checks cover the data (docs/design/disk.md, "Hung disks"). */

import { expect } from 'chai'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: a hung disk', () => {
  it('fails within 30 s, and no other disk does', async () => {
    const hangsMs: number[] = []
    const failuresMs: number[] = []
    const trace = (timeMs: number, host: string, text: string): void => {
      if (host === 'nemesis' && text === 'hang-disk') hangsMs.push(timeMs)
      if (text.startsWith('error disk failed')) failuresMs.push(timeMs)
    }
    const load = { storage: 'real', clients: 1, faults: ['hang-disk'] } as const
    await simulate({ ...load, seed: 1, turns, trace, chaosMs: 34_000, healMs: 120_000 })
    expect(failuresMs).to.have.length(1)
    expect(failuresMs[0]! - hangsMs[0]!).to.be.within(22_000, 30_000)
  })
})
