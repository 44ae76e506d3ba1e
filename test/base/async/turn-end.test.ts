/** Callers that wait for the end of an event-loop iteration. */

import { expect } from 'chai'
import { TurnEnd } from '../../../src/base/async/turn-end.ts'

describe('the end of a turn', () => {
  it('releases its callers together, and holds a later caller for the next turn', async () => {
    const turns: (() => void)[] = []
    const turnEnd = new TurnEnd({ turn: (handler) => void turns.push(handler) })
    const released: string[] = []
    const wait = async (name: string): Promise<void> => {
      await turnEnd.wait()
      released.push(name)
    }
    const early = Promise.all([wait('a'), wait('b')])
    await Promise.resolve()
    expect([released, turns.length]).to.deep.equal([[], 1])
    turns[0]?.()
    const late = wait('c')
    await early
    expect(released).to.deep.equal(['a', 'b'])
    turns[1]?.()
    await late
    expect(released).to.deep.equal(['a', 'b', 'c'])
  })

  it('holds nobody on a clock without turns', () => {
    expect(new TurnEnd({}).wait()).to.equal(undefined)
  })
})
