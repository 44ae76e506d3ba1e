/** Permits are counted and granted in order, and a wait can be cancelled. */

import { expect } from 'chai'
import { Mutex } from '../../../src/base/async/mutex.ts'
import { Semaphore } from '../../../src/base/async/semaphore.ts'

describe('semaphore', () => {
  it('grants permits in request order, and small requests do not overtake large ones', async () => {
    const semaphore = new Semaphore(3)
    const first = await semaphore.acquire(2)
    const order: string[] = []
    const large = semaphore.acquire(3).then((release) => {
      order.push('large')
      release()
    })
    const small = semaphore.acquire(1).then((release) => {
      order.push('small')
      release()
    })
    expect(semaphore.waiting).to.equal(2)
    first()
    first()
    await Promise.all([large, small])
    expect(order).to.deep.equal(['large', 'small'])
  })

  it('grants a permit at once only when one is free and no request waits', async () => {
    const semaphore = new Semaphore(2)
    const first = semaphore.tryAcquire()
    const both = semaphore.acquire(2)
    expect(semaphore.tryAcquire()).to.equal(undefined)
    first?.()
    ;(await both)()
    expect(semaphore.tryAcquire()).to.be.a('function')
  })

  it('can be overdrawn, and grants the next permit only after the excess is released', async () => {
    const semaphore = new Semaphore(1)
    const first = await semaphore.acquire()
    const beyond = semaphore.overdraw()
    const next = semaphore.acquire()
    first()
    expect(semaphore.waiting).to.equal(1)
    beyond()
    ;(await next)()
    expect(semaphore.tryAcquire()).to.be.a('function')
  })

  it('lets a waiter cancel, and serves the ones behind it', async () => {
    const semaphore = new Semaphore(2)
    const first = await semaphore.acquire(1)
    const giving = new AbortController()
    const large = semaphore.acquire(2, giving.signal).catch((error: Error) => error.name)
    const small = semaphore.acquire(1)
    giving.abort()
    expect(await large).to.equal('AbortError')
    ;(await small)()
    first()
    ;(await semaphore.acquire(2))()
  })
})

describe('mutex', () => {
  it('runs one at a time, also after a failure', async () => {
    const mutex = new Mutex()
    let inside = 0
    const work = async (fail: boolean): Promise<void> => {
      expect(++inside).to.equal(1)
      await Promise.resolve()
      inside--
      if (fail) throw new Error('wanted')
    }
    const results = await Promise.allSettled([false, true, false].map((fail) => mutex.run(() => work(fail))))
    expect(results.map((result) => result.status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled'])
  })
})
