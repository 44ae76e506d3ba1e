/** Lifecycle rules and resynchronizations beside the writes of users at both sites. */

import { expect } from 'chai'
import { both, locked, onPair, versioned } from './pair.ts'

describe('expiry in a paired bucket', () => {
  it(
    'waits for copies that a quota parks, and expires the others',
    onPair({ deletes: false }, async (pair) => {
      await pair.store.admin.quotas.set('far', { objectsMax: 1 })
      await pair.put('near', 'a')
      await pair.settle()
      await pair.put('near', 'b')
      await pair.expire('near')
      await pair.days(3)
      expect(await pair.versions('near')).to.equal('b')
      expect(await pair.lag()).to.include({ lagObjects: 1, expiryWaiting: 1 })
      expect(await pair.codes()).to.include('EXPIRY_WAITING')
      await pair.store.admin.quotas.set('far', { objectsMax: 9 })
      await pair.days(8)
      expect([await pair.versions('near'), await pair.versions('far')]).to.deep.equal(['', 'a b'])
      expect(await pair.codes()).not.to.include('EXPIRY_WAITING')
    }),
  )

  it(
    'waits while the rule is paused and its feed is trimmed',
    onPair({ near: versioned, deletes: false }, async (pair) => {
      await pair.configure('near', { feed: { maxAgeMs: 8000, maxChanges: 100 } })
      await pair.paused(async () => {
        for (const key of ['a', 'a']) await pair.put('near', key)
        await pair.expire('near')
        await pair.days(3)
        expect(await pair.versions('near')).to.equal('a a')
        expect((await pair.lag()).lagObjects).to.be.above(0)
      })
      await pair.days(5)
      expect([await pair.versions('near'), await pair.versions('far')]).to.deep.equal(['', 'a a'])
    }),
  )

  for (const twoWay of [true, false]) {
    it(
      `waits at the far side ${twoWay ? 'of a two-way rule' : 'after a failover'}`,
      onPair({ near: versioned, twoWay }, async (pair) => {
        await pair.put('near', 'a')
        if (!twoWay) await pair.failOver()
        await pair.store.admin.quotas.set('near', { objectsMax: 1 })
        await pair.put('far', 'b')
        await pair.expire('far', { expireDays: 1 })
        await pair.days(3)
        expect([await pair.versions('near'), await pair.versions('far')]).to.deep.equal(['-a a', '-a a b'])
      }),
    )
  }

  it(
    'adds no marker at the far side while the removal of the version is parked',
    onPair({ near: locked, twoWay: true }, async (pair) => {
      await pair.configure('far', { objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } })
      await pair.put('near', 'a')
      const versionId = await pair.put('near', 'a')
      await pair.settle()
      await pair.store.remove('near', [{ key: 'a', versionId }])
      await pair.settle()
      const { cursor } = await pair.store.changes('far')
      await pair.expire('far', { expireDays: 1 })
      await pair.days(3)
      expect((await pair.store.changes('far', { after: cursor })).changes).to.deep.equal([])
    }),
  )

  it(
    'expires a version at the far side while the removal of another version of its key is parked',
    onPair({ near: locked, twoWay: true }, async (pair) => {
      await pair.configure('far', { objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } })
      const versionId = await pair.put('near', 'a')
      await pair.put('near', 'a')
      await pair.settle()
      await pair.store.remove('near', [{ key: 'a', versionId }])
      await pair.settle()
      await pair.expire('far', { expireDays: 1 })
      await pair.days(3)
      expect([await pair.versions('near'), await pair.versions('far')]).to.deep.equal(['-a a', '-a a a'])
    }),
  )

  it(
    'withdraws a marker that would hide a put or new tags of the other site',
    onPair({ near: versioned, twoWay: true }, async (pair) => {
      const tags = { scratch: 'yes' }
      for (const key of ['put', 'same', 'tag']) await pair.put('near', key, { tags })
      await pair.days(2)
      await pair.paused(async () => {
        await pair.put('near', 'put')
        await pair.store.update('near', 'tag', { tags: {} })
        await pair.expire('far', { expireDays: 1, filter: { tags } })
        await pair.settle()
        expect(await pair.versions('far')).to.equal('-put put -same same -tag tag')
      })
      await pair.days(2)
      for (const bucket of both) expect(await pair.versions(bucket)).to.equal('put put -same same tag')
    }),
  )

  it(
    'converges if a version and its marker expire while the other site retags the version',
    onPair({ near: versioned, twoWay: true }, async (pair) => {
      const tags = { scratch: 'yes' }
      const versionId = await pair.put('near', 'a', { tags })
      await pair.expire('far', { expireDays: 1, filter: { tags } })
      await pair.days(5)
      await pair.paused(async () => {
        await pair.store.update('near', 'a', { versionId, tags: {} })
        for (const rule of [{ noncurrentDays: 1 }, { expireDeleteMarkers: true }]) {
          await pair.expire('far', rule)
          await pair.settle()
        }
        expect(await pair.versions('far')).to.equal('')
      })
      await pair.days(2)
      for (const bucket of both) expect(await pair.versions(bucket)).to.equal('a')
    }),
  )

  it(
    'copies back a version that the other site locked, retagged or made current',
    onPair({ near: locked, twoWay: true }, async (pair) => {
      const ids: (string | undefined)[] = []
      for (const key of ['a', 'a', 'b', 'b', 'c', 'c', 'd', 'd']) ids.push(await pair.put('near', key))
      await pair.days(2)
      await pair.paused(async () => {
        await pair.store.update('near', 'a', { versionId: ids[0], legalHold: true })
        await pair.store.update('near', 'b', { versionId: ids[2], tags: { keep: 'yes' } })
        await pair.store.remove('near', [{ key: 'c', versionId: ids[5] }])
        await pair.expire('far', { noncurrentDays: 1 })
        await pair.settle()
        expect(await pair.versions('far')).to.equal('a b c d')
      })
      for (const bucket of both) expect(await pair.versions(bucket)).to.equal('a a b b c d')
      expect(await pair.lag()).to.include({ parked: 0, conflicts: 3 })
    }),
  )
})

describe('a two-way resynchronization', () => {
  it(
    'keeps the deletes, puts and locks of both sites',
    onPair({ near: locked, twoWay: true }, async (pair) => {
      const ids: (string | undefined)[] = []
      for (const key of ['a', 'b', 'c']) ids.push(await pair.put('near', key))
      await pair.settle()
      await pair.paused(async () => {
        for (const bucket of both) await pair.configure(bucket, { feed: { maxAgeMs: 2000, maxChanges: 100 } })
        await pair.store.remove('near', [{ key: 'a', versionId: ids[0] }])
        await pair.store.remove('far', [
          { key: 'b', versionId: ids[1] },
          { key: 'c', versionId: ids[2] },
        ])
        await pair.store.update('near', 'c', { legalHold: true })
        for (const bucket of both) await pair.put(bucket, bucket)
        await pair.days(1)
      })
      for (const bucket of both) expect(await pair.versions(bucket)).to.equal('c far near')
    }),
  )
})

describe('an undelivered write from after time was set back', () => {
  for (const twoWay of [true, false]) {
    it(
      `survives ${twoWay ? 'a two-way resynchronization' : 'a forced failover'}`,
      onPair({ near: versioned, twoWay }, async (pair) => {
        const setClocks = (offsetMs: number): Promise<void> => {
          for (const { host } of pair.site.metas) host.wallOffsetMs = offsetMs
          return pair.site.sleep(6000)
        }
        await pair.put('near', 'old')
        await pair.settle()
        await pair.paused(async () => {
          await setClocks(-3_600_000)
          await pair.put('near', 'new')
          await setClocks(0)
          await (twoWay ? pair.configure('near', { feed: { maxAgeMs: 2000, maxChanges: 100 } }) : pair.promote())
          await pair.days(1)
        })
        await pair.days(1)
        for (const bucket of both) expect(await pair.versions(bucket)).to.equal(twoWay ? 'new old' : '-new new old')
      }),
    )
  }
})

describe('the lag of a broken rule', () => {
  it(
    'grows although no change waits',
    onPair({}, async (pair) => {
      await pair.store.replica.unpair('far')
      await pair.days(2)
      const { state, lagSeconds } = await pair.lag()
      expect([state, lagSeconds > 5]).to.deep.equal(['broken', true])
    }),
  )
})
