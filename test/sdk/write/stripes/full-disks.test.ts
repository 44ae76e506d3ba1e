/** Writers that encode, on disks that are nearly full. */

import { expect } from 'chai'
import { concatBytes } from '../../../../src/base/bytes.ts'
import { assertContent } from '../../../meta/control/erasure/kit.ts'
import { capacityBytes, diskBytes, diskSizes, onSmallDisks } from '../../../support/erasure/full.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { bucket, type StripeCluster } from '../../../support/stripes.ts'
import { codedBytesOf, MiB, onCoded, simdKernel } from './kit.ts'

const env = <Env extends object>(ports: Env): Env => ({ ...ports, erasureKernel: simdKernel })

/** The objects of the bucket that were not all stripes when their put returned. */
async function putAll(cluster: StripeCluster, keys: readonly string[]): Promise<string[]> {
  const writer = cluster.client('overwriter', { chunkBytes: MiB / 4 })
  const replicated: string[] = []
  for (const key of keys) {
    const newest = (await cluster.stripes()).at(-1)?.id ?? 0
    await writer.put(bucket, key, cluster.content(4 * MiB))
    if ((await cluster.stripes()).filter(({ id }) => id > newest).length < 4) replicated.push(key)
    // The disks are so small that they would otherwise fill between two heartbeats.
    await cluster.sleep(100)
  }
  return replicated
}

describe('a writer that encodes, on full disks', () => {
  it(
    'waits for the space of deleted data instead of storing replicas (erasure rule 21)',
    onCoded({ capacityBytes, diskSizes }, async (cluster) => {
      const keys = Array.from({ length: 30 }, (_, i) => `${i % 12}`)
      expect(await putAll(cluster, keys)).to.eql([])
      expect(await codedBytesOf(cluster)).to.be.at.least(3 * diskBytes)
    }),
  )

  it(
    'stores replicas at once while one disk is full and the others have ample space (erasure rule 19)',
    onCoded({}, async (cluster, store) => {
      await store.put(bucket, 'first', cluster.content(MiB))
      cluster.node('s2').devices[0]?.fill(0)
      for (const key of ['unnoticed', 'known']) {
        const [bytes, startMs] = [cluster.content(9 * MiB), cluster.world.nowMs]
        const { durable } = await store.put(bucket, key, bytes, { write: 'all' })
        expect([durable, cluster.world.nowMs - startMs < 2500], key).to.eql([3, true])
        await assertContent(store, key, bytes)
        await cluster.sleep(7000)
      }
    }),
  )

  it(
    'refuses a part, and keeps the others, if a fault has left replicas in a large upload',
    onCoded({ capacityBytes, diskSizes }, async (cluster) => {
      const { uploads } = cluster.client('uploader', { chunkBytes: MiB / 4 })
      const upload = await uploads.create(bucket, 'large')
      const bodies = Array.from({ length: (0.875 * 4 * diskBytes) / (2 * MiB) }, () => cluster.content(2 * MiB))
      const parts: Awaited<ReturnType<typeof uploads.putPart>>[] = []
      const putUpTo = async (count: number): Promise<void> => {
        for (const body of bodies.slice(parts.length, count)) {
          parts.push(await uploads.putPart(upload, parts.length + 1, body))
          await cluster.sleep(100)
        }
      }
      cluster.node('s2').crash()
      await putUpTo(12)
      cluster.node('s2').start()
      await cluster.sleep(30_000)
      const refusal = await failureOf(putUpTo(bodies.length))
      expect([refusal.code, refusal.outcome]).to.eql(['NO_SPACE', 'definite'])
      await uploads.complete(upload, parts, { partBytesMin: 0 })
      await cluster.converted()
      expect(await codedBytesOf(cluster)).to.equal(parts.length * 2 * MiB)
      await assertContent(cluster.store, 'large', concatBytes(bodies.slice(0, parts.length)))
    }),
  )

  it(
    'goes on with two replicas while a machine stays full (erasure rule 19)',
    onSmallDisks(
      async (cluster, filler) => {
        await cluster.setPolicy('4+2')
        await filler.fill(2 * MiB)
        for (const device of cluster.node('s2').devices) device.fill(0)
        const startMs = cluster.world.nowMs
        await filler.fill(10 * MiB)
        expect(filler.bytes).to.equal(10 * MiB)
        expect(cluster.world.nowMs - startMs).to.be.below(15_000)
      },
      { env },
    ),
  )
})
