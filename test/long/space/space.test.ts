/** Objects on three storage nodes with filesystems of 1 GiB each, with default settings. */

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { type Serving, startServing } from '../../../src/main/gateway/serving.ts'
import type { Store } from '../../../src/main/index.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { expectWhole } from '../../support/fsck.ts'
import { codeOf } from '../../support/outcomes.ts'
import { requires } from '../../support/requires.ts'
import { s3Client } from '../../support/s3/requests.ts'

const MiB = 2 ** 20
const body = content(1, 16 * MiB)
/** 70 % of the 960 MiB above the reserve. */
const keys = Array.from({ length: 42 }, (_, i) => `k${i}`)
const Bucket = 'space'
const timeoutMs = 300_000

const tried = await smallFilesystem(1)
await tried?.remove()

async function forAllKeys(inFlight: number, write: (key: string) => Promise<unknown>): Promise<void> {
  const left = keys.values()
  const writer = async (): Promise<void> => {
    for (const key of left) await write(key)
  }
  await Promise.all(Array.from({ length: inFlight }, writer))
}

requires({ 'permission to mount': tried !== undefined }).describe('objects on small disks', () => {
  const filesystems = new Map<string, SmallFilesystem>()
  let cluster: TestCluster
  let store: Store
  let gateway: Serving
  let client: s3.S3Client

  before(async function () {
    this.timeout(timeoutMs)
    for (const id of ['s1', 's2', 's3']) filesystems.set(id, (await smallFilesystem(1024)) as SmallFilesystem)
    const directories = Object.fromEntries([...filesystems].map(([id, { directory }]) => [id, join(directory, id)]))
    const keyFile = `${directories['s1']}.key`
    await writeFile(keyFile, sha256(body), { mode: 0o600 })
    cluster = await TestCluster.start({ meta: 3, storage: 3, directories, metaFlags: ['--master-key-file', keyFile] })
    store = await cluster.connect()
    await store.buckets.create(Bucket)
    const key = await store.access.users.add('writer', { policies: ['admin'] })
    const listening = { host: '127.0.0.1', port: 0, domains: [], trustedProxies: [], region: 'us-east-1' }
    const running = { startedMs: Date.now(), hasAccessLog: false, showsMetrics: false, drainMs: 100 }
    gateway = await startServing(
      { connection: { meta: cluster.meta }, ...listening, ...running },
      { by: 'gateway' },
      {},
    )
    await gateway.ready(undefined)
    client = s3Client(`http://127.0.0.1:${gateway.port}`, key, {
      maxAttempts: 1,
      requestChecksumCalculation: 'WHEN_REQUIRED',
    })
    await forAllKeys(2, (name) => store.put(Bucket, name, body))
  })

  after(async function () {
    this.timeout(timeoutMs)
    client?.destroy()
    await gateway?.stop()
    await store?.close()
    await cluster?.stop()
    for (const filesystem of filesystems.values()) await filesystem.remove()
  })

  /** Adds objects until one is refused, and returns how many there are then. */
  async function fill(): Promise<number> {
    let count = keys.length
    while ((await codeOf(store.put(Bucket, `k${count}`, body))) === 'none') count++
    return count
  }

  it('are overwritten through the SDK without an error, with more in flight than is free', async () => {
    await forAllKeys(keys.length, (key) => store.put(Bucket, key, body))
  }).timeout(timeoutMs)

  it('are overwritten by six clients at once without an error', async () => {
    const stores = await Promise.all(Array.from({ length: 6 }, () => cluster.connect()))
    try {
      await forAllKeys(keys.length, (key) => (stores[keys.indexOf(key) % 6] as Store).put(Bucket, key, body))
    } finally {
      for (const one of stores) await one.close()
    }
  }).timeout(timeoutMs)

  it('are refused only when live data fills the disks', async () => {
    const count = await fill()
    // Puts leave the reserve of 64 MiB, the headroom of 40 MiB and the last 8 MiB. Dead space may cost one more object.
    expect(count).to.be.at.least(Math.floor((912 * MiB - 1) / body.length) - 1)
    expect(await codeOf(store.put(Bucket, 'more', content(2, 64 * MiB)))).to.equal('NO_SPACE')
    for (let i = keys.length; i < count; i++) await store.delete(Bucket, `k${i}`)
  }).timeout(timeoutMs)

  it('are overwritten through S3 without an error, by streamed puts and multipart uploads', async () => {
    await forAllKeys(24, async (Key) => {
      const data = { Bucket, Key, Body: Readable.from([body]), ContentLength: body.length }
      if (keys.indexOf(Key) % 2 === 0) return client.send(new s3.PutObjectCommand(data))
      const { UploadId } = await client.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }))
      const { ETag } = await client.send(new s3.UploadPartCommand({ ...data, UploadId, PartNumber: 1 }))
      const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] }
      return client.send(new s3.CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload }))
    })
  }).timeout(timeoutMs)

  it('are accepted at the first attempt after half were deleted and the leader was killed', async () => {
    const count = await fill()
    // The busy gateway cut some chunks smaller, so up to 4 MiB at the end of each extent of 44.5 MiB may fit no chunk.
    expect(count).to.be.at.least(Math.floor((912 * MiB * (1 - 4 / 44.5)) / body.length))
    for (let i = 0; i < count; i += 2) await store.delete(Bucket, `k${i}`)
    const leader = await cluster.leader()
    await cluster.kill(leader)
    await cluster.ok(['put', '-', `${Bucket}/new`], body)
    cluster.startNode(leader)
  }).timeout(timeoutMs)

  it('are intact afterwards', async () => {
    await cluster.untilFull(120_000)
    await expectWhole(cluster)
    expect(sha256(await (await store.get(Bucket, 'k1')).bytes())).to.equal(sha256(body))
  }).timeout(timeoutMs)
})
