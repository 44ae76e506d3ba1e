/** Ticks with delayed timers. */

import { expect } from 'chai'
import type { Clock } from '../../../src/ports/clock.ts'
import { Ticker } from '../../../src/meta/raft/ticker.ts'

/** A clock whose timers fire only when the test says so. */
class LateClock implements Clock {
  nowMs = 0
  #timers: { dueMs: number; run: () => void }[] = []

  monotonicMs(): number {
    return this.nowMs
  }
  wallMs(): number {
    return this.nowMs
  }
  after(delayMs: number, run: () => void): { cancel: () => void } {
    const timer = { dueMs: this.nowMs + delayMs, run }
    this.#timers.push(timer)
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((item) => item !== timer)
      },
    }
  }
  /** Fires what is due, once. */
  fire(): void {
    const due = this.#timers.filter((timer) => timer.dueMs <= this.nowMs)
    this.#timers = this.#timers.filter((timer) => timer.dueMs > this.nowMs)
    for (const timer of due) timer.run()
  }
}

function ticking(): { clock: LateClock; ticker: Ticker; ticks: () => number } {
  const clock = new LateClock()
  let count = 0
  const ticker = new Ticker(clock, 25, () => {
    count++
  })
  ticker.start()
  return { clock, ticker, ticks: () => count }
}

describe('raft ticker', () => {
  it('ticks by the clock: small delays do not add up', () => {
    const { clock, ticks } = ticking()
    for (let ms = 0; ms < 10_000; ms += 4) {
      clock.nowMs = ms
      clock.fire()
    }
    expect(ticks()).to.be.within(398, 400)
  })

  it('sleeps through idle ticks, and never delivers one early or after the event that it preceded', () => {
    const clock = new LateClock()
    const counts: number[] = []
    let due = 4
    const ticker = new Ticker(
      clock,
      25,
      (count) => counts.push(count),
      () => due,
    )
    const runUntil = (endMs: number): void => {
      while (clock.nowMs < endMs) {
        clock.nowMs++
        clock.fire()
      }
    }
    ticker.start()
    runUntil(185)
    expect(counts).to.deep.equal([1, 4])
    ticker.catchUp()
    ticker.replan()
    expect(counts).to.deep.equal([1, 4, 2])
    runUntil(260)
    due = 1
    ticker.replan()
    runUntil(274)
    expect(counts).to.deep.equal([1, 4, 2])
    runUntil(300)
    expect(counts).to.deep.equal([1, 4, 2, 1, 1])
  })

  it('ticks once after a pause, after the messages that arrived meanwhile', () => {
    const { clock, ticks } = ticking()
    clock.nowMs = 25
    clock.fire()
    expect(ticks()).to.equal(1)
    clock.nowMs = 5000
    clock.fire()
    expect(ticks(), 'inbound first').to.equal(1)
    clock.fire()
    expect(ticks()).to.equal(2)
    clock.nowMs = 5020
    for (let turn = 0; turn < 10; turn++) clock.fire()
    expect(ticks(), 'missed ticks are not made up for').to.equal(2)
    clock.nowMs = 5025
    clock.fire()
    expect(ticks()).to.equal(3)
  })

  it('stops', () => {
    const { clock, ticker, ticks } = ticking()
    clock.nowMs = 25
    clock.fire()
    const before = ticks()
    ticker.stop()
    clock.nowMs += 1000
    clock.fire()
    expect(ticks()).to.equal(before)
  })
})
