/** Cluster time after a leader whose clock was ahead. */

import { expect } from 'chai'
import { clusterClock } from '../../../src/meta/common/cluster-clock.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('cluster time', () => {
  it('follows the wall clock, or advances slowly from a future committed time until the wall clock catches up', () => {
    const clock = new ManualClock()
    const startMs = clock.wallMs()
    let committedMs = 0
    const cluster = clusterClock(clock, { wallMs: () => clock.wallMs(), committedMs: () => committedMs })
    const sinceStart = (byMs: number): number => {
      clock.advance(byMs)
      return cluster.wallMs() - startMs
    }
    expect(sinceStart(0)).to.equal(0)
    committedMs = startMs + 1000
    expect(sinceStart(0)).to.equal(1000)
    expect(sinceStart(200)).to.equal(1100)
    // Timestamps from this clock are themselves committed.
    committedMs = startMs + 1100
    expect(sinceStart(200)).to.equal(1200)
    expect(sinceStart(1600)).to.equal(2000)
    expect(sinceStart(1)).to.equal(2001)
    clock.wallOffsetMs = -500
    expect(sinceStart(0)).to.equal(2000)
  })
})
