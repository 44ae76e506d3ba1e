/** When the leader waits for long work instead of scanning or giving up (scale rule 10). */

import { expect } from 'chai'
import type { PeerStatus } from '../../../../src/meta/common/types.ts'
import { MemberWatch } from '../../../../src/meta/control/members/member-watch.ts'
import type { Topology } from '../../../../src/meta/control/nodes/topology.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { LongWork } from '../../../../src/meta/control/work/long-work.ts'

describe('a drain', () => {
  it('is scanned only when it is small, stalled or its disk is away', () => {
    let nowMs = 0
    const disk = { number: 1, heard: true, chunks: 1e7, liveBytes: 1e12, record: { node: 's1', live: true } }
    const topology = { disks: new Map([[1, disk]]), nodeOf: () => ({ record: { mode: 'draining' } }) }
    const context = {
      nowMs: () => nowMs,
      scans: {},
      points: { records: new Map(), summaries: () => ({ phase: 'ready' }) },
    }
    const work = new LongWork(context as unknown as LeaderContext, topology as unknown as Topology)
    const later = (change: Partial<typeof disk>): boolean => {
      nowMs += 40_000
      Object.assign(disk, change)
      return work.isMoving([1])
    }
    expect([later({}), later({}), later({}), later({ liveBytes: 1e11 })]).to.eql([true, true, false, true])
    expect(work.isMoving([2])).to.equal(false)
    expect(later({ liveBytes: 1e10, chunks: 1000 })).to.equal(false)
    expect(later({ liveBytes: 1e9, chunks: 1e7, heard: false })).to.equal(false)
  })
})

describe('a new meta member', () => {
  it('may receive a snapshot for hours, unless that keeps starting again', () => {
    const watch = new MemberWatch()
    const stalls = [1, 2, 3, 4, 1, 2].map((snapshotBytes, at) => {
      watch.observe([{ id: 'm2', reachable: true, match: 0, snapshotBytes } as PeerStatus], ['m2'], at * 2_400_000)
      return watch.isStalled('m2', at * 2_400_000)
    })
    expect(stalls).to.eql([false, false, false, false, false, true])
  })
})
