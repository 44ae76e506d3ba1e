/** The rate of token exchanges, which need no credential. */

import { expect } from 'chai'
import { ExchangeLimit } from '../../../src/meta/roles/exchange-limit.ts'

describe('the limit on token exchanges', () => {
  it('leaves room for others beside a busy host, and bounds all hosts together', () => {
    let nowMs = 0
    const limit = new ExchangeLimit({ monotonicMs: () => nowMs })
    for (let i = 0; i < 50; i++) limit.admit('busy')
    expect(() => limit.admit('busy')).to.throw('too many')
    for (let i = 0; i < 250; i++) limit.admit(`host-${i}`)
    expect(() => limit.admit('late')).to.throw('too many')
    nowMs = 1_000
    expect(() => limit.admit('busy')).to.not.throw()
  })
})
