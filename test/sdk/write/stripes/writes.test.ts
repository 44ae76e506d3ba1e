/** Puts that are stored as stripes at once, and what they do when that fails. */

import { expect } from 'chai'
import type { ErasureKernel } from '../../../../src/ports/compute/erasure-kernel.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { assertContent, logged, stored, untilStored, widths } from '../../../meta/control/erasure/kit.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { bucket, chunkBytes, type StripeCluster } from '../../../support/stripes.ts'
import { MiB, onCoded, simdKernel, streamOf } from './kit.ts'

const storedBytes = async (cluster: StripeCluster): Promise<number> =>
  (await cluster.stripes()).flatMap(({ record }) => record.data).reduce((sum, { length }) => sum + length, 0)

/** Twenty chunks of 64 KiB. `fault` runs when the writer has read this many of them. */
async function putDuring(cluster: StripeCluster, chunks: number, fault: () => void, store: Store = cluster.store) {
  const bytes = cluster.content(20 * chunkBytes)
  const body = streamOf(bytes, chunkBytes, async (at) => {
    if (at !== chunks * chunkBytes) return
    await cluster.sleep(200)
    fault()
  })
  const result = await store.put(bucket, 'a', body, { size: bytes.length })
  await assertContent(store, 'a', bytes)
  return { bytes, result }
}

describe('a put to a bucket whose policy has no delay', () => {
  for (const [what, size, isKnown, stripes] of [
    ['1 MB', 1_000_000, true, 1],
    ['21 MiB', 21 * MiB, true, 3],
    ['9 MiB of unknown size', 9 * MiB, false, 2],
  ] as const) {
    it(
      `stores ${what} as stripes at once, which survive a machine (erasure rule 18)`,
      onCoded({}, async (cluster, store) => {
        const bytes = cluster.content(size)
        const { durable, zones, etag } = await store.put(bucket, 'a', isKnown ? bytes : streamOf(bytes, MiB))
        expect([durable, zones, await storedBytes(cluster)]).to.eql([3, 2, size])
        expect(widths(await cluster.stripes())).to.eql(Array(stripes).fill('4+2'))
        expect(stored(cluster)).to.have.length(6 * stripes)
        await store.buckets.create('plain')
        expect((await store.put('plain', 'a', bytes)).etag).to.equal(etag)
        cluster.node('s2').crash()
        await assertContent(store, 'a', bytes)
      }),
    )
  }

  it(
    'stores replicas below 1 MB, with more replicas than the scheme equals, and under a policy with a delay',
    onCoded({ nodes: 4 }, async (cluster, store) => {
      await store.put(bucket, 'small', cluster.content(999_999))
      await store.put(bucket, 'safer', cluster.content(MiB), { replicas: 4 })
      await cluster.setPolicy('4+2', { afterMs: 3_600_000 })
      await cluster.sleep(300)
      await store.put(bucket, 'later', cluster.content(MiB))
      expect(await cluster.stripes()).to.eql([])
    }),
  )

  it(
    'keeps each stripe within its part, and frees the parity of a replaced part',
    onCoded({}, async (cluster, store) => {
      const upload = await store.uploads.create(bucket, 'a')
      const bytes = cluster.content(8 * MiB)
      await store.uploads.putPart(upload, 900, cluster.content(MiB))
      const part = await store.uploads.putPart(upload, 900, bytes)
      await store.uploads.complete(upload, [part])
      await cluster.until('the first part is dropped', async () => (await cluster.stripes()).length === 1, 600_000)
      expect([widths(await cluster.stripes()), await storedBytes(cluster)]).to.eql([['4+2'], bytes.length])
      cluster.node('s1').crash()
      await assertContent(store, 'a', bytes)
    }),
  )

  for (const chunks of [1, 3, 4, 18, 20]) {
    it(
      `survives the loss of a machine after ${chunks} chunks, and ends up coded (erasure rule 19)`,
      onCoded({}, async (cluster) => {
        const { bytes, result } = await putDuring(cluster, chunks, () => cluster.node('s3').crash())
        expect(result.durable).to.be.at.least(2)
        cluster.node('s3').start()
        await cluster.ready()
        await cluster.converted()
        await cluster.store.close()
        await untilStored(cluster, 30)
        cluster.node('s1').crash()
        await assertContent(cluster.client('reader'), 'a', bytes)
      }),
    )
  }

  it(
    'survives the restart of one machine and then the loss of another (erasure rule 19)',
    onCoded({}, async (cluster) => {
      const bytes = cluster.content(20 * chunkBytes)
      const body = streamOf(bytes, chunkBytes, async (at) => {
        if (at === 2 * chunkBytes) cluster.node('s1').crash()
        if (at === 6 * chunkBytes) {
          await cluster.sleep(10_000)
          cluster.node('s1').start()
          await cluster.ready()
          await cluster.sleep(60_000)
        }
        if (at !== bytes.length) return
        await cluster.sleep(1000)
        cluster.node('s2').crash()
        await cluster.sleep(30_000)
      })
      await cluster.store.put(bucket, 'a', body, { size: bytes.length })
      expect(logged(cluster, 'stripe is stored as replicas')).to.equal(1)
      await assertContent(cluster.store, 'a', bytes)
    }),
  )

  it(
    'sends a member to a spare disk if the cluster has one',
    onCoded({ nodes: 7, disksPerNode: 1, zones: 1 }, async (cluster) => {
      await putDuring(cluster, 1, () => {
        const empty = cluster.storages.find(({ disks }) => disks[0]?.intactIds().length === 0)
        empty?.crash()
      })
      expect([widths(await cluster.stripes()), logged(cluster, 'stripe is stored as replicas')]).to.eql([
        Array(5).fill('4+2'),
        0,
      ])
    }),
  )

  it(
    'stores replicas if the policy ends before the commit, and gives up its parity at once',
    onCoded({}, async (cluster) => {
      // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
      const { result } = await putDuring(cluster, 18, () => void cluster.setPolicy('off'))
      expect([result.durable, await cluster.stripes()]).to.eql([3, []])
      // The lease is still open then.
      await cluster.until('only the data is left', () => new Set(stored(cluster)).size === 20, 5000)
    }),
  )

  it('commits no stripe from a kernel that flips a bit (erasure rule 20)', () => {
    const faulty: ErasureKernel = {
      addProducts: (target, sources, factors) => {
        simdKernel.addProducts(target, sources, factors)
        target[777] = (target[777] as number) ^ (factors[0] as number)
      },
    }
    const errors: string[] = []
    return onCoded(
      {
        env: (env, host) =>
          host === 'writer'
            ? { ...env, erasureKernel: faulty, log: { ...env.log, error: (event) => void errors.push(event) } }
            : { ...env, erasureKernel: simdKernel },
      },
      async (cluster, store) => {
        const bytes = cluster.content(MiB)
        await store.put(bucket, 'a', bytes)
        expect([errors, await cluster.stripes()]).to.eql([['parity of a new stripe is wrong'], []])
        await cluster.converted()
        cluster.node('s1').crash()
        await assertContent(cluster.store, 'a', bytes)
      },
    )()
  })

  it(
    'refuses a staged stripe without a spare member under the write concern all',
    onCoded({}, async (cluster) => {
      const bytes = cluster.content(516 * chunkBytes)
      const body = streamOf(bytes, chunkBytes, async (at) => {
        if (at !== bytes.length) return
        await cluster.until('the first page is staged', async () => (await cluster.stripes()).length === 128)
        cluster.node('s3').crash()
        await cluster.sleep(30_000)
      })
      const options = { size: bytes.length, replicas: 2, write: 'all' } as const
      expect(await codeOf(cluster.store.put(bucket, 'a', body, options))).to.equal('FENCED')
    }),
  )

  it(
    'stages the stripes of a long upload, and commits them after the loss of a machine',
    onCoded({}, async (cluster) => {
      const bytes = cluster.content(530 * chunkBytes)
      const body = streamOf(bytes, chunkBytes, async (at) => {
        if (at !== 520 * chunkBytes) return
        await cluster.until('the first page is staged', async () => (await cluster.stripes()).length === 128)
        cluster.node('s3').crash()
        await cluster.sleep(30_000)
      })
      const { durable } = await cluster.store.put(bucket, 'a', body, { size: bytes.length })
      expect(durable, 'the staged stripes have no spare member').to.equal(1)
      await assertContent(cluster.store, 'a', bytes)
    }),
  )
})
