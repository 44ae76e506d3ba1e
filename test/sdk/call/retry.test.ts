/** Client retries: jittered, never sooner than the server asks, and rare when nothing succeeds. */

import { expect } from 'chai'
import { RetryPolicy } from '../../../src/sdk/call/retry.ts'

describe('retries', () => {
  let unit: number
  let pace: RetryPolicy

  beforeEach(() => {
    unit = 0.5
    pace = new RetryPolicy({ unit: () => unit, bytes: (count) => new Uint8Array(count) })
  })

  /** The shortest and the longest wait before retry number `attempt`. */
  function range(attempt: number, floorMs?: number): number[] {
    return [0, 1].map((drawn) => {
      unit = drawn
      return pace.delayMs(attempt, floorMs)
    })
  }

  it('use exponential backoff with full jitter', () => {
    expect([1, 2, 3, 20].map((attempt) => range(attempt))).to.deep.equal([
      [0, 40],
      [0, 80],
      [0, 160],
      [0, 1000],
    ])
  })

  it('come no sooner than the server asks, with jitter', () => {
    expect(range(1, 400)).to.deep.equal([400, 800])
  })

  it('are slow for all calls once a budget is spent, until others succeed', () => {
    const waits = Array.from({ length: 1000 }, () => pace.delayMs(1))
    expect(waits.filter((waitMs) => waitMs < 500).length).to.equal(200)
    for (let calls = 0; calls < 100; calls++) pace.succeeded()
    const later = Array.from({ length: 100 }, () => pace.delayMs(1))
    expect(later.filter((waitMs) => waitMs < 500).length).to.be.within(9, 10)
  })
})
