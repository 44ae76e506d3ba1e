/** The order in which a wait queue grants capacity. */

import { expect } from 'chai'
import { WaitQueue } from '../../../src/base/async/wait-queue.ts'

describe('WaitQueue', () => {
  it('keeps a small request behind a large one until the large one aborts', async () => {
    let free = 2
    const queue = new WaitQueue((amount) => {
      if (amount > free) return undefined
      free -= amount
      return amount
    })
    const abort = new AbortController()
    const large = queue.acquire(3, abort.signal).catch((error: Error) => error.name)
    const small = [queue.acquire(2), queue.acquire(1)]
    expect([queue.tryAcquire(1), queue.length, free]).to.deep.equal([undefined, 3, 2])
    abort.abort()
    expect([queue.length, free]).to.deep.equal([1, 0])
    free = 1
    queue.serve()
    expect(await Promise.all([large, ...small])).to.deep.equal(['AbortError', 2, 1])
  })
})
