/** IdleTimer distinguishes a silent peer from a pause of the local process. */

import { expect } from 'chai'
import { IdleTimer } from '../../../src/base/async/idle-timer.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('IdleTimer', () => {
  it('fires once after the idle time, and not before', () => {
    const clock = new ManualClock()
    let calls = 0
    const watch = new IdleTimer(clock, { timeoutMs: 2000, pauseMs: 1000, onIdle: () => calls++ })
    watch.start()
    clock.advance(1500)
    watch.touch()
    clock.advance(1500)
    expect(calls).to.equal(0)
    clock.advance(500)
    expect(calls).to.equal(1)
    clock.advance(5000)
    expect(calls).to.equal(1)
  })

  it('does not count a process pause as idle time', () => {
    const clock = new ManualClock()
    let calls = 0
    const watch = new IdleTimer(clock, { timeoutMs: 2000, pauseMs: 1000, onIdle: () => calls++ })
    watch.start()
    clock.advance(30_000)
    expect(calls).to.equal(0)
    clock.advance(2000)
    expect(calls).to.equal(1)
  })

  it('does not fire after it was stopped', () => {
    const clock = new ManualClock()
    let calls = 0
    const watch = new IdleTimer(clock, { timeoutMs: 2000, pauseMs: 1000, onIdle: () => calls++ })
    watch.start()
    watch.cancel()
    clock.advance(2000)
    expect(calls).to.equal(0)
  })

  it('counts a process pause as idle time when no pause threshold is given', () => {
    const clock = new ManualClock()
    const idle: number[] = []
    new IdleTimer(clock, { timeoutMs: 2000, onIdle: (idleMs) => idle.push(idleMs) }).start()
    clock.advance(30_000)
    expect(idle).to.deep.equal([30_000])
  })
})
