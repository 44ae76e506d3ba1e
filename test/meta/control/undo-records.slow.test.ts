/** Which bucket yields when undo keeps too many records, in virtual time. */

import { expect } from 'chai'
import { weekMs } from '../../sdk/rewind/kit.ts'
import { SecureCluster } from '../../storage/access/kit.ts'

const hourMs = 3_600_000
/** The peak of the live versions is rounded up to 4,096. */
const limit = 4096 + 400

async function start() {
  const cluster = new SecureCluster('off', 1, { undoSpareRecords: 400 })
  const store = await cluster.start()
  await cluster.run(store.admin.undo.set({ periodMs: weekMs }))
  await cluster.run(store.put('photos', 'empty', ''))
  const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`)
  const fill = async (bucket: string, count: number): Promise<void> => {
    const from = { fromBucket: 'photos', fromKey: 'empty' }
    await cluster.run(store.commit(keysOf(count).map((key) => ({ copy: { ...from, bucket, key } }))))
    await cluster.pass(5)
  }
  const empty = (bucket: string, count: number) =>
    cluster.run(
      store.remove(
        bucket,
        keysOf(count).map((key) => ({ key })),
      ),
    )
  const create = (bucket: string) => cluster.run(store.buckets.create(bucket))
  /** A delete of all objects. Under 50, it raises no alert. */
  const lose = async (bucket: string, count: number): Promise<void> => {
    await create(bucket)
    await fill(bucket, count)
    await cluster.pass(2000)
    await empty(bucket, count)
  }
  /** The kept versions of these buckets, after the limit was applied. */
  const kept = async (...names: string[]): Promise<unknown[]> => {
    await cluster.pass(25_000)
    const { buckets } = await cluster.run(store.admin.undo.get())
    expect(buckets.reduce((sum, { objects }) => sum + objects, 0)).to.be.within(limit - 200, limit)
    return names.map((name) => buckets.find((one) => one.name === name)?.objects)
  }
  return { cluster, store, fill, empty, create, lose, kept }
}

describe('the limit of kept records', () => {
  it('takes from the bucket that keeps replacing objects, although it has a mass delete of its own', async () => {
    const { cluster, store, fill, create, lose, kept } = await start()
    await lose('small', 40)
    await lose('large', 120)
    await create('churn')
    for (let round = 0; round < 50; round++) await fill('churn', 100)
    expect(await kept('small', 'large')).to.eql([40, 120])
    const finding = async () =>
      (await cluster.run(store.admin.status())).notices.find(({ code }) => code === 'UNDO_SHORT')
    expect((await finding())?.summary).to.include('in a bucket, because the metadata')
    await cluster.run(store.admin.undo.set({ bucket: 'churn', periodMs: hourMs }))
    await cluster.pass(hourMs)
    expect(await finding(), 'the finding after a whole period').to.equal(undefined)
  })

  for (const removes of [true, false]) {
    it(`takes from many buckets that a client fills${removes ? ', empties and removes' : ' and empties'}`, async () => {
      const { cluster, store, fill, empty, create, lose, kept } = await start()
      await lose('small', 40)
      await lose('removed', 120)
      await cluster.run(store.buckets.delete('removed'))
      for (let round = 0; round < 100; round++) {
        const bucket = `junk-${round}`
        await create(bucket)
        await fill(bucket, 48)
        await empty(bucket, 48)
        if (removes) await cluster.run(store.buckets.delete(bucket))
      }
      expect(await kept('small', 'removed')).to.eql([40, 120])
    })
  }
})
