/** The token bucket behind the rate limits of a meta node. */

import { expect } from 'chai'
import { admitOrThrow, RateLimit } from '../../../src/meta/common/rate-limit.ts'

describe('a rate limit', () => {
  let nowMs = 0
  const limitOf = (burst: number, keysMax = 2): RateLimit =>
    new RateLimit({ monotonicMs: () => nowMs }, { burst, refillMs: 1_000, keysMax })
  const admitted = (limit: RateLimit, key: string): number =>
    Array.from({ length: 1_000 }).filter(() => limit.admits(key)).length

  it('admits a burst for each key, refills evenly, and saves up no more than a burst', () => {
    const limit = limitOf(300)
    expect([admitted(limit, 'a'), admitted(limit, 'b')]).to.deep.equal([300, 300])
    nowMs += 100
    expect(admitted(limit, 'a')).to.equal(30)
    nowMs += 60_000
    expect(admitted(limit, 'a')).to.equal(300)
  })

  it('refuses further keys until a bucket is full again, and forgets no other bucket', () => {
    const limit = limitOf(10)
    admitted(limit, 'busy')
    expect([limit.admits('b'), limit.admits('c')]).to.deep.equal([true, false])
    nowMs += 100
    expect([limit.admits('c'), admitted(limit, 'busy')]).to.deep.equal([true, 1])
  })

  it('takes no token if one of several limits refuses, and says how long to wait', () => {
    const [wide, narrow] = [limitOf(10), limitOf(2)]
    admitted(narrow, 'a')
    expect(() => admitOrThrow('too fast', [wide, 'a'], [narrow, 'a']))
      .to.throw('too fast')
      .that.deep.includes({ code: 'OVERLOADED', details: { retryAfterMs: 500 } })
    expect(admitted(wide, 'a')).to.equal(10)
  })
})
