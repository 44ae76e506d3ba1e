/** The token buckets of a gateway's workers, on a manual clock. */

import { expect } from 'chai'
import { RequestLimits, Throttled } from '../../../src/gateway/access/request-limits.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

/** Sends requests until one is refused. */
function admitted(limits: RequestLimits, requestsPerSecond: number): number {
  for (let count = 0; count < 10_000; count++) {
    try {
      limits.admit({ user: { name: 'alice', number: 1 }, requestsPerSecond })
    } catch (error) {
      expect(error).to.be.instanceOf(Throttled)
      return count
    }
  }
  return expect.fail('no request was refused')
}

describe('request limits', () => {
  it('admit one second of requests at once, also after a long pause', () => {
    const clock = new ManualClock()
    const limits = new RequestLimits(clock)
    for (const rate of [1, 3, 7, 3000]) {
      clock.advance(60_000)
      expect(admitted(limits, rate)).to.equal(rate)
      clock.advance(500)
      expect(admitted(limits, rate)).to.equal(Math.floor(rate / 2))
    }
  })

  it('give a new worker no burst of its own', () => {
    const clock = new ManualClock()
    const [first, second] = [new RequestLimits(clock), new RequestLimits(clock)]
    admitted(first, 100)
    clock.advance(300)
    second.charge(first.owed())
    expect(admitted(second, 100)).to.equal(30)
  })

  for (const busy of [1, 4]) {
    it(`hold for a gateway when ${busy} of its 4 workers get the requests`, () => {
      const clock = new ManualClock()
      const workers: RequestLimits[] = [0, 1, 2, 3].map(
        (own) =>
          new RequestLimits(clock, (notice) => workers.forEach((other, at) => at === own || other.charge(notice))),
      )
      let count = 0
      for (let ms = 0; ms < 10_000; ms += 20) {
        for (const worker of workers.slice(0, busy)) count += admitted(worker, 100)
        clock.advance(20)
      }
      expect(count).to.be.within(1_090, 1_110)
    })
  }
})
