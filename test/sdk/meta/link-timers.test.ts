/** The timers of a session wake an idle client as rarely as its timeouts allow. */

import { expect } from 'chai'
import type { Env } from '../../../src/ports/env.ts'
import { Link } from '../../../src/sdk/meta/link.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('the timers of a meta link', () => {
  const { signal } = new AbortController()
  let clock: ManualClock
  let link: Link
  let wakeUps: number

  function pass(ms: number): void {
    for (let step = 0; step < ms; step += 50) clock.advance(50)
  }

  beforeEach(async () => {
    clock = new ManualClock()
    wakeUps = 0
    const after = clock.after.bind(clock)
    clock.after = (delayMs, handler) =>
      after(delayMs, () => {
        wakeUps++
        handler()
      })
    const ignored = (): void => undefined
    let answer: (reply: object) => void = ignored
    const stream = {
      send: ignored,
      onEnd: ignored,
      onClose: ignored,
      onMessage: (handler: typeof answer) => (answer = handler),
      traffic: () => ({ receivedBytes: 0, queuedBytes: 0 }),
    }
    link = new Link({ clock, net: { open: () => stream } } as unknown as Env, 'm1:7400')
    const first = link.call({}, signal, 5000)
    answer({ call: 1 })
    await first
  })

  it('end with a lone call', () => {
    pass(10_000)
    expect(wakeUps).to.equal(0)
  })

  it('sleep through a long poll, which still times out', async () => {
    const outcome = codeOf(link.call({}, signal, 30_000, true))
    pass(29_900)
    expect([link.waiting, wakeUps]).to.deep.equal([1, 2])
    pass(100)
    expect(await outcome).to.equal('TIMEOUT')
  })

  it('leave time for the reply to a long poll after a pause of the process', () => {
    link.call({}, signal, 30_000, true).catch(() => undefined)
    clock.advance(60_000)
    pass(500)
    expect(link.waiting).to.equal(1)
  })
})
