/** The return of stripes to replicas when a bucket loses its policy. */

import assert from 'node:assert/strict'
import type { MetaHost } from '../../../../src/sim/cluster/meta-host.ts'
import { bucket, onStripes, type StripeCluster } from '../../../support/stripes.ts'
import { assertContent, atStep, logged, stored, untilBlocked, untilStored, withSteps } from './kit.ts'

function untilNoStripe(cluster: StripeCluster): Promise<void> {
  return cluster.until(
    'no stripe is left',
    async () => cluster.leader !== undefined && (await cluster.stripes()).length === 0,
  )
}

describe('turning erasure coding off', () => {
  it(
    'makes three replicas, a few stripes at a time, and frees the parity',
    onStripes({}, async (cluster) => {
      const bytes = await cluster.put('a', 48)
      await cluster.convert()
      let [open, most] = [0, 0]
      const count = ({ name }: { name: string }): void => {
        open += Number(name === 'unsealStripe') - Number(name === 'dropStripe')
        most = Math.max(most, open)
      }
      await withSteps(count, async () => {
        await cluster.setPolicy('off')
        await untilNoStripe(cluster)
      })
      assert.equal(most, 8)
      await untilStored(cluster, 3 * 48)
      assert.equal(new Set(stored(cluster)).size, 48)
      await assertContent(cluster.store, 'a', bytes)
    }),
  )

  it(
    'finishes each batch before the next when repair is slow',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 48)
      await cluster.convert()
      await cluster.store.admin.repair.set({ rateMax: 2 ** 20 })
      let [open, most] = [0, 0]
      const count = ({ name }: { name: string }): void => {
        open += Number(name === 'unsealStripe') - Number(name === 'dropStripe')
        most = Math.max(most, open)
      }
      await withSteps(count, async () => {
        await cluster.setPolicy('off')
        await cluster.until('no stripe is left', async () => {
          assert.equal((await cluster.survey()).blocked, '')
          return (await cluster.stripes()).length === 0
        })
      })
      assert.equal(most, 8)
    }),
  )

  it(
    'keeps the parity until the new replicas have been read',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      const [stripe] = await cluster.convert()
      const chunk = stripe?.members[0]?.id ?? 0
      let hasRotted = false
      await withSteps(
        ({ name, node = '', body }) => {
          const isRead = body?.check?.ids?.includes(chunk) === true && cluster.holders(chunk).length === 3
          if (name === 'check' && isRead && !hasRotted) hasRotted = cluster.node(node).disks[0]?.rot(chunk) === true
        },
        async () => {
          await cluster.setPolicy('off')
          await untilNoStripe(cluster)
        },
      )
      assert.equal(logged(cluster, 'stripe keeps its parity'), 1)
      assert.equal(cluster.holders(chunk).length, 3)
    }),
  )

  it(
    'waits for room for the replicas',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.convert()
      const { topology } = cluster.leadership
      topology.roomForMoves = () => 0
      await cluster.setPolicy('off')
      await untilBlocked(cluster, /room for the replicas/)
      assert.equal((await cluster.stripes())[0]?.record.isUnsealing, false)
      Reflect.deleteProperty(topology, 'roomForMoves')
      await untilNoStripe(cluster)
    }),
  )

  it(
    'leaves the stripes of a deleted object to the collector',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.convert()
      await cluster.store.delete(bucket, 'a')
      const steps: string[] = []
      await withSteps(
        ({ name }) => void steps.push(name),
        async () => {
          await cluster.setPolicy('off')
          await untilNoStripe(cluster)
        },
      )
      assert.ok(!steps.includes('unsealStripe'))
    }),
  )

  it(
    'also happens for a deleted bucket whose object has a copy elsewhere',
    onStripes({}, async (cluster) => {
      const { store } = cluster
      const bytes = await cluster.put('a', 4)
      await cluster.convert()
      await store.buckets.create('plain')
      await store.copy({ bucket, key: 'a' }, { bucket: 'plain', key: 'a' })
      await store.delete(bucket, 'a')
      await store.buckets.delete(bucket)
      await untilNoStripe(cluster)
      await untilStored(cluster, 12)
      await assertContent(store, 'a', bytes, 'plain')
    }),
  )

  it(
    'is finished by a new leader, which converts anew if the policy is back',
    onStripes({ metas: 3 }, async (cluster) => {
      const bytes = await cluster.put('a', 4)
      const [before] = await cluster.convert()
      let old: MetaHost | undefined
      const change = async (): Promise<void> => {
        await cluster.setPolicy('2+2')
        old = cluster.leader
        old?.crash()
      }
      await atStep('dropStripe', change, async () => {
        await cluster.setPolicy('off')
        await cluster.until('the leader has crashed', () => old !== undefined)
      })
      await cluster.ready()
      const stripes = await cluster.convert('2+2')
      assert.deepEqual(
        stripes.map(({ k, id }) => [k, id === before?.id]),
        [
          [2, false],
          [2, false],
        ],
      )
      await untilStored(cluster, 8)
      await assertContent(cluster.store, 'a', bytes)
    }),
  )
})
