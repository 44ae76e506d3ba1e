/** A clock that excludes process pauses, so that a client does not blame a node for its own pause. */

import { expect } from 'chai'
import { PauseAwareClock } from '../../../src/base/async/pause-aware-clock.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn, turnsUntil } from '../../support/turns.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { timed } from '../../sdk/fakes/virtual-time.ts'

describe('pause-aware clock', () => {
  let clock: ManualClock
  let fired: string[]

  beforeEach(() => {
    clock = new ManualClock()
    fired = []
  })

  /** Advances time as in a mostly idle process. */
  const pass = (byMs: number): void => {
    for (let passedMs = 0; passedMs < byMs; passedMs += 10) clock.advance(10)
  }

  it('fires timers when they are due, except cancelled ones', () => {
    const running = new PauseAwareClock(clock)
    running.after(4000, () => fired.push('long'))
    running.after(30, () => fired.push('short'))
    const timer = running.after(2000, () => fired.push('cancelled'))
    pass(1000)
    timer.cancel()
    pass(2990)
    expect(fired).deep.equal(['short'])
    pass(10)
    expect(fired).deep.equal(['short', 'long'])
  })

  it('does not count a pause, but advances when every event-loop iteration is slow', () => {
    const running = new PauseAwareClock(clock)
    running.after(4000, () => fired.push('late'))
    pass(100)
    clock.advance(60_000)
    pass(3000)
    expect(fired).deep.equal([])
    for (let turns = 0; turns < 3; turns++) clock.advance(10_000)
    expect(fired).deep.equal(['late'])
  })

  it('lets pending input be handled first', () => {
    const waiting: (() => void)[] = []
    const busy = {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      after: (delayMs: number, handler: () => void) => clock.after(delayMs, handler),
      turn: (handler: () => void) => void waiting.push(handler),
    }
    const running = new PauseAwareClock(busy)
    const answered = running.after(50, () => fired.push('answered'))
    running.after(50, () => fired.push('silent'))
    clock.advance(50)
    answered.cancel()
    for (const handler of waiting) handler()
    expect(fired).deep.equal(['silent'])
  })
})

describe('a client that was paused', () => {
  it('reads a reply that has arrived, and retries a request that has none', async () => {
    const clock = new ManualClock()
    const cluster = await createFakeCluster(1, clock)
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    await store.put('photos', 'cat', '')
    let opens = 0
    cluster.meta.before = (request) => (request.body === 'openObject' && ++opens === 2 ? 'hang' : undefined)
    const answered = store.stat('photos', 'cat')
    await turnsUntil(() => opens === 1)
    clock.advance(60_000)
    expect((await answered).key).equal('cat')
    const unanswered = store.stat('photos', 'cat')
    await turnsUntil(() => opens === 2)
    clock.advance(60_000)
    expect((await timed(clock, unanswered, 10)).value.key).equal('cat')
    expect(opens).equal(3)
    await timed(clock, store.close(), 10)
  })

  it('connects even if each event-loop iteration takes longer than the node timeout', async () => {
    const clock = new ManualClock()
    const cluster = await createFakeCluster(1, clock)
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    let over = false
    const listed = store.buckets.list().finally(() => {
      over = true
    })
    listed.catch(() => undefined)
    while (!over) {
      clock.advance(3000)
      await turn()
    }
    expect(await listed).to.be.an('array')
    await timed(clock, store.close(), 10)
  })
})
