/** The controller that trims change feeds, on the real state machine in simulated time. */

import { expect } from 'chai'
import { feedKeys } from '../../../src/core/meta/feed/schema.ts'
import { bucket, feedOff, feedOn, nextId, numbered, put, remove } from '../../core/meta/feed/kit.ts'
import { ControlWorld } from '../control/world.ts'

describe('trimming of change feeds', () => {
  let world: ControlWorld

  async function run(...commands: Parameters<ControlWorld['propose']>[0][]): Promise<void> {
    for (const command of commands) expect(await world.propose(command)).to.include({ ok: true })
  }
  const kept = (): number => world.machine.points.feedBacklog(bucket, 'start').changes
  const feeds = (): Promise<number[]> => world.machine.queries.bucketsWithFeed()

  beforeEach(async () => {
    world = await ControlWorld.make([], {}, 3)
    await run({ kind: 'createBucket', name: bucket, commitId: nextId() })
    await world.advance(2000)
  })

  afterEach(() => world.stopWithoutErrors())

  it('trims a change when it expires, and has no timer or entry before and after', async () => {
    const { timers } = world
    await run(feedOn({ maxAgeMs: 5000 }), put('a'))
    const { index } = world
    await world.advance(4900)
    expect([kept(), world.index]).to.deep.equal([1, index])
    await world.advance(3000)
    expect([kept(), world.index, world.timers]).to.deep.equal([0, index + 1, timers])
  })

  it('trims nothing while deletes are held', async () => {
    await run(feedOn({ maxAgeMs: 1000 }), put('a'), { kind: 'reserveChunkIds', above: 2 ** 30 })
    await world.advance(5000)
    expect(kept()).to.equal(1)
    await run({ kind: 'resumeDeletes' })
    await world.until('trimmed', () => kept() === 0, 2000)
  })

  it('keeps up with 5,000 changes a second', async () => {
    await run(feedOn({ maxChanges: 1000 }))
    for (let tenth = 0; tenth < 30; tenth++) {
      for (let i = 0; i < 5; i++) await run(put(...numbered(100)))
      await world.advance(100)
      expect(kept()).to.be.at.most(7000)
    }
    await world.advance(2000)
    const { number } = world.machine.points.bucket(bucket)!
    const isStored = (position: number): boolean => world.machine.peek(feedKeys.change(number, position)) !== undefined
    expect([kept(), isStored(13_999), isStored(14_000)]).to.deep.equal([1000, false, true])
  })

  it('applies lower limits to the changes that are kept', async () => {
    await run(feedOn(), put('a'), put('b'))
    await world.advance(2000)
    await run(feedOn({ maxChanges: 1 }))
    await world.until('trimmed', () => kept() === 1, 2000)
  })

  it('removes the feed of a deleted bucket', async () => {
    await run(feedOn(), put('a'), remove(['a']))
    await world.advance(2000)
    await run({ kind: 'deleteBucket', name: bucket })
    await world.until('removed', async () => (await feeds()).length === 0, 2000)
  })

  it('removes a feed that was switched off under the previous leader', async () => {
    await run(feedOn(), put('a'), feedOff())
    world.resign()
    await world.advance(2000)
    expect(await feeds()).to.have.length(1)
    world.back()
    await world.until('removed', async () => (await feeds()).length === 0, 2000)
  })
})
