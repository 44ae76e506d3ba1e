/** What an S3 client sees of a bucket that is a read-only replica, through a real gateway. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import { s3Failure } from '../../../support/s3/requests.ts'

describe('an S3 bucket that is a replica', () => {
  const kit = useGateway()

  it('serves reads, and denies every change until it is promoted', async () => {
    const { main } = kit
    const Bucket = await kit.bucket()
    const object = { Bucket, Key: 'k' }
    await main.send(new s3.PutObjectCommand({ ...object, Body: 'old' }))
    const { UploadId } = await main.send(new s3.CreateMultipartUploadCommand(object))
    const { ETag } = await main.send(new s3.UploadPartCommand({ ...object, UploadId, PartNumber: 1, Body: 'part' }))
    const id = 'ab'.repeat(16)
    await kit.store.replica.pair(Bucket, { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'east/b' })
    const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] }
    const complete = () => main.send(new s3.CompleteMultipartUploadCommand({ ...object, UploadId, MultipartUpload }))
    const changes = [
      () => main.send(new s3.PutObjectCommand({ ...object, Body: 'new' })),
      () => main.send(new s3.CopyObjectCommand({ Bucket, Key: 'copy', CopySource: `${Bucket}/k` })),
      () => main.send(new s3.DeleteObjectCommand(object)),
      () => main.send(new s3.PutObjectTaggingCommand({ ...object, Tagging: { TagSet: [] } })),
      () => main.send(new s3.CreateMultipartUploadCommand(object)),
      complete,
    ]
    for (const change of changes) expect(await s3Failure(change())).to.equal('403 AccessDenied')
    const { Errors } = await main.send(new s3.DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: 'k' }] } }))
    expect(Errors?.map(({ Code }) => Code)).to.deep.equal(['AccessDenied'])
    const read = async () => (await main.send(new s3.GetObjectCommand(object))).Body?.transformToString()
    expect(await read()).to.equal('old')
    await kit.store.replica.promote(Bucket, { id, forced: true })
    await complete()
    expect(await read()).to.equal('part')
  })
})
