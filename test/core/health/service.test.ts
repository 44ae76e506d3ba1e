/** Client service level per second, and how it is judged after a failure. */

import { expect } from 'chai'
import { compareService, lastSlowMs, serviceLevel, tolerancesDefault } from '../../../src/core/health/service.ts'
import { TrafficMeter, type TrafficSample } from '../../../src/core/health/traffic.ts'

function sample(calls: number, waitMs: number, more: Partial<TrafficSample> = {}): TrafficSample {
  const gets = { calls: 0, bytes: 0, waitMs: 0 }
  const puts = { calls, bytes: 0, waitMs: calls * waitMs }
  return { puts, gets, failures: 0, cpuMs: 100, elapsedMs: 1000, ...more }
}

describe('service level', () => {
  it('is the mean of all nodes over whole seconds, and nothing when no client called', () => {
    const meter = new TrafficMeter()
    meter.add(sample(30, 10), 1000)
    meter.add(sample(10, 30, { cpuMs: 300, failures: 10 }), 1900)
    meter.add(sample(40, 15), 2500)
    expect(serviceLevel(meter, 1000, 3000)).to.deep.equal({
      rate: 40_000,
      waitUs: 15_000,
      failures: Math.round(1e7 / 90),
      cpu: Math.round((500 / 3000) * 1e6),
    })
    expect(serviceLevel(meter, 3000, 9000)).to.equal(undefined)
  })

  it('drops seconds older than its ring and never mixes them with new ones', () => {
    const meter = new TrafficMeter()
    meter.add(sample(10, 1000), 5000)
    meter.add(sample(10, 10), 5000 + 600_000)
    expect(serviceLevel(meter, 0, 10_000)).to.equal(undefined)
    expect(serviceLevel(meter, 0, 700_000)?.waitUs).to.equal(10_000)
  })

  it('counts as restored when no later second was too slow, and always accepts short latencies', () => {
    const meter = new TrafficMeter()
    const before = { rate: 10_000, waitUs: 8000, failures: 0, cpu: 0 }
    for (const [second, waitMs] of [8, 30, 9, 11, 9.9].entries()) meter.add(sample(10, waitMs), second * 1000)
    expect(lastSlowMs(meter, 0, 5000, before, tolerancesDefault)).to.equal(4000)
    expect(lastSlowMs(meter, 4000, 5000, before, tolerancesDefault)).to.equal(undefined)
    expect(lastSlowMs(meter, 2000, 3000, { ...before, waitUs: 100 }, tolerancesDefault)).to.equal(3000)
    const quick = new TrafficMeter()
    quick.add(sample(10, 4.9), 0)
    expect(lastSlowMs(quick, 0, 1000, { ...before, waitUs: 100 }, tolerancesDefault)).to.equal(undefined)
  })

  it('judges each metric by its own tolerance', () => {
    const before = { rate: 100_000, waitUs: 20_000, failures: 0, cpu: 300_000 }
    const verdicts = (after: Partial<typeof before>): string =>
      compareService(before, { ...before, ...after }, tolerancesDefault)
        .map(({ verdict }) => verdict[0])
        .join('')
    expect(verdicts({ rate: 90_000, waitUs: 25_000, failures: 9999, cpu: 500_000 })).to.equal('pppp')
    expect(verdicts({ waitUs: 25_001 })).to.equal('fppp')
    expect(verdicts({ rate: 89_999 })).to.equal('pfpp')
    expect(verdicts({ failures: 10_000 })).to.equal('ppfp')
    expect(verdicts({ cpu: 500_001 })).to.equal('pppf')
    const unmeasured = compareService(undefined, before, tolerancesDefault)
    expect(unmeasured.every(({ verdict }) => verdict === 'not-measured')).to.equal(true)
  })
})
