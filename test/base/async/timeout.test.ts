/** The bounded wait for work that cannot be cancelled. */

import { expect } from 'chai'
import { withTimeout } from '../../../src/base/async/timeout.ts'

describe('withTimeout', () => {
  const timers = new Set<() => void>()
  const clock = {
    after: (_delayMs: number, handler: () => void) => {
      timers.add(handler)
      return { cancel: () => void timers.delete(handler) }
    },
  }
  const never = new Promise<string>(() => undefined)
  const outcome = (work: Promise<string>, onTimeout: () => string): Promise<string> =>
    withTimeout(clock, 10, work, onTimeout).catch((error: Error) => `threw ${error.message}`)

  beforeEach(() => timers.clear())

  it('settles like the work, and leaves no timer', async () => {
    expect(await outcome(Promise.resolve('done'), () => 'late')).to.equal('done')
    expect(await outcome(Promise.reject(new Error('failed')), () => 'late')).to.equal('threw failed')
    expect(timers.size).to.equal(0)
  })

  it('returns or throws what the handler does when the time is up', async () => {
    const fail = (): never => {
      throw new Error('late')
    }
    const outcomes = Promise.all([outcome(never, () => 'late'), outcome(never, fail)])
    for (const fire of timers) fire()
    expect(await outcomes).to.deep.equal(['late', 'threw late'])
  })
})
