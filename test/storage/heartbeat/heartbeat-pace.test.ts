/** An idle storage node sends fewer heartbeats, but never so few that its leader suspects it. */

import { expect } from 'chai'
import { HeartbeatPace } from '../../../src/storage/heartbeat/heartbeat-pace.ts'

const idle = { disks: [{ liveBytes: 10 }], clients: { puts: 0, gets: 0 } }

function paceOf(suspectAfterMs: number, metaSilenceMs = 5000) {
  const pace = new HeartbeatPace(500, metaSilenceMs)
  pace.suspectAfterMs = suspectAfterMs
  return { pace, delays: Array.from({ length: 7 }, () => pace.delayAfter(idle)) }
}

describe('the interval of storage heartbeats', () => {
  it('triples on an idle node, and returns with clients or changed disks', () => {
    expect(paceOf(3000).delays).to.deep.equal([500, 500, 500, 500, 500, 1500, 1500])
    for (const change of [{ clients: { gets: 1 } }, { inflightBytes: 1 }, { disks: [{ liveBytes: 11 }] }]) {
      expect(paceOf(3000).pace.delayAfter({ ...idle, ...change })).to.equal(500)
    }
  })

  it('stays as configured if a timeout is short or unknown', () => {
    for (const { delays } of [paceOf(0), paceOf(2999), paceOf(3000, 2999)]) expect(delays.at(-1)).to.equal(500)
  })
})
