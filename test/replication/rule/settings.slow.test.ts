/** The settings of a bucket that receives copies. */

import { expect } from 'chai'
import { retentionModes } from '../../../src/model/objects/attributes.ts'
import { locked, onPair, versioned } from './pair.ts'

describe("a destination's settings", () => {
  for (const mode of retentionModes) {
    const far = { objectLock: { defaultRetention: { mode, days: 30 } } }
    for (const twoWay of [false, true]) {
      it(
        `give ${twoWay ? 'two-way' : 'one-way'} copies a ${mode} retention that the source cannot lift`,
        onPair({ near: locked, far, twoWay }, async (pair) => {
          const earliest = pair.date(30)
          const versionId = await pair.put('near', 'a')
          await pair.settle()
          await pair.store.update('near', 'a', { tags: { a: 'b' }, retention: null })
          expect(await pair.differences()).to.equal(0)
          await pair.store.remove('near', [{ key: 'a', versionId }])
          await pair.settle()
          const { retention, tags } = await pair.store.head('far', 'a')
          expect([retention?.mode, tags]).to.deep.equal([mode, { a: 'b' }])
          expect(retention?.untilMs).to.be.within(earliest, pair.date(30))
          expect(await pair.lag()).to.include({ parked: 1 })
        }),
      )
    }
  }

  it(
    'leave the storage class of a copy as it is',
    onPair({}, async (pair) => {
      await pair.put('near', 'a', { headers: { 'x-amz-storage-class': 'STANDARD_IA' } })
      await pair.settle()
      expect((await pair.store.listPage('far')).entries[0]?.storageClass).to.equal('STANDARD_IA')
    }),
  )

  it(
    'accept default encryption as the first use of the master key',
    onPair({}, async (pair) => {
      await pair.configure('far', { encryption: 'cluster' })
      expect((await pair.store.buckets.get('far')).config.encryption).to.equal('cluster')
    }),
  )

  for (const twoWay of [false, true]) {
    it(
      `take MinIO compatibility from the source ${twoWay ? 'only when a two-way rule is added' : 'whenever it changes'}`,
      onPair({ near: { ...versioned, minioCompatible: true }, far: versioned, twoWay }, async (pair) => {
        const isOn = async (bucket: string) => (await pair.store.buckets.get(bucket)).config.minioCompatible === true
        expect(await isOn('far')).to.equal(true)
        await pair.configure('near', { minioCompatible: null })
        await pair.put('near', '/a')
        await pair.site.sleep(20_000)
        expect([await isOn('near'), await isOn('far')]).to.deep.equal([false, twoWay])
        expect(await pair.lag()).to.include({ parked: Number(twoWay) })
      }),
    )
  }

  const vault = { objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } } as const
  for (const [what, far] of [
    ['versioning', versioned],
    ['a default retention', vault],
  ] as const) {
    it(
      `keep what a source without versioning replaces or deletes, with ${what}`,
      onPair({ far }, async (pair) => {
        const put = () => pair.put('near', 'a')
        const seen: string[] = []
        for (const change of [put, put, () => pair.store.delete('near', 'a'), put]) {
          await change()
          expect(await pair.differences()).to.equal(0)
          seen.push(await pair.versions('far'))
        }
        expect(seen).to.deep.equal(['a', 'a a', '-a a a', 'a -a a a'])
        await pair.failOver()
      }),
    )
  }

  for (const [near, expected] of [
    [{}, 'put tag'],
    [versioned, '-old old put put tag'],
  ] as const) {
    it(
      `expire copies and give way to later changes, ${near === versioned ? 'with' : 'without'} versioning`,
      onPair({ near, deletes: false }, async (pair) => {
        const tags = { scratch: 'yes' }
        for (const key of ['old', 'put', 'tag']) await pair.put('near', key, { tags })
        await pair.paused(async () => {
          await pair.put('near', 'put')
          await pair.store.update('near', 'tag', { tags: {} })
          await pair.expire('far', { expireDays: 1, filter: { tags } })
          await pair.days(2)
          expect((await pair.store.listPage('far')).entries).to.deep.equal([])
        })
        expect([await pair.versions('far'), await pair.differences()]).to.deep.equal([expected, 0])
      }),
    )
  }

  it(
    "do not carry a replica's expiry to the former primary",
    onPair({}, async (pair) => {
      await pair.put('near', 'a')
      await pair.expire('far')
      await pair.days(3)
      await pair.paused(() => pair.promote())
      expect(await pair.lag()).to.deep.include({ state: 'following', directions: ['in'] })
      expect([await pair.versions('near'), await pair.versions('far')]).to.deep.equal(['a', ''])
    }),
  )

  it(
    'replicate a kept version after a failover only once a user restores it',
    onPair({ far: versioned }, async (pair) => {
      const { store } = pair
      for (const key of ['restored', 'tagged']) await pair.put('near', key)
      await pair.settle()
      for (const key of ['restored', 'tagged']) await store.delete('near', key)
      await pair.failOver()
      const [marker] = (await store.listVersions('far')).entries
      await store.remove('far', [{ key: 'restored', versionId: marker?.versionId }])
      await store.update('far', 'tagged', { versionId: 'null', tags: { a: 'b' } })
      await pair.settle()
      expect([await pair.versions('near'), await pair.differences()]).to.deep.equal(['restored', 0])
      await pair.failOver()
    }),
  )

  it(
    "cannot suspend a replica's versioning",
    onPair({ near: versioned }, async (pair) => {
      expect(await pair.configure('far', { versioning: 'Suspended' }).catch(String)).to.include('cannot suspend')
    }),
  )
})
