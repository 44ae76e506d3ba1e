/** A download that makes progress outlives its object (rule 13). */

import assert from 'node:assert/strict'
import { capabilityLifeMs } from '../../../../src/core/capability/keys.ts'
import { createClient } from '../../../../src/sdk/client.ts'
import { metaCalls } from '../../../../src/wire/methods.ts'
import { SecureCluster } from '../../../storage/access/kit.ts'
import { content } from '../../../support/content.ts'
import { bucket, chunkBytes, type StripeCluster } from '../../../support/stripes.ts'
import { begin, onShortGrace, partBytes, pauseMs, putMultipart, storedChunks, untilChunks } from './kit.ts'

async function beginAndDelete({ store }: StripeCluster, idleMs?: number): ReturnType<typeof begin> {
  const finish = await begin((await store.get(bucket, 'a')).stream({ idleMs }))
  await store.delete(bucket, 'a')
  return finish
}

describe('the claim of a download', () => {
  it(
    'keeps a replaced object, and no other, until the download ends',
    onShortGrace({}, async (cluster) => {
      const bytes = await cluster.put('a', 12)
      const finish = await begin((await cluster.store.get(bucket, 'a')).stream())
      await cluster.put('a', 5)
      await cluster.put('a', 1)
      await cluster.sleep(pauseMs)
      assert.equal(storedChunks(cluster), 13)
      await finish(bytes)
      await untilChunks(cluster, 1, 5000)
    }),
  )

  it(
    'keeps the pages and parts of a multipart object for a range',
    onShortGrace({}, async (cluster) => {
      const bytes = content(1, 520 * partBytes)
      await putMultipart(cluster.store, 'a', bytes)
      const object = await cluster.store.get(bucket, 'a')
      const finish = await begin(object.range(7, 9 * partBytes).stream())
      await cluster.store.delete(bucket, 'a')
      await cluster.sleep(pauseMs)
      await finish(bytes.subarray(7, 9 * partBytes + 1))
      for (let at = 510 * partBytes; at < bytes.length; at += partBytes) {
        await cluster.sleep(5000)
        assert.deepEqual([...(await object.range(at, at + 9).bytes())], [...bytes.subarray(at, at + 10)])
      }
      await cluster.sleep(20_000)
      assert.equal(storedChunks(cluster), 0)
    }),
  )

  for (const fault of ['crashes', 'restarts with all meta nodes'] as const) {
    it(
      `outlasts a leader that ${fault}`,
      onShortGrace({ metas: 3 }, async (cluster) => {
        const bytes = await cluster.put('a', 12)
        const finish = await beginAndDelete(cluster)
        await cluster.sleep(5000)
        const victims = cluster.metas.filter((meta) => fault !== 'crashes' || meta === cluster.leader)
        for (const meta of victims) meta.crash()
        await cluster.sleep(pauseMs)
        for (const meta of victims) meta.start()
        await cluster.sleep(20_000)
        await finish(bytes)
        await untilChunks(cluster, 0)
      }),
    )
  }

  it(
    'follows replicas that all move',
    onShortGrace({}, async (cluster) => {
      const bytes = await cluster.put('a', 12)
      const finish = await beginAndDelete(cluster)
      for (const old of cluster.storages.slice()) {
        cluster.addNode(old.zone)
        old.crash()
        await cluster.sleep(20_000)
      }
      await finish(bytes)
    }),
  )

  it(
    'keeps the stripes of a coded object for a degraded read',
    onShortGrace({ nodes: 6 }, async (cluster) => {
      const bytes = await cluster.put('a', 16)
      await cluster.convert()
      const finish = await beginAndDelete(cluster)
      await cluster.sleep(pauseMs)
      for (const id of ['s1', 's2']) cluster.node(id).crash()
      await finish(bytes)
    }),
  )

  it(
    'keeps a snapshot that is deleted during its export',
    onShortGrace({}, async (cluster) => {
      const { volumes } = cluster.store
      const bytes = cluster.content(2 * chunkBytes)
      await volumes.create('vm', { size: 2 ** 24 })
      const volume = await volumes.open('vm')
      await volume.write(0, bytes)
      await volume.close()
      await volumes.snapshot('vm', 'monday')
      const snapshot = await cluster.client('c2').volumes.open('vm@monday', { keep: true })
      for (const name of ['vm@monday', 'vm']) await volumes.delete(name)
      await cluster.sleep(pauseMs)
      assert.ok(Buffer.from(await snapshot.read(0, bytes.length)).equals(bytes))
      await snapshot.close()
      await untilChunks(cluster, 0)
    }),
  )

  it(
    'ends when the reader stalls',
    onShortGrace({}, async (cluster) => {
      const bytes = await cluster.put('a', 12)
      const finish = await beginAndDelete(cluster, 20_000)
      await cluster.sleep(15_000)
      assert.equal(storedChunks(cluster), 12)
      await untilChunks(cluster, 0)
      await assert.rejects(finish(bytes), { code: 'CHANGED' })
    }),
  )

  it(
    'is not made by short reads',
    onShortGrace({}, async (cluster) => {
      await cluster.put('a', 12)
      let calls = 0
      cluster.leadership.claims.downloads.keep = () => void calls++
      for (let i = 0; i < 8; i++) {
        const object = await cluster.store.get(bucket, 'a')
        await object.range(5, 99).bytes()
        await (await begin(object.stream()))(await object.bytes())
        await cluster.sleep(70)
      }
      assert.equal(calls, 0)
      await beginAndDelete(cluster)
      await cluster.until('a long read claims', () => calls > 0, 1000)
    }),
  )
})

describe('the claim of a download on a secure cluster', () => {
  const bytes = content(2, 40 * chunkBytes)

  /** A user begins to read an encrypted version, which is then removed. */
  async function start() {
    const cluster = new SecureCluster('required', 1, { gcGraceMs: 1000 })
    const admin = await cluster.start()
    const credentials = await cluster.run(admin.access.users.add('ann'))
    await cluster.run(admin.access.grant('ann', 'read', 'photos/'))
    await cluster.run(admin.buckets.configure(bucket, { versioning: 'Enabled' }))
    const { versionId } = await cluster.run(admin.put(bucket, 'a', bytes, { encryption: 'cluster' }))
    const env = cluster.process({ tls: true, credentials })
    const ann = createClient(env, { meta: ['m1:7400'] })
    const request = { bucket, key: 'a', canDecrypt: true }
    const { manifest } = await cluster.run(env.net.call('m1:7400', metaCalls.openObject, request, { timeoutMs: 5000 }))
    const object = await cluster.run(ann.get(bucket, 'a', { versionId }))
    const finish = await cluster.run(begin(object.stream()))
    await cluster.run(admin.remove(bucket, [{ key: 'a', versionId }]))
    await cluster.pass(10_000)
    const chunks = async (): Promise<number> => (await cluster.run(admin.admin.status())).chunks.total
    const claim = (keep: string): Promise<unknown> =>
      cluster.run(
        env.net.call(
          'm1:7400',
          metaCalls.claimDownloads,
          { reader: 'a'.repeat(32), keep: [keep] },
          { timeoutMs: 5000 },
        ),
      )
    return { cluster, admin, ann, manifest, finish, chunks, claim }
  }

  it('outlasts the capabilities', async () => {
    const { cluster, admin, finish } = await start()
    for (const { host } of [...cluster.metas, ...cluster.storages]) host.wallOffsetMs = 2 * capabilityLifeMs
    await cluster.pass(500)
    await cluster.run(admin.admin.confirmClock())
    await cluster.pass(5000)
    await cluster.run(finish(bytes))
  })

  it('ends with the right to read', async () => {
    const { cluster, admin, finish, chunks } = await start()
    await cluster.run(admin.access.grant('ann', 'none', 'photos/'))
    await cluster.pass(pauseMs)
    assert.equal(await chunks(), 0)
    await assert.rejects(cluster.run(finish(bytes)), { code: 'PERMISSION_DENIED' })
  })

  for (const source of ['ACL', 'tags']) {
    it(`outlasts the ${source} that allowed the read`, async () => {
      const cluster = new SecureCluster('required', 1, { gcGraceMs: 1000 })
      const admin = await cluster.start()
      const credentials = await cluster.run(admin.access.users.add('ann'))
      const Condition = { StringEquals: { 's3:ExistingObjectTag/shared': 'yes' } }
      const allow = {
        Effect: 'Allow',
        Principal: '*',
        Action: 's3:GetObject',
        Resource: 'arn:aws:s3:::photos/*',
        Condition,
      }
      const policy = JSON.stringify({ Version: '2012-10-17', Statement: [allow] })
      const config = source === 'ACL' ? ({ ownership: 'ObjectWriter' } as const) : { policy }
      await cluster.run(admin.buckets.configure(bucket, { ...config, publicAccessBlock: null }))
      const acl = [{ grantee: 'AuthenticatedUsers', permission: 'READ' }] as const
      await cluster.run(admin.put(bucket, 'a', bytes, source === 'ACL' ? { acl } : { tags: { shared: 'yes' } }))
      const object = await cluster.run(cluster.client({ tls: true, credentials }).get(bucket, 'a'))
      const finish = await cluster.run(begin(object.stream()))
      await cluster.run(admin.delete(bucket, 'a'))
      await cluster.pass(pauseMs)
      await cluster.run(finish(bytes))
    })
  }

  it('belongs to one reader, and ends when that reader stops renewing it', async () => {
    const { cluster, ann, manifest, chunks, claim } = await start()
    await claim(manifest)
    await cluster.run(ann.close())
    await cluster.pass(20_000)
    assert.ok((await chunks()) > 0)
    await cluster.pass(20_000)
    assert.equal(await chunks(), 0)
  })

  it('needs a handle that a meta node issued', async () => {
    const { cluster, ann, manifest, chunks, claim } = await start()
    await claim(manifest.slice(0, 32))
    await claim(`${manifest}b`)
    await cluster.run(ann.close())
    await cluster.pass(5000)
    assert.equal(await chunks(), 0)
  })
})
