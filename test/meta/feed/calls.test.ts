/** ReadChanges behind the guard: waiting, completeness, limits and permissions. */

import { expect } from 'chai'
import { FeedWaiters, feedWaitersMax } from '../../../src/meta/feed/waiters.ts'
import { Caller } from '../../../src/meta/rpc/callers.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { deny } from '../../core/auth/kit.ts'
import { bucket, feedOff, feedOn, put } from '../../core/meta/feed/kit.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { turns } from '../../support/turns.ts'
import { GuardKit } from '../access/kit.ts'
import type { MetaKit } from '../kit.ts'

describe('meta service: ReadChanges', () => {
  let kit: GuardKit
  let meta: MetaKit
  let feedWaiters: FeedWaiters

  /** Passes the effects on as the leader's controllers do. */
  async function run(command: Parameters<MetaKit['log']['command']>[0], nowMs = meta.clock.wallMs()): Promise<void> {
    const { reply, effects } = await meta.log.command(command, nowMs)
    expect(reply).to.include({ ok: true })
    for (const effect of effects) if (effect.kind === 'feed') feedWaiters.changed(effect.bucket)
  }
  const read = (request: object = {}) => meta.call(metaMethods.readChanges, { bucket, ...request })

  beforeEach(async () => {
    kit = await GuardKit.open()
    meta = kit.meta
    feedWaiters = new FeedWaiters(meta.clock)
    const leader = meta.control.leader.bind(meta.control)
    meta.control.leader = () => Object.assign(leader(), { feedWaiters })
    await run(feedOn())
  })

  it('passes a barrier, and is answered only by the leader', async () => {
    meta.catchUp = () => run(put('late'))
    expect((await read({ after: 'start' })).changes.map(({ key }) => key)).to.deep.equal(['late'])
    meta.role = 'follower'
    expect(await codeOf(read())).to.equal('NOT_LEADER')
  })

  it('wakes a waiting reader at a commit, while no time passes', async () => {
    const waiting = read({ waitMs: 30_000 })
    await turns(5)
    await run(put('a'))
    expect((await waiting).changes.map(({ key }) => key)).to.deep.equal(['a'])
  })

  it('ends a wait when the feed is switched off, or the node stops leading', async () => {
    const first = failureOf(read({ waitMs: 30_000 }))
    await turns(5)
    await run(feedOff())
    expect((await first).details.reason).to.equal('no-feed')
    await run(feedOn())
    const second = codeOf(read({ waitMs: 30_000 }))
    await turns(5)
    meta.role = 'follower'
    feedWaiters.close()
    expect(await second).to.equal('NOT_LEADER')
  })

  it('is complete up to now on an idle bucket, also for a later entry with an older stamp', async () => {
    meta.clock.advance(10_000_000)
    const stampMs = meta.clock.wallMs()
    const { index } = meta.log
    const waiting = [read({ waitMs: 5000 }), read({ waitMs: 5000 })]
    await turns(5)
    meta.clock.advance(5000)
    const [page] = await Promise.all(waiting)
    expect([page!.completeToMs, meta.log.index]).to.deep.equal([stampMs + 5000, index + 1])
    await run(put('a'), stampMs)
    expect((await read({ after: page!.cursor })).changes[0]!.timeMs).to.equal(page!.completeToMs)
  })

  it('is complete only up to the first change that remains', async () => {
    await run(put('a'))
    await run(put('b'))
    meta.clock.advance(10_000_000)
    const page = await read({ after: 'start', limit: 1 })
    const { timeMs } = (await read({ after: page.cursor })).changes[0]!
    expect(page).to.include({ completeToMs: timeMs, remainingChanges: 1 })
  })

  it('refuses fields that are out of range', async () => {
    for (const bad of [
      { limit: 1001 },
      { waitMs: 30_001 },
      { prefix: 'é'.repeat(513) },
      { after: '?' },
      { bucket: '' },
    ]) {
      expect(await codeOf(read(bad)), JSON.stringify(bad)).to.equal('INVALID_ARGUMENT')
    }
  })

  it('bounds the waiting readers, and frees the place of one that leaves', async () => {
    const callers = Array.from({ length: feedWaitersMax }, () => new Caller())
    const [first, ...rest] = callers.map((caller) => feedWaiters.wait(99, 1000, caller))
    expect(await codeOf(read({ waitMs: 1000 }))).to.equal('OVERLOADED')
    await read()
    callers[0]!.leave(new StoreError('CANCELLED', 'left'))
    expect(await codeOf(first!)).to.equal('CANCELLED')
    const admitted = read({ waitMs: 1000 })
    await turns(5)
    meta.clock.advance(1000)
    await Promise.all([admitted, ...rest])
  })

  it('needs the right to list the versions under the prefix', async () => {
    await run(put('team/a', 'other/b'))
    const scoped = await kit.user('ann', 'read photos/team/')
    const { changes } = await scoped.call('readChanges', { bucket, prefix: 'team/', after: 'start' })
    expect(changes.map(({ key }) => key)).to.deep.equal(['team/a'])
    const Condition = { StringLike: { 's3:prefix': 'other/*' } }
    const denied = await kit.user('bob', 'readonly', deny('s3:ListBucketVersions', '*', { Condition }))
    await denied.call('readChanges', { bucket, prefix: 'team/' })
    for (const refused of [
      await scoped.refused('readChanges', { bucket }),
      await scoped.refused('configureBucket', { name: bucket, change: '{"feed":null}' }),
      await denied.refused('readChanges', { bucket, prefix: 'other/' }),
    ]) {
      expect(refused.code).to.equal('PERMISSION_DENIED')
    }
  })

  it('gives no change to a reader that lost its right while it waited', async () => {
    const ann = await kit.user('ann', 'readonly')
    const { cursor } = await ann.call('readChanges', { bucket })
    const waiting = ann.call('readChanges', { bucket, after: cursor, waitMs: 30_000 })
    await turns(10)
    await run({ kind: 'detachPolicy', policy: 'readonly', user: 'ann' })
    await run(put('a'))
    expect(await waiting).to.deep.include({ changes: [], cursor, remainingChanges: 1 })
    expect((await ann.refused('readChanges', { bucket, after: cursor })).code).to.equal('PERMISSION_DENIED')
  })
})
