/** Reads of erasure-coded data with two of six storage processes frozen or killed, by every kind of client. */

import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { CopyObjectCommand, GetObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { startServing } from '../../../src/main/gateway/serving.ts'
import type { Credentials, Store } from '../../../src/main/index.ts'
import { issueNodeFiles } from '../../../src/main/certs/directory.ts'
import { TestCluster } from '../../support/cluster.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { release020 } from '../../support/released.ts'
import { s3Client } from '../../support/s3/requests.ts'

const MiB = 2 ** 20

function expectBytes(actual: Uint8Array, expected: Uint8Array): void {
  expect(Buffer.compare(actual, expected), 'the bytes are the same').to.equal(0)
}

async function convert(store: Store, buckets: readonly string[], codedBytes: number): Promise<void> {
  for (const bucket of buckets) await store.erasure.set(bucket, '4+2', { afterMs: 0 })
  await until(
    'the data is converted',
    async () => {
      const status = await store.erasure.status()
      if (status.codedBytes >= codedBytes) return true
      throw new Error(JSON.stringify(status))
    },
    15_000,
  )
}

/** Waits until the replicas that the seal gave up are deleted. Resolves to the node of each chunk. */
function holdersOf(store: Store, bucket: string, key: string): Promise<string[]> {
  return until(
    'each member has one replica',
    async () => {
      const { chunks } = await store.stat(bucket, key)
      return chunks.every(({ replicas }) => replicas.length === 1) && chunks.map(({ replicas }) => replicas[0]!.node)
    },
    15_000,
  )
}

function untilDown(store: Store, nodes: readonly string[]): Promise<unknown> {
  return until('the leader has noticed', async () => {
    const status = await store.admin.status()
    return status.nodes.every(({ id, health }) => !nodes.includes(id) || health === 'down')
  })
}

describe('real processes: degraded reads in a secure cluster', function () {
  this.timeout(120_000)
  const bytes = randomBytes(31 * MiB + 12_345)
  const parts = [1, 2, 3, 4].map(() => randomBytes(5 * MiB))
  const image = randomBytes(16 * MiB)
  let cluster: TestCluster
  let admin: Store
  let key: Credentials
  let user: Store
  let lost: string[]

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 6, zones: 3, secure: true })
    admin = await cluster.connect()
    await admin.buckets.create('photos')
    await admin.put('photos', 'mine/plain', bytes)
    const upload = await admin.uploads.create('photos', 'mine/parts', { encryption: 'cluster' })
    await admin.uploads.complete(
      upload,
      await Promise.all(parts.map((part, i) => admin.uploads.putPart(upload, i + 1, part))),
    )
    await admin.volumes.create('vm', { size: image.length, fill: (volume) => volume.write(0, image) })
    await convert(admin, ['photos', '.volumes'], bytes.length + 20 * MiB + image.length / 2)
    lost = (await holdersOf(admin, 'photos', 'mine/plain')).slice(0, 2)
    await holdersOf(admin, 'photos', 'mine/parts')
    // Lost members must stay lost.
    await admin.admin.repair.pause({ all: true, force: true })
    key = await admin.access.users.add('reader')
    await admin.access.grant('reader', 'write', 'photos/mine/')
    await admin.access.grant('reader', 'write', '.volumes/vm/')
    user = await cluster.connect({ credentials: key })
  })

  after(async () => {
    await user?.close()
    await admin?.close()
    await cluster?.stop()
  })

  async function readObjects(): Promise<void> {
    const plain = await user.get('photos', 'mine/plain')
    expectBytes(Buffer.concat(await Readable.from(plain.stream()).toArray()), bytes)
    expectBytes(await plain.range(3 * MiB + 1, 9 * MiB).bytes(), bytes.subarray(3 * MiB + 1, 9 * MiB + 1))
    expectBytes(await (await user.get('photos', 'mine/parts')).bytes(), Buffer.concat(parts))
  }

  it('serves a user who may not look up chunks while two nodes are frozen', async () => {
    const { chunks } = await user.stat('photos', 'mine/plain')
    expect(await codeOf(user.chunks.stat(chunks[0]!.id))).to.equal('PERMISSION_DENIED')
    await readObjects()
    for (const node of lost) process.kill(cluster.pid(node), 'SIGSTOP')
    try {
      await readObjects()
    } finally {
      for (const node of lost) await cluster.kill(node)
    }
  })

  it('serves the SDK, a volume and chunk get while they are dead', async () => {
    await untilDown(admin, lost)
    await readObjects()
    const volume = await user.volumes.open('vm', { mode: 'read-only' })
    expectBytes(await volume.read(0, image.length), image)
    await volume.close()
    const { chunks } = await admin.stat('photos', 'mine/plain')
    expectBytes(await admin.chunks.get(chunks[0]!.id), bytes.subarray(0, 4 * MiB))
  })

  it('serves S3 gets and copies', async () => {
    const { ca, ...certificate } = await issueNodeFiles(cluster.certificates, {
      role: 'gateway',
      node: 'g1',
      hosts: [],
    })
    const serving = await startServing(
      {
        connection: { meta: cluster.meta, ca, certificate },
        startedMs: Date.now(),
        host: '127.0.0.1',
        port: 0,
        domains: [],
        trustedProxies: [],
        region: 'us-east-1',
        hasAccessLog: false,
        showsMetrics: false,
        drainMs: 100,
      },
      { by: 'gateway' },
      {},
    )
    const s3 = s3Client(`http://127.0.0.1:${serving.port}`, key)
    const get = async (name: string, range?: string): Promise<Uint8Array> =>
      (await s3.send(new GetObjectCommand({ Bucket: 'photos', Key: name, Range: range }))).Body!.transformToByteArray()
    try {
      await serving.ready(undefined)
      expectBytes(await get('mine/parts'), Buffer.concat(parts))
      expectBytes(await get('mine/plain', 'bytes=4194000-4195000'), bytes.subarray(4_194_000, 4_195_001))
      // A change of encryption makes the copy read the bytes.
      const copy = { Bucket: 'photos', Key: 'mine/copy', CopySource: 'photos/mine/plain' }
      await s3.send(new CopyObjectCommand({ ...copy, ServerSideEncryption: 'AES256' }))
      expectBytes(await get('mine/copy'), bytes)
    } finally {
      s3.destroy()
      await serving.stop()
    }
  })
})

describe('real processes: erasure-coded data and a client of version 0.2', function () {
  this.timeout(120_000)

  it('reads healthy members, and is told that a member on a dead node is unavailable, not lost', async () => {
    const cluster = await TestCluster.start({ meta: 1, storage: 6, zones: 3 })
    const stores: Store[] = []
    try {
      const store = await cluster.connect()
      const old = await (await release020()).connect({ meta: cluster.meta, retryMs: 1_000 })
      stores.push(store, old)
      const bytes = randomBytes(16 * MiB)
      await store.buckets.create('photos')
      await store.put('photos', 'a', bytes)
      await convert(store, ['photos'], bytes.length)
      const [first = ''] = await holdersOf(store, 'photos', 'a')
      const read = async (from: number): Promise<Uint8Array> =>
        (await old.get('photos', 'a', { range: [from, bytes.length - 1] })).bytes()
      expectBytes(await read(0), bytes)
      await store.admin.repair.pause({ all: true, force: true })
      await cluster.kill(first)
      await untilDown(store, [first])
      expect(await read(0).catch((error: { code: string }) => error.code)).to.equal('UNAVAILABLE')
      expectBytes(await read(4 * MiB), bytes.subarray(4 * MiB))
      const { chunks } = await store.stat('photos', 'a')
      expect((await store.chunks.stat(chunks[0]!.id)).replicas[0]!.state).to.equal('lost')
    } finally {
      for (const store of stores) await store.close()
      await cluster.stop()
    }
  })
})
