/** The conversion queue and the first walk. These tests use no survey, because that reads the bucket. */

import assert from 'node:assert/strict'
import type { ConversionRecord } from '../../../../src/core/meta/conversion/schema.ts'
import { conversionOf } from '../../../../src/meta/control/erasure/queue-reader.ts'
import { bucket, chunkBytes, onStripes, StripeCluster } from '../../../support/stripes.ts'
import { type Step, withSteps } from './kit.ts'
import { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'

function queueOf(cluster: StripeCluster): ConversionRecord | undefined {
  const context = cluster.leader && cluster.leadership.context
  return context && conversionOf(context, context.points.bucket(bucket)?.number ?? 0)
}

function untilEmpty(cluster: StripeCluster): Promise<void> {
  return cluster.until(
    'the queue is empty',
    () => queueOf(cluster)?.cursor.range === 'end' && queueOf(cluster)?.objects === 0,
  )
}

/** Restarts the meta node. The result counts the object records that its next term lists. */
async function restart(cluster: StripeCluster): Promise<{ objects: number }> {
  const read = { objects: 0 }
  // oxlint-disable-next-line typescript/unbound-method
  const { insist } = LeaderContext.prototype
  cluster.metas[0]!.crash()
  // This is the first step of a term. The walk can end less than a millisecond later.
  LeaderContext.prototype.insist = function (this: LeaderContext, ...step) {
    LeaderContext.prototype.insist = insist
    const objects = this.queries.objects.bind(this.queries)
    this.queries.objects = async (...args) => {
      const found = await objects(...args)
      read.objects += found.length
      return found
    }
    return insist.apply(this, step)
  }
  cluster.metas[0]!.start()
  await cluster.ready().finally(() => (LeaderContext.prototype.insist = insist))
  return read
}

/** A new cluster takes the lowest version of its members, so they report each other as older until it is ready. */
async function foundAtVersion4(cluster: StripeCluster): Promise<void> {
  await cluster.until('the members run', () => cluster.metas.every(({ node }) => node !== undefined), 1000, 1)
  let isOlder = true
  for (const { node } of cluster.metas) {
    const status = node!.status.bind(node)
    node!.status = () =>
      isOlder ? { ...status(), peers: status().peers.map((peer) => ({ ...peer, versionMax: 4 })) } : status()
  }
  await cluster.ready()
  isOlder = false
}

describe('the conversion queue', () => {
  it('begins with the upgrade, before which walks find the objects', () => {
    const cluster = new StripeCluster({ metas: 3 })
    return cluster.run(async () => {
      await foundAtVersion4(cluster)
      await cluster.store.buckets.create(bucket)
      await cluster.setPolicy('4+2', { afterMs: 1000 })
      await cluster.put('walked', 4)
      await cluster.until('it is converted', async () => (await cluster.stripes()).length === 1)
      await cluster.put('young', 4)
      assert.equal(queueOf(cluster), undefined)
      await cluster.store.admin.version.raise()
      await untilEmpty(cluster)
      assert.equal((await cluster.stripes()).length, 2)
    })
  })

  it(
    'converts new objects after an election without listing the bucket',
    onStripes({}, async (cluster) => {
      await cluster.setPolicy('4+2', { afterMs: 1500 })
      await untilEmpty(cluster)
      await cluster.put('before', 4)
      const read = await restart(cluster)
      await cluster.put('after', 4)
      await untilEmpty(cluster)
      assert.deepEqual([(await cluster.stripes()).length, read.objects], [2, 0])
    }),
  )

  it(
    'continues the first walk at its cursor, and shows its progress',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 2)
      await Promise.all(
        Array.from({ length: 299 }, (_, i) => cluster.store.copy({ bucket, key: 'a' }, { bucket, key: `a${i}` })),
      )
      let advances = 0
      const holdSecond = ({ name }: Step): Promise<void> | undefined =>
        name === 'advanceConversion' && ++advances === 2 ? new Promise(() => undefined) : undefined
      await withSteps(holdSecond, async () => {
        await cluster.setPolicy('4+2', { afterMs: 3_600_000 })
        await cluster.until('the walk is held', () => advances === 2)
      })
      const [shown] = (await cluster.store.erasure.status(bucket)).buckets
      assert.deepEqual(shown?.walk, { objects: 256, totalObjects: 300 })
      const read = await restart(cluster)
      await cluster.until('the walk has ended', () => queueOf(cluster)?.cursor.range === 'end')
      assert.deepEqual([read.objects, queueOf(cluster)?.objects], [300 - 256, 300])
      await cluster.setPolicy('off')
      await cluster.until('the queue is gone', () => queueOf(cluster) === undefined)
    }),
  )

  it(
    'holds only the versions that exist',
    onStripes({}, async (cluster) => {
      const { store } = cluster
      await cluster.setPolicy('4+2', { afterMs: 3_600_000 })
      await untilEmpty(cluster)
      for (const key of ['replaced', 'replaced', 'deleted']) await cluster.put(key, 2)
      await cluster.put('small', 1)
      await store.update(bucket, 'deleted', { tags: { seen: 'yes' } })
      await store.delete(bucket, 'deleted')
      await store.buckets.configure(bucket, { versioning: 'Enabled' })
      await cluster.put('replaced', 3)
      assert.deepEqual((await store.erasure.status(bucket)).buckets[0]?.queued, { objects: 2, bytes: 5 * chunkBytes })
    }),
  )

  it(
    'keeps a shared object across an election, until its copy is gone',
    onStripes({}, async (cluster) => {
      await cluster.store.buckets.create('plain')
      await cluster.put('a', 4)
      await cluster.store.copy({ bucket, key: 'a' }, { bucket: 'plain', key: 'a' })
      await cluster.setPolicy('4+2')
      await untilEmpty(cluster)
      assert.equal(queueOf(cluster)?.parked, 1)
      await restart(cluster)
      await cluster.store.delete('plain', 'a')
      await cluster.until('nothing is parked', () => queueOf(cluster)?.parked === 0)
      assert.equal((await cluster.stripes()).length, 1)
    }),
  )

  it(
    'converts the stripes of several objects at once, also under a rate limit',
    onStripes({}, async (cluster) => {
      for (const key of 'abcd') await cluster.put(key, 4, { write: 'all' })
      await cluster.store.admin.repair.set({ rateMax: 2 ** 30 })
      let proofs = 0
      const meet = async ({ name }: Step): Promise<void> => {
        if (name === 'proof' && ++proofs < 4) await cluster.until('four stripes are in flight', () => proofs >= 4, 5000)
      }
      await withSteps(meet, () => cluster.setPolicy('4+2').then(() => untilEmpty(cluster)))
      assert.equal(proofs, 4)
    }),
  )
})
