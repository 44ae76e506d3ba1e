/** Service levels computed from single operations: rates, the end of a slow period, and gaps. */

import { expect } from 'chai'
import { Series } from '../../src/drills/series.ts'

/** An operation every 20 ms from `fromMs` to `toMs`, each of `tookMs`. */
function load(series: Series, fromMs: number, toMs: number, tookMs: number): void {
  for (let endMs = fromMs + 10; endMs < toMs; endMs += 20) series.add(endMs - tookMs, endMs, true)
}

describe('drills: the series of a load', () => {
  it('gives rate, latency and failures for an interval, and nothing for one without calls', () => {
    const series = new Series(1000)
    load(series, 1000, 3000, 8)
    for (let i = 0; i < 100; i++) series.add(2500, 2550, false)
    expect(series.level(1000, 2000)).to.deep.equal({ rate: 50_000, waitUs: 8000, failures: 0 })
    expect(series.level(1000, 3000)).to.deep.equal({ rate: 50_000, waitUs: 8000, failures: 500_000 })
    expect(series.level(5000, 6000)).to.equal(undefined)
  })

  it('finds the end of the last slow call to a tenth of a second, and none if no call was slow', () => {
    const series = new Series(0)
    load(series, 0, 10_000, 8)
    expect(series.lastSlowMs(0, 10_000, 20)).to.equal(undefined)
    // Eight clients have waited since 4.0 s and are answered at 5.25 s.
    for (let client = 0; client < 8; client++) series.add(4000, 5250, true)
    expect(series.lastSlowMs(3000, 10_000, 20)).to.equal(5300)
    expect(series.lastSlowMs(6000, 10_000, 20)).to.equal(undefined)
  })

  it('counts waiting calls while none completes', () => {
    const series = new Series(0)
    load(series, 0, 2000, 8)
    for (let slice = 0; slice < 40; slice++) series.close(slice, slice < 20 ? undefined : 2000)
    expect(series.lastSlowMs(1000, 4000, 20)).to.equal(4000)
    expect(series.longestGapMs(0, 4000)).to.equal(2000)
    expect(series.columns(1900, 2200, 2000)).to.deep.include({ fromMs: -100, done: [5, 0, 0], maxMs: [8, 100, 200] })
  })

  it('finds the slowest second of an interval', () => {
    const series = new Series(0)
    load(series, 0, 3000, 8)
    load(series, 3000, 4000, 30)
    load(series, 4000, 6000, 8)
    expect(series.slowestSecondMs(0, 6000)).to.equal(30)
  })
})
