/** Chunk ids that clients bring: those of a lease that is newer than what the node was told are taken, invented ones are not. */

import { expect } from 'chai'
import { LeasedIds } from '../../../src/storage/rpc/leased-ids.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { codeOf } from '../../support/outcomes.ts'
import { turn } from '../../support/turns.ts'

describe('ids that were given out', () => {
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

  it('are all, while no leader says otherwise', async () => {
    expect(ids.has(1e15)).to.equal(true)
    ids.update(0, 0)
    expect(await check(1e15)).to.equal('none')
    expect(asked).to.equal(0)
  })

  it('are asked for when one is new, once for all that wait', async () => {
    ids.update(100, clock.monotonicMs())
    expect([ids.has(99), ids.has(100)]).to.deep.equal([true, false])
    const all = [check(100), check(199), check(200)]
    expect(asked).to.equal(1)
    ids.update(200, clock.monotonicMs())
    expect(await Promise.all(all)).to.deep.equal(['none', 'none', 'FENCED'])
    expect(asked).to.equal(1)
  })

  it('are not refused by an answer to what was asked before', async () => {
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

  it('are waited for two seconds, or as long as the caller does', async () => {
    ids.update(100, clock.monotonicMs())
    const leaves = new AbortController()
    const [left, silent] = [codeOf(ids.check(100, leaves.signal)), check(100)]
    leaves.abort()
    expect(await left).to.equal('CANCELLED')
    clock.advance(2000)
    expect(await silent).to.equal('UNAVAILABLE')
  })
})
