/** A node logs a long period without a leader, because operators check the log first. */

import { expect } from 'chai'
import type { RaftView } from '../../../src/core/raft/raft.ts'
import type { Log } from '../../../src/ports/log.ts'
import { LeaderWatch } from '../../../src/meta/raft/leader-watch.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'

describe('a meta cluster without a leader', () => {
  it('is logged once, after ten seconds', () => {
    const clock = new ManualClock()
    const warnings: string[] = []
    const log: Log = { ...silentLog, warn: (message) => void warnings.push(message) }
    const watch = new LeaderWatch({ clock, log, metrics: silentMetrics }, 'm1', 25, () => undefined)
    const see = (leader: string, seconds: number): void => {
      for (let tick = 0; tick < seconds * 40; tick++) {
        clock.advance(25)
        watch.notice({ role: 'follower', leader, sinceLeader: 0, term: 7 } as RaftView, () => undefined)
      }
    }
    see('m2', 30)
    see('', 9)
    expect(warnings).to.deep.equal([])
    see('', 60)
    expect(warnings).to.deep.equal(['no meta node leads'])
    see('m3', 1)
    see('', 11)
    expect(warnings).to.have.length(2)
  })
})
