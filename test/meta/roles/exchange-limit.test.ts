/** The rate of token exchanges, which need no credential. */

import { expect } from 'chai'
import { exchangeLimit } from '../../../src/meta/roles/exchange-limit.ts'

describe('the limit on token exchanges', () => {
  it('leaves room for others beside a busy host, and bounds all hosts together', () => {
    let nowMs = 0
    const admit = exchangeLimit({ monotonicMs: () => nowMs })
    for (let i = 0; i < 50; i++) admit('busy')
    expect(() => admit('busy')).to.throw('too many')
    for (let i = 0; i < 250; i++) admit(`host-${i}`)
    expect(() => admit('late')).to.throw('too many')
    nowMs = 1_000
    expect(() => admit('busy')).to.not.throw()
  })
})
