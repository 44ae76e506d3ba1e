/** Usage and request limits with the AWS SDK and the command line, on real gateways. */

import {
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  GetObjectCommand,
  ListBucketsCommand,
  PutObjectCommand,
  type S3Client,
  type S3ServiceException,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { RequestLimits } from '../../../src/gateway/access/request-limits.ts'
import { connect, type Credentials } from '../../../src/main/index.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { until } from '../../support/processes.ts'
import { useGateway } from '../../support/s3/gateway.ts'

function outcomeOf(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'ok',
    ({ name, $metadata }: S3ServiceException) => `${$metadata.httpStatusCode} ${name}`,
  )
}

describe('usage through gateways', () => {
  const kit = useGateway()
  const open = () => connect({ meta: [kit.cluster.meta] })
  const holdfast = (line: string): Promise<Said> => runHoldfast(line.split(' '), { connect: open })
  const addUser = (name: string): Promise<Credentials> => kit.store.access.users.add(name, { policies: ['readwrite'] })
  const list = (client: S3Client): Promise<string> => outcomeOf(client.send(new ListBucketsCommand({})))

  it('sums two gateways and a native client, and counts nothing twice', async () => {
    const [Bucket, key] = ['summed', await addUser('alice')]
    const gateways = [await kit.addGateway(), await kit.addGateway()]
    const native = await open()
    await native.buckets.create(Bucket)
    for (const [i, { endpoint }] of gateways.entries()) {
      const client = kit.client(key, { endpoint })
      await client.send(new PutObjectCommand({ Bucket, Key: `s3-${i}`, Body: Buffer.alloc(1000) }))
      const { Body } = await client.send(new GetObjectCommand({ Bucket, Key: `s3-${i}`, Range: 'bytes=0-99' }))
      await Body?.transformToByteArray()
      await kit.send({ endpoint, as: 'anonymous', path: '/made-up/key' })
    }
    await native.put(Bucket, 'native', Buffer.alloc(500_000))
    const object = await native.get(Bucket, 'native')
    await object.range(0, 9).bytes()
    for (const part of [object, object.range(0, 0)])
      for await (const piece of part.stream()) expect(piece[0]).to.equal(0)
    await Promise.all([native.close(), ...gateways.map((gateway) => gateway.stop())])
    const nothing = { objects: 0, bytes: 0, requests: 0, receivedBytes: 0, sentBytes: 0, throttled: 0 }
    expect((await jsonOf(holdfast('usage --json')))['buckets']).to.eql([
      {
        name: Bucket,
        objects: 3,
        bytes: 502_000,
        requests: 7,
        receivedBytes: 502_000,
        sentBytes: 500_211,
        throttled: 0,
      },
      { name: null, ...nothing },
    ])
    expect((await holdfast('usage --user alice')).out).to.match(
      /^USER.*\nalice +2.0 KiB +2 +4 +2.0 KiB +200 B +- +0\n$/,
    )
  })

  it("counts puts, copies and uploads for their writer in another user's bucket", async () => {
    const Bucket = await kit.bucket({ ObjectOwnership: 'BucketOwnerEnforced' })
    const bob = kit.client(await addUser('bob'))
    await bob.send(new PutObjectCommand({ Bucket, Key: 'put', Body: 'x' }))
    await kit.main.send(new PutObjectCommand({ Bucket, Key: 'source', Body: Buffer.alloc(20) }))
    await bob.send(new CopyObjectCommand({ Bucket, Key: 'copy', CopySource: `${Bucket}/source` }))
    const { UploadId } = await bob.send(new CreateMultipartUploadCommand({ Bucket, Key: 'upload' }))
    const upload = { Bucket, Key: 'upload', UploadId }
    const { ETag } = await bob.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: Buffer.alloc(300) }))
    await bob.send(
      new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } }),
    )
    expect((await kit.store.usage.users({ name: 'bob' }))[0]).to.include({ objects: 3, bytes: 321 })
    await kit.store.delete(Bucket, 'upload')
    expect((await kit.store.usage.users({ name: 'bob' }))[0]).to.include({ objects: 2, bytes: 21 })
    expect((await kit.store.usage.users({ name: 'main' }))[0]).to.include({ objects: 1, bytes: 20 })
  })

  it('answers SlowDown over all keys of a user, only to valid signatures, and to no other user', async () => {
    const plain = await addUser('carol')
    const policy = { Statement: { Effect: 'Allow', Action: 's3:*', Resource: '*' } }
    const temporary = await kit.store.access.gateway.assumeRole({ credentials: plain, isTls: false })
    const keys: Credentials[] = [plain, temporary, await kit.store.access.keys.add('carol', { policy })]
    expect((await holdfast('user limit carol 3')).out).to.include('3 requests a second')
    // Its clock stands still, so no token returns.
    const gateway = await kit.addGateway({ limits: new RequestLimits(new ManualClock()) })
    const { endpoint } = gateway
    const clients = keys.map((key) =>
      kit.client(key, { endpoint, credentials: { ...key, sessionToken: key.sessionToken ?? '' } }),
    )
    const forger = kit.client({ ...plain, secretAccessKey: 'not-the-secret' }, { endpoint })
    for (const client of clients)
      expect([await list(forger), await list(client)]).to.eql(['403 SignatureDoesNotMatch', 'ok'])
    const put = new PutObjectCommand({ Bucket: await kit.bucket(), Key: 'large', Body: Buffer.alloc(1 << 20) })
    expect([await outcomeOf(clients[0]!.send(put)), await list(clients[1]!)]).to.eql(['503 SlowDown', '503 SlowDown'])
    expect(await list(forger)).to.equal('403 SignatureDoesNotMatch')
    for (let i = 0; i < 5; i++) expect(await list(kit.client('alt', { endpoint }))).to.equal('ok')
    expect(await gateway.metrics()).to.include('holdfast_s3_throttled_requests_total 2\n')
    await until(
      'the refusals are reported',
      async () => (await kit.store.usage.users({ name: 'carol' }))[0]?.throttled === 2,
    )
    expect(await list(clients[0]!)).to.equal('503 SlowDown')
    await holdfast('user limit carol none')
    await until('the limit is gone', async () => (await list(clients[0]!)) === 'ok')
  })

  it('lets the AWS SDK finish by its own retries', async () => {
    const client = kit.client(await addUser('dave'), { maxAttempts: 10 })
    await kit.store.usage.setLimit('dave', 10)
    const startMs = performance.now()
    await Promise.all(Array.from({ length: 14 }, () => client.send(new ListBucketsCommand({}))))
    expect(performance.now() - startMs).to.be.at.least(400)
  })

  it('refuses a bad limit, and keeps the old one', async () => {
    await addUser('erin')
    await holdfast('user limit erin 5/s')
    for (const rate of ['0', '1.5', 'fast', '1000001', '4294967296']) {
      expect((await holdfast(`user limit erin ${rate}`)).err, rate).to.include('requests a second')
    }
    expect((await holdfast('user limit nobody 5')).err).to.include('nobody')
    const limit = { user: 'erin', requestsPerSecond: 5 }
    expect(await jsonOf(holdfast('user limit erin --json'))).to.eql(limit)
    expect(await kit.store.usage.limits()).to.deep.include(limit)
  })
})
