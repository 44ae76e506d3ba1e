/** Chunk ids from clients: ids of a lease newer than the node knows are accepted, and invented ids are rejected. */

import { expect } from 'chai'
import { LeasedIds } from '../../../src/storage/rpc/leased-ids.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { codeOf } from '../../support/outcomes.ts'
import { turn } from '../../support/turns.ts'

describe('leased chunk ids', () => {
  let clock: ManualClock
  let ids: LeasedIds
  let asked: number
  const caller = new AbortController()

  beforeEach(() => {
    clock = new ManualClock()
    asked = 0
    ids = new LeasedIds(clock, () => void asked++)
  })

  const check = (id: number): Promise<unknown> => codeOf(ids.check(id, caller.signal))

  it('are all accepted until a leader reports a limit', async () => {
    expect(ids.has(1e15)).to.equal(true)
    ids.update(0, 0)
    expect(await check(1e15)).to.equal('none')
    expect(asked).to.equal(0)
  })

  it('are refreshed from the leader for a new id, once for all waiters', async () => {
    ids.update(100, clock.monotonicMs())
    expect([ids.has(99), ids.has(100)]).to.deep.equal([true, false])
    const all = [check(100), check(199), check(200)]
    expect(asked).to.equal(1)
    ids.update(200, clock.monotonicMs())
    expect(await Promise.all(all)).to.deep.equal(['none', 'none', 'FENCED'])
    expect(asked).to.equal(1)
  })

  it('are not rejected based on the reply to an earlier request', async () => {
    ids.update(100, clock.monotonicMs())
    const sentMs = clock.monotonicMs()
    clock.advance(1)
    const late = check(100)
    // The leader is asked again.
    ids.update(100, sentMs)
    await turn()
    expect(asked).to.equal(2)
    ids.update(200, clock.monotonicMs())
    expect(await late).to.equal('none')
  })

  it('are awaited for two seconds, or until the caller cancels', async () => {
    ids.update(100, clock.monotonicMs())
    const leaves = new AbortController()
    const [left, silent] = [codeOf(ids.check(100, leaves.signal)), check(100)]
    leaves.abort()
    expect(await left).to.equal('CANCELLED')
    clock.advance(2000)
    expect(await silent).to.equal('UNAVAILABLE')
  })
})
