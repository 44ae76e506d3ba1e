/** Concurrent changes of one version's tags and lock. */

import { expect } from 'chai'
import type { UpdateOptions } from '../../../src/sdk/api/object-types.ts'
import { both, locked, onPair, type Pair } from './pair.ts'

/** Two changes, and their result in either order. */
function conflicts(pair: Pair): [UpdateOptions, UpdateOptions, UpdateOptions][] {
  const [soon, late] = [pair.date(1), pair.date(9)]
  const governance = (untilMs: number): UpdateOptions => ({ retention: { mode: 'GOVERNANCE', untilMs } })
  const compliance = (untilMs: number): UpdateOptions => ({ retention: { mode: 'COMPLIANCE', untilMs } })
  const [tag, hold] = [{ tags: { a: 'b' } }, { legalHold: true }]
  return [
    [hold, tag, { ...hold, ...tag }],
    [hold, { legalHold: false }, hold],
    [hold, governance(soon), { ...hold, ...governance(soon) }],
    [governance(late), governance(soon), governance(late)],
    [governance(late), compliance(soon), compliance(late)],
    [governance(soon), { retention: null }, governance(soon)],
  ]
}

describe('concurrent changes of a version', () => {
  for (const isFarOld of [false, true]) {
    for (const twoWay of [true, false]) {
      const where = `${twoWay ? 'in a two-way rule' : 'across a forced failover'}${isFarOld ? ' with an older cluster' : ''}`
      it(
        `keep each field and the stronger lock ${where}`,
        onPair({ near: locked, twoWay, isFarOld }, async (pair) => {
          const { store } = pair
          const cases = conflicts(pair).flatMap(([one, other, result]) =>
            [both, both.toReversed()].flatMap((buckets) => [
              { buckets, changes: [one, other], result },
              { buckets, changes: [other, one], result },
            ]),
          )
          for (const at of cases.keys()) await pair.put('near', `${at}`)
          await pair.paused(async () => {
            if (!twoWay) await pair.promote()
            for (const [at, { buckets, changes }] of cases.entries()) {
              for (const turn of [0, 1]) await store.update(buckets[turn]!, `${at}`, changes[turn]!)
            }
          })
          for (const [at, { result }] of cases.entries()) {
            for (const bucket of both)
              expect(await store.head(bucket, `${at}`), `${bucket}/${at}`).to.deep.include(result)
          }
          expect(await pair.differences()).to.equal(0)
          await store.update('far', '8', { legalHold: false, retention: null, bypassGovernance: true })
          await pair.settle()
          const { legalHold, retention } = await store.head('near', '8')
          expect([legalHold, retention], 'a later release').to.deep.equal([false, undefined])
        }),
      )
    }
  }

  it(
    'undo a removal that had not seen a lock, but not one that lifted it',
    onPair({ near: locked, twoWay: true }, async (pair) => {
      const [unseen, lifted] = [await pair.put('near', 'unseen'), await pair.put('far', 'lifted', { legalHold: true })]
      await pair.paused(async () => {
        await pair.store.update('far', 'unseen', { legalHold: true })
        await pair.store.update('near', 'lifted', { legalHold: false })
        await pair.store.remove('near', [
          { key: 'unseen', versionId: unseen },
          { key: 'lifted', versionId: lifted },
        ])
      })
      for (const bucket of both) expect(await pair.versions(bucket)).to.equal('unseen')
      expect(await pair.store.head('near', 'unseen')).to.include({ legalHold: true })
    }),
  )

  for (const isFull of [false, true]) {
    it(
      `reach both sites if it was deleted and copied back before${isFull ? ', once a quota allows' : ''}`,
      onPair({ near: locked, twoWay: true }, async (pair) => {
        const { store } = pair
        const name = { key: 'a', versionId: (await pair.put('far', 'a'))! }
        await pair.put('far', 'b')
        await pair.paused(async () => {
          await store.remove('near', [name])
          // A replicator repeats this put after a crash.
          const { id } = (await store.replica.pairing('near'))!
          // The list's revision is a Raft index like a generation, and lies between the last lease and the next.
          const { revision: generation } = await store.admin.jobs.list()
          const session = await store.replica.open('near', { id, generation })
          await session.put((await store.replica.read('far', name))!.object!.attributes, new Uint8Array())
          await store.update('near', 'a', { legalHold: true })
          if (isFull) await store.admin.quotas.set('far', { objectsMax: 1 })
        })
        if (isFull) {
          expect(await pair.lag()).to.include({ parked: 1 })
          await store.admin.quotas.set('far', { objectsMax: 9 })
          await pair.site.sleep(30_000)
        }
        for (const bucket of both) expect(await store.head(bucket, 'a'), bucket).to.include({ legalHold: true })
        expect(await pair.differences()).to.equal(0)
      }),
    )
  }

  for (const [deleting, retaining] of [both, both.toReversed()]) {
    it(
      `do not bring back a version that was deleted at ${deleting} while ${retaining} retains its copy`,
      onPair({ near: locked, twoWay: true }, async (pair) => {
        await pair.configure(retaining, { objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } })
        const versionId = await pair.put(deleting, 'a')
        await pair.paused(async () => {
          await pair.store.remove(deleting, [{ key: 'a', versionId }])
          await pair.resynchronize()
        })
        expect([await pair.versions(deleting), await pair.versions(retaining)]).to.deep.equal(['', 'a'])
        expect(await pair.lag()).to.include({ parked: 1 })
      }),
    )
  }
})
