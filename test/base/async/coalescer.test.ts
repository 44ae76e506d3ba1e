/** Coalescer: one run answers all callers that arrived before it started. */

import { expect } from 'chai'
import { Coalescer } from '../../../src/base/async/coalescer.ts'

describe('Coalescer', () => {
  const ends: ((failure?: Error) => void)[] = []
  let begun = 0
  let joint: Coalescer<number>

  beforeEach(() => {
    ends.length = 0
    begun = 0
    joint = new Coalescer(() => {
      const own = ++begun
      return new Promise((resolve, reject) => {
        ends.push((failure) => (failure === undefined ? resolve(own) : reject(failure)))
      })
    })
  })
  /** Waits until everything that does not depend on the work has run. */
  const settled = () => new Promise((resolve) => setImmediate(resolve))

  it('runs one at a time, and once more for all callers that arrived meanwhile', async () => {
    const first = joint.run()
    await settled()
    const later = [joint.run(), joint.run(), joint.run()]
    await settled()
    expect(begun).to.equal(1)
    ends[0]?.()
    expect(await first).to.equal(1)
    await settled()
    expect(begun).to.equal(2)
    const last = joint.run()
    ends[1]?.()
    expect(await Promise.all(later)).to.deep.equal([2, 2, 2])
    await settled()
    ends[2]?.()
    expect(await last).to.equal(3)
  })

  it('reports a failure only to the callers of that run', async () => {
    const first = joint.run().catch((error: Error) => error.message)
    await settled()
    const second = joint.run()
    ends[0]?.(new Error('broken'))
    expect(await first).to.equal('broken')
    await settled()
    ends[1]?.()
    expect(await second).to.equal(2)
  })
})
