/** Objects whose uploads skipped part numbers, from real stores. */

import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import {
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  type CreateMultipartUploadRequest,
  HeadObjectCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect, type Store } from '../../../src/main/index.ts'
import { MigrationSite } from '../../support/peers/migration.ts'
import { type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { requires } from '../../support/requires.ts'

type Options = Pick<CreateMultipartUploadRequest, 'ChecksumAlgorithm' | 'ServerSideEncryption'>

const bodies = [randomBytes(5 * 2 ** 20 + 1), randomBytes(5 * 2 ** 20 + 70_000), randomBytes(100)]
const numberings = [[1, 3, 7], [2, 3, 4], [5, 600, 10_000], [9]]
const summed: Options = { ChecksumAlgorithm: 'SHA256' }

async function upload(
  { client }: Peer,
  Bucket: string,
  Key: string,
  numbers: number[],
  options: Options,
): Promise<void> {
  const { UploadId } = await client.send(new CreateMultipartUploadCommand({ Bucket, Key, ...options }))
  const Parts: CompletedPart[] = []
  for (const [at, PartNumber] of numbers.entries()) {
    const ChecksumSHA256 = options.ChecksumAlgorithm && createHash('sha256').update(bodies[at]!).digest('base64')
    const part = { PartNumber, ChecksumSHA256 }
    const { ETag } = await client.send(new UploadPartCommand({ Bucket, Key, UploadId, ...part, Body: bodies[at]! }))
    Parts.push({ ...part, ETag })
  }
  await client.send(new CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload: { Parts } }))
}

requires('minio', 'garage', 'weed').describe('a migration of uploads that skipped part numbers', () => {
  let site: MigrationSite
  let store: Store
  let peer: Peer

  before(async () => {
    site = new MigrationSite()
    await site.start(['--secure', '--meta', '1', '--storage', '3'])
    store = await connect({ dir: site.dir })
  })

  afterEach(() => peer?.stop())

  after(async () => {
    await store?.close()
    await site.stop()
  })

  async function expectMigrated(Bucket: string, options: Options, showsParts = true): Promise<void> {
    await peer.client.send(new CreateBucketCommand({ Bucket }))
    for (const numbers of numberings) await upload(peer, Bucket, numbers.join('-'), numbers, options)
    await site.run(`migrate start ${Bucket} --from ${peer.origin}/${Bucket} --wait`, peer.environment)
    expect(await site.run(`migrate finish ${Bucket}`, peer.environment)).to.include('is equal to')
    for (const numbers of numberings) {
      const [Key, sent] = [numbers.join('-'), bodies.slice(0, numbers.length)]
      const there = await peer.client.send(new HeadObjectCommand({ Bucket, Key, ChecksumMode: 'ENABLED' }))
      const copy = await store.get(Bucket, Key)
      expect(Buffer.concat(sent).equals(await copy.bytes()), Key).to.equal(true)
      expect([`"${copy.head.s3Etag}"`, copy.head.checksum?.value], Key).to.deep.equal([
        there.ETag,
        there.ChecksumSHA256,
      ])
      expect(copy.head.encryption, Key).to.equal(options.ServerSideEncryption && 'cluster')
      if (!showsParts) continue
      const { parts } = await store.uploads.partsOf(Bucket, Key)
      expect(
        parts.map(({ size, checksum }) => [size, checksum?.value]),
        `${Bucket} ${Key}`,
      ).to.deep.equal(
        sent.map((body) => [
          body.length,
          options.ChecksumAlgorithm && createHash('sha256').update(body).digest('base64'),
        ]),
      )
    }
  }

  it('keeps the ETag, parts and checksums from MinIO, also with encryption', async () => {
    peer = await startMinio(join(site.root, 'minio'), { encrypts: true })
    await expectMigrated('plain', {})
    await expectMigrated('summed', summed)
    await expectMigrated('encrypted', { ...summed, ServerSideEncryption: 'AES256' })
  })

  it('keeps the ETag and parts from Garage', async () => {
    peer = await startGarage(join(site.root, 'garage'))
    await expectMigrated('garage', {})
  })

  it('keeps the ETag from SeaweedFS', async () => {
    peer = await startSeaweedfs(join(site.root, 'seaweedfs'))
    await expectMigrated('seaweedfs', {}, false)
  })
})
