/** A rule whose destination has a policy without a delay. Repair is paused, so every stripe is one of the replicator. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Env } from '../../../src/ports/env.ts'
import { addRule } from '../../../src/replication/admin/add.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { ruleRunner } from '../../../src/replication/rule/runner.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { WanLink } from '../../../src/sdk/wan/wan-link.ts'
import { masterKeyOnly } from '../../../src/sim/cluster/meta-config.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { assertContent, logged } from '../../meta/control/erasure/kit.ts'
import { MiB, onCoded, simdKernel } from '../../sdk/write/stripes/kit.ts'
import { bucket, type StripeCluster } from '../../support/stripes.ts'

interface Copied {
  /** The data in the stripes of the destination. */
  readonly codedBytes: number
  readonly sentBytes: number
  readonly tookMs: number
}

/** Copies the bucket `near` to the coded bucket, and compares them. */
type Replicate = (objects: ReadonlyMap<string, Uint8Array>, bytesPerSecond?: number) => Promise<Copied>

function onRule(work: (cluster: StripeCluster, store: Store, replicate: Replicate) => Promise<void>) {
  const security = masterKeyOnly(nodeCrypto, new Seeded(1))
  const envs = new Map<string, Env>()
  let sentBytes = 0
  const env = (ports: Env, host: string): Env => {
    const count: Env['metrics']['count'] = (name, bytes = 0, labels) => {
      const isSent = name === 'holdfast_replicator_wire_bytes_total' && labels?.['direction'] === 'sent'
      if (isSent && labels['cluster'] === 'remote') sentBytes += bytes
    }
    const own = { ...ports, erasureKernel: simdKernel, crypto: nodeCrypto, metrics: { ...ports.metrics, count } }
    envs.set(host, own)
    return { ...own, security: /^m\d$/.test(host) ? security : undefined }
  }
  return onCoded({ env }, async (cluster, store) => {
    await store.buckets.create('near')
    await store.admin.repair.pause()
    await work(cluster, store, async (objects, bytesPerSecond = 0) => {
      const [own, stop, startMs] = [envs.get('writer') as Env, new AbortController(), cluster.world.nowMs]
      const ends = { source: { store, bucket: 'near' }, destination: { store, bucket }, remote: { meta: [] } }
      const rule = { ...ends, target: bucket, prefix: '', twoWay: false, deletes: true, bytesPerSecond }
      await addRule(rule, own.entropy, stop.signal)
      let clients = 0
      const open = (wan: WanLink): Store =>
        cluster.client(`link${++clients}`, { chunkBytes: limits.chunkBytesDefault, wan })
      const runners = { replication: ruleRunner(async (_remote, wan) => open(wan), open) }
      const running = new Supervisor({ env: own, store, holder: 'one', runners }).run(stop.signal)
      const copies = async () => (await store.buckets.list()).find(({ name }) => name === bucket)?.objects
      await cluster.until('all is copied', async () => (await copies()) === objects.size, 600_000, 500)
      const tookMs = cluster.world.nowMs - startMs
      stop.abort()
      await running
      for (const [key, bytes] of objects) {
        const [source, copy] = [await store.head('near', key), await store.head(bucket, key)]
        expect([copy.s3Etag, copy.encryption === undefined], key).to.eql([
          source.s3Etag,
          source.encryption === undefined,
        ])
        if (source.encryption === undefined && !source.parts) expect(copy.etag, key).to.equal(source.etag)
        await assertContent(store, key, bytes)
      }
      const { number } = cluster.leadership.context.points.bucket(bucket) ?? {}
      const data = (await cluster.stripes()).flatMap(({ record }) => (record.bucket === number ? record.data : []))
      return { codedBytes: data.reduce((sum, { length }) => sum + length, 0), sentBytes, tookMs }
    })
  })
}

describe('replication to a bucket whose policy has no delay', () => {
  it(
    'writes stripes of cut, fixed, encrypted and multipart objects, and keeps their etags',
    onRule(async (cluster, store, replicate) => {
      const keys = ['whole', 'cut', 'fixed', 'encrypted', 'parts']
      const objects = new Map(keys.map((key) => [key, cluster.content(2 * MiB)]))
      const of = (key: string): Uint8Array => objects.get(key) as Uint8Array
      await store.put('near', 'whole', of('whole'))
      await cluster.client('small', { chunkBytes: MiB / 4 }).put('near', 'fixed', of('fixed'))
      await store.put('near', 'encrypted', of('encrypted'), { encryption: 'cluster' })
      const upload = await store.uploads.create('near', 'parts')
      const parts = [0, 1].map((i) =>
        store.uploads.putPart(upload, i + 1, of('parts').subarray(i * MiB, (i + 1) * MiB)),
      )
      await store.uploads.complete(upload, await Promise.all(parts))
      await cluster.setPolicy('4+2', { name: 'near' })
      await cluster.sleep(300)
      await store.put('near', 'cut', of('cut'))
      const { codedBytes, sentBytes } = await replicate(objects)
      expect(codedBytes).to.be.within(10 * MiB, 10.1 * MiB)
      expect(sentBytes / (10 * MiB)).to.be.within(1.5, 1.62)
    }),
  )

  it(
    'keeps to the rate, and takes no member that waits for it for slow',
    onRule(async (cluster, store, replicate) => {
      const sizes = [MiB, 8 * MiB, MiB, MiB]
      const objects = new Map(sizes.map((size, i) => [`${i}`, cluster.content(size)]))
      for (const [key, bytes] of objects) await store.put('near', key, bytes)
      const { codedBytes, sentBytes, tookMs } = await replicate(objects, MiB / 4)
      expect([codedBytes, logged(cluster, 'stripe is stored as replicas')]).to.eql([11 * MiB, 0])
      expect(sentBytes / (11 * MiB)).to.be.within(1.5, 1.55)
      expect(sentBytes / tookMs).to.be.below(MiB / 4000)
    }),
  )

  it(
    'sends each byte once under a policy with a delay',
    onRule(async (cluster, store, replicate) => {
      const bytes = cluster.content(2 * MiB)
      await store.put('near', 'a', bytes)
      await cluster.setPolicy('4+2', { afterMs: 60_000 })
      const { codedBytes, sentBytes } = await replicate(new Map([['a', bytes]]))
      expect(codedBytes).to.equal(0)
      expect(sentBytes / bytes.length).to.be.within(1, 1.05)
    }),
  )
})
