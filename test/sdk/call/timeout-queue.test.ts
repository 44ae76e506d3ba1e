/** One timer for many timeouts. */

import { expect } from 'chai'
import { TimeoutQueue } from '../../../src/sdk/call/timeout-queue.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('timeout queue', () => {
  let clock: ManualClock
  let lapsed: string[]
  let lapses: TimeoutQueue<string>

  beforeEach(() => {
    clock = new ManualClock()
    lapsed = []
    lapses = new TimeoutQueue(
      clock,
      () => 50,
      (item) => lapsed.push(item),
    )
  })

  it('reports each expired item once, and no other', () => {
    lapses.watch('a')
    clock.advance(30)
    lapses.watch('b')
    lapses.watch('c')
    lapses.forget('c')
    clock.advance(20)
    expect(lapsed).to.deep.equal(['a'])
    clock.advance(29)
    expect(lapsed).to.deep.equal(['a'])
    clock.advance(1)
    expect(lapsed).to.deep.equal(['a', 'b'])
    clock.advance(1000)
    expect(lapsed).to.deep.equal(['a', 'b'])
  })

  it('restarts the timeout of an item that is watched again', () => {
    lapses.watch('a')
    clock.advance(40)
    lapses.watch('a')
    clock.advance(40)
    expect(lapsed).to.deep.equal([])
    clock.advance(10)
    expect(lapsed).to.deep.equal(['a'])
  })

  it('does not mistake a pause of this process for silence', () => {
    lapses.watch('a')
    clock.advance(10_000)
    expect(lapsed).to.deep.equal([])
    clock.advance(50)
    expect(lapsed).to.deep.equal(['a'])
  })

  it('lets pending input be handled first', () => {
    const turns: (() => void)[] = []
    const busy = new TimeoutQueue<string>(
      {
        monotonicMs: () => clock.monotonicMs(),
        wallMs: () => 0,
        after: (ms, run) => clock.after(ms, run),
        turn: (run) => turns.push(run),
      },
      () => 50,
      (item) => lapsed.push(item),
    )
    busy.watch('answered')
    busy.watch('silent')
    clock.advance(50)
    busy.forget('answered')
    for (const run of turns) run()
    expect(lapsed).to.deep.equal(['silent'])
  })

  it('reports nothing after it was closed', () => {
    lapses.watch('a')
    lapses.close()
    clock.advance(50)
    expect(lapsed).to.deep.equal([])
  })
})
