/** Which losses the drill lose-everything accepts. */

import { expect } from 'chai'
import { judge, type Observations } from '../../../src/drills/archive/judge.ts'
import type { Write } from '../../../src/drills/site/write-load.ts'

const writes = (['A', 'A', 'A', 'B'] as const).map(
  (site, at): Write => ({
    site,
    key: `k${at}`,
    versionId: 'v',
    kind: 'put',
    seed: 0,
    bytes: 1,
    startedMs: 10 * at,
    acknowledgedMs: 10 * at + 5,
  }),
)

function without(absent: number[], more: Partial<Observations> = {}): ReturnType<typeof judge> {
  return judge({
    writes,
    archived: 1,
    killedMs: 28,
    reading: { absent: absent.map((at) => writes[at]!), damaged: [] },
    ...more,
  })
}

describe('drills: the verdict of lose-everything', () => {
  it('lists the writes after the point, and passes', () => {
    expect(without([1, 2])).to.deep.nested.include({ failures: [], 'totalLoss.lostMs': 13, 'verified.objects': 2 })
  })

  it('fails for an archived write, a gap, a write after the restore, other bytes, and an early end', () => {
    for (const absent of [[0, 1, 2], [1], [3]]) expect(without(absent).verified.lost).to.have.length(1)
    for (const more of [
      { isVolumeIntact: false },
      { reading: { absent: [], damaged: [writes[2]!] } },
      { stopped: 'x' },
    ])
      expect(without([], more).failures).to.have.length(1)
  })
})
