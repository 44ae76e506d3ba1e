/** The estimate of delay, as a timeout for a peer shows it. */

import { expect } from 'chai'
import { afterAllowingDelay } from '../../../src/base/async/peer-timeout.ts'
import { ObservedDelay } from '../../../src/base/delay/observed-delay.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

class SlowClock extends ManualClock {
  readonly observed = new ObservedDelay(() => this.monotonicMs())

  stall(lengthMs: number, times = 1): this {
    for (let i = 0; i < times; i++) {
      this.advance(lengthMs)
      this.observed.observe(lengthMs)
    }
    return this
  }

  /** How long a timeout takes that starts now. */
  waitedMs(timeoutMs: number): number {
    const startMs = this.monotonicMs()
    const fired: number[] = []
    afterAllowingDelay(this, timeoutMs, () => fired.push(this.monotonicMs() - startMs))
    while (fired.length === 0) this.advance(10)
    return fired[0]!
  }
}

describe('a timeout for a peer', () => {
  it('is unchanged on a quiet host, and after outages', () => {
    expect(new SlowClock().stall(100, 50).waitedMs(400)).to.equal(400)
    expect(new SlowClock().stall(16_000, 5).waitedMs(400)).to.equal(400)
  })

  it('grows with repeated stalls and shrinks after them', () => {
    const clock = new SlowClock().stall(1000, 3)
    expect(clock.waitedMs(400)).to.equal(7600)
    clock.advance(11_000)
    expect(clock.waitedMs(400)).to.equal(400)
  })

  it('follows one pause for only 2 s, however many waits it delayed', () => {
    const clock = new SlowClock().stall(5000)
    for (const tookMs of [4000, 5000, 6000]) clock.observed.observe(tookMs)
    expect(clock.waitedMs(500)).to.equal(2000)
    expect(clock.waitedMs(500)).to.equal(500)
  })

  it('grows by at most 20 s', () => {
    expect(new SlowClock().stall(4000, 10).waitedMs(400)).to.equal(20_400)
  })

  it('can be cancelled while it is extended', () => {
    const clock = new SlowClock().stall(1000, 3)
    const timer = afterAllowingDelay(clock, 400, () => expect.fail('it fired'))
    clock.advance(1000)
    timer.cancel()
    clock.advance(60_000)
  })
})
