/** An idle storage node sends fewer heartbeats, but never so few that its leader suspects it. */

import { expect } from 'chai'
import { calmTimers } from '../../../src/sim/cluster/meta-config.ts'
import { HeartbeatPace } from '../../../src/storage/heartbeat/heartbeat-pace.ts'
import { bucket, onStripes } from '../../support/stripes.ts'

/** The default times, scaled to the simulated nodes' 1.5 s of contact. */
const timers = { ...calmTimers, health: { heartbeatMs: 150, suspectMs: 900, downMs: 3000 } }
const idle = { disks: [{ liveBytes: 10 }], clients: { puts: 0, gets: 0 } }

function paceOf(suspectAfterMs: number, metaSilenceMs = 5000) {
  const pace = new HeartbeatPace(500, metaSilenceMs)
  pace.answered({ suspectAfterMs, meta: ['m1:1'], clusterVersion: 5 })
  return { pace, delays: Array.from({ length: 7 }, () => pace.delayAfter(idle)) }
}

describe('the interval of storage heartbeats', () => {
  it('triples on an idle node, and returns with clients or changed disks', () => {
    expect(paceOf(3000).delays).to.deep.equal([500, 500, 500, 500, 500, 1500, 1500])
    for (const change of [{ clients: { gets: 1 } }, { inflightBytes: 1 }, { disks: [{ liveBytes: 11 }] }]) {
      expect(paceOf(3000).pace.delayAfter({ ...idle, ...change })).to.equal(500)
    }
  })

  it('allows keepalives only after a long rest, with one current meta node, and within the time of contact', () => {
    const allows = (beats: number, answer = {}, metaSilenceMs = 5000): boolean => {
      const pace = new HeartbeatPace(500, metaSilenceMs)
      pace.answered({ suspectAfterMs: 3000, meta: ['m1:1'], clusterVersion: 5, ...answer })
      for (let beat = 0; beat < beats; beat++) pace.delayAfter(idle)
      return pace.mayKeepAlive(pace.delayAfter(idle))
    }
    expect([allows(30), allows(10), allows(30, {}, 4499)]).to.eql([true, false, false])
    for (const answer of [{ meta: ['m1:1', 'm2:1'] }, { clusterVersion: 4 }, { suspectAfterMs: 2999 }])
      expect(allows(30, answer)).to.equal(false)
  })

  it('sends no keepalive that would delay a revocation by more than 3 s', () => {
    const pace = new HeartbeatPace(1000, 60_000)
    pace.answered({ suspectAfterMs: 30_000, meta: ['m1:1'], clusterVersion: 5 })
    for (let beat = 0; beat < 30; beat++) pace.delayAfter(idle)
    expect(pace.mayKeepAlive(pace.delayAfter(idle))).to.equal(false)
  })

  it(
    'keeps a resting node heard and writable',
    onStripes({ metas: 1, nodes: 3, timers }, async (c) => {
      await c.sleep(15_000)
      for (let sample = 0; sample < 10; sample++) {
        await c.sleep(170)
        const { verdict, nodes } = await c.store.admin.status()
        expect(verdict).to.equal('healthy')
        for (const { silentMs } of nodes) expect(silentMs).to.be.below(500)
      }
      await c.store.put(bucket, 'key', new Uint8Array(100_000))
    }),
  )

  it('stays as configured if a timeout is short or unknown', () => {
    for (const { delays } of [paceOf(0), paceOf(2999), paceOf(3000, 2999)]) expect(delays.at(-1)).to.equal(500)
  })
})
