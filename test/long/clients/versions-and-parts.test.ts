/**
 * Versions, delete markers, multipart uploads and encrypted objects on a real cluster: what a client of the release 0.2.0
 * reads of them, and what a backup keeps. The tests share their data and run in order.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { failureOf } from '../../support/outcomes.ts'
import { runCli, spawnCli } from '../../support/processes.ts'
import { type Release, release020 } from '../../support/released.ts'

const bucket = 'kept'
// The sizes are no multiples of a block or a chunk, so the chunks of the whole object are uneven.
const pieces = [content(1, 5_300_001), content(2, 70_003), content(3, 4_200_007)]
const whole = Buffer.concat(pieces)
const customerKey = randomBytes(32)
const env = { HOLDFAST_MASTER_KEY: randomBytes(32).toString('base64') }

describe('long: versions, parts and encrypted objects', () => {
  let release: Release
  let cluster: TestCluster
  let store: Store
  let oldStore: Store

  async function startUpload(key: string, bodies: readonly Uint8Array[]) {
    const upload = await store.uploads.create(bucket, key)
    const parts = await Promise.all(bodies.map((body, i) => store.uploads.putPart(upload, i + 1, body)))
    return { upload, parts }
  }

  before(async () => {
    release = await release020()
    cluster = await TestCluster.start({ meta: 1, storage: 3, zones: 3, metaEnv: () => env })
    store = await cluster.connect()
    oldStore = await release.connect({ meta: cluster.meta })
    await store.buckets.create(bucket, { config: { versioning: 'Enabled' } })
    for (const text of ['first', 'second']) await store.put(bucket, 'replaced', text)
    await store.put(bucket, 'deleted', 'hidden')
    await store.delete(bucket, 'deleted')
    await store.put(bucket, 'cluster-key', 'secret', { encryption: 'cluster' })
    await store.put(bucket, 'customer-key', 'secret', { encryption: { customerKey } })
    const { upload, parts } = await startUpload('multipart', pieces)
    await store.uploads.complete(upload, parts)
  })

  after(async () => {
    await Promise.all([store?.close(), oldStore?.close()])
    await cluster?.stop()
  })

  it('a client of 0.2.0 reads a multipart object, and a range across its parts', async () => {
    expect(sha256(await (await oldStore.get(bucket, 'multipart')).bytes())).to.equal(sha256(whole))
    const range = await oldStore.get(bucket, 'multipart', { range: [5_300_000, 5_399_999] })
    expect(sha256(await range.bytes())).to.equal(sha256(whole.subarray(5_300_000, 5_400_000)))
  })

  it('a client of 0.2.0 sees the current version, and its writes keep the older ones', async () => {
    expect(await (await oldStore.get(bucket, 'replaced')).text()).to.equal('second')
    expect(await failureOf(oldStore.get(bucket, 'deleted'))).to.include({ code: 'NOT_FOUND' })
    await oldStore.put(bucket, 'replaced', 'third')
    await oldStore.delete(bucket, 'replaced')
    const { entries } = await store.listVersions(bucket, { prefix: 'replaced' })
    expect(entries.map(({ isDeleteMarker }) => isDeleteMarker)).to.deep.equal([true, false, false, false])
  })

  it('a client of 0.2.0 gets an error for an encrypted object, also for its own copy of one', async () => {
    await oldStore.copy({ bucket, key: 'cluster-key' }, { bucket, key: 'copy' })
    const file = join(cluster.directory, 'download')
    for (const key of ['cluster-key', 'customer-key', 'copy']) {
      expect((await failureOf(oldStore.get(bucket, key))).message).to.include('is encrypted')
      const get = ['get', `${bucket}/${key}`, file, '--meta', cluster.meta.join(',')]
      const { code, stderr } = await spawnCli(get, { cli: release.cli }).ended
      expect(code).to.not.equal(0)
      expect(stderr).to.include('is encrypted')
      expect(existsSync(file)).to.equal(false)
    }
  })

  it('a restored backup has every version and marker, and an open upload can be completed', async () => {
    const { upload, parts } = await startUpload('unfinished', pieces.slice(0, 2))
    const versions = await store.listVersions(bucket)
    const file = join(cluster.directory, 'meta.hfb')
    await cluster.ok(['backup', file])
    await Promise.all([store.close(), oldStore.close()])
    const { directory, listen } = cluster.node('m1')
    await cluster.kill('m1')
    await rm(directory, { recursive: true })
    const restored = await runCli(['restore', file, '--data', directory, '--id', 'm1', '--listen', listen])
    expect(restored.code, restored.stderr).to.equal(0)
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    store = await cluster.connect()

    expect(await store.listVersions(bucket)).to.deep.equal(versions)
    const texts: string[] = []
    for (const { key, versionId, isDeleteMarker } of versions.entries) {
      if (isDeleteMarker || key === 'multipart') continue
      const options = key === 'customer-key' ? { versionId, customerKey } : { versionId }
      texts.push(await (await store.get(bucket, key, options)).text())
    }
    expect(texts).to.deep.equal(['secret', 'secret', 'secret', 'hidden', 'third', 'second', 'first'])
    expect(await failureOf(store.get(bucket, 'deleted'))).to.include({ code: 'NOT_FOUND' })
    const { versionId } = await store.put(bucket, 'replaced', 'fourth')
    expect(versions.entries.map((entry) => entry.versionId)).to.not.include(versionId)

    expect((await store.uploads.parts(upload)).parts).to.deep.equal(parts)
    const last = await store.uploads.putPart(upload, 3, whole.subarray(5_370_004))
    await store.uploads.complete(upload, [...parts, last])
    for (const key of ['multipart', 'unfinished']) {
      expect(sha256(await (await store.get(bucket, key)).bytes()), key).to.equal(sha256(whole))
    }
    await cluster.ok(['fsck', '--deep'])
  })
})
