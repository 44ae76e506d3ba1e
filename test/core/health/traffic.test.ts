/** Current client traffic: summed over nodes, independent of heartbeat timing, and expired when reports stop. */

import { expect } from 'chai'
import { type TrafficSample, TrafficMeter } from '../../../src/core/health/traffic.ts'

const nothing = { calls: 0, bytes: 0, waitMs: 0 }

function sample(more: Partial<TrafficSample>): TrafficSample {
  return { puts: nothing, gets: nothing, failures: 0, cpuMs: 0, elapsedMs: 0, ...more }
}

describe('health: client traffic', () => {
  it('sums the reports of nodes over the last whole seconds', () => {
    const meter = new TrafficMeter()
    for (let nowMs = 100_000; nowMs < 105_000; nowMs += 500) {
      const puts = { calls: 10, bytes: 1000, waitMs: 20 }
      meter.add(sample({ puts, cpuMs: 100, elapsedMs: 500 }), nowMs)
      meter.add(sample({ gets: { calls: 5, bytes: 50, waitMs: 50 }, cpuMs: 300, elapsedMs: 500 }), nowMs + 7)
    }
    // The current second is not counted yet.
    meter.add(sample({ failures: 1000 }), 105_001)
    expect(meter.rates(105_900)).to.deep.equal({
      windowMs: 5000,
      puts: { perSecond: 20, bytesPerSecond: 2000, meanWaitMs: 2 },
      gets: { perSecond: 10, bytesPerSecond: 100, meanWaitMs: 10 },
      errorRate: 0,
      cpu: 0.4,
    })
    expect(meter.rates(106_000).errorRate).to.be.closeTo(1000 / 1120, 1e-9)
  })

  it('expires old traffic, also after a long silence', () => {
    const meter = new TrafficMeter()
    meter.add(sample({ puts: { calls: 10, bytes: 1000, waitMs: 20 } }), 1000)
    expect(meter.rates(6_999).puts.perSecond).to.equal(2)
    expect(meter.rates(7_000).puts).to.deep.equal({ perSecond: 0, bytesPerSecond: 0, meanWaitMs: 0 })
    expect(meter.rates(1_000_000).puts.perSecond).to.equal(0)
  })
})
