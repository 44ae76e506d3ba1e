/** When a read counts as slow, and how often it may be hedged. */

import { expect } from 'chai'
import { HedgeBudget, SlowThreshold } from '../../../src/sdk/transport/hedging.ts'

describe('hedging', () => {
  it('treats a read as slow after the 95th percentile, within limits', () => {
    const time = new SlowThreshold()
    expect(time.lateMs, 'before anything is known').to.equal(50)
    for (let i = 0; i < 64; i++) time.observe(i % 10 === 0 ? 30 : 3)
    expect(time.lateMs).to.be.within(25, 37)
    for (let i = 0; i < 512; i++) time.observe(0.2)
    expect(time.lateMs, 'no timer is finer').to.equal(4)
    for (let i = 0; i < 512; i++) time.observe(5_000)
    expect(time.lateMs).to.equal(500)
  })

  it('does not treat a read as slow that is barely slower than the others', () => {
    const time = new SlowThreshold()
    for (let i = 0; i < 64; i++) time.observe(20 + i / 64)
    expect(time.lateMs).to.be.greaterThan(36)
  })

  function hedges(budget: HedgeBudget, reads: number, won: boolean): number {
    let taken = 0
    for (let i = 0; i < reads; i++) {
      budget.earn()
      if (!budget.take(0)) continue
      taken++
      budget.settled(won)
    }
    return taken
  }

  it('allows a burst and then one in twenty while hedges win', () => {
    expect(hedges(new HedgeBudget(), 2000, true)).to.be.within(110, 116)
  })

  it('allows far fewer when they lose: the whole cluster is slow', () => {
    expect(hedges(new HedgeBudget(), 2000, false)).to.be.lessThan(50)
  })

  it('allows none for a second after a node was overloaded', () => {
    const budget = new HedgeBudget()
    budget.overloaded(1000)
    expect(budget.take(1999)).to.equal(false)
    expect(budget.take(2000)).to.equal(true)
  })
})
