/** `BucketKeyEnabled` through a real gateway. Terraform plans a change unless it reads back what it put. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'

describe('the bucket key of an S3 bucket', () => {
  const kit = useGateway()
  const put = (Bucket: string, BucketKeyEnabled: boolean | undefined): Promise<unknown> => {
    const Rules = [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' as const }, BucketKeyEnabled }]
    return kit.main.send(new s3.PutBucketEncryptionCommand({ Bucket, ServerSideEncryptionConfiguration: { Rules } }))
  }

  it('is returned as it was put, and objects are encrypted either way', async () => {
    const Bucket = await kit.bucket()
    for (const isEnabled of [true, false, true, undefined]) {
      await put(Bucket, isEnabled)
      const read = await kit.main.send(new s3.GetBucketEncryptionCommand({ Bucket }))
      expect(read.ServerSideEncryptionConfiguration?.Rules?.[0]?.BucketKeyEnabled).to.equal(isEnabled ?? false)
      const written = await kit.main.send(new s3.PutObjectCommand({ Bucket, Key: 'k', Body: 'x' }))
      expect(written.ServerSideEncryption).to.equal('AES256')
    }
  })

  it('is removed with the encryption, and with the bucket', async () => {
    const Bucket = await kit.bucket()
    await put(Bucket, true)
    await kit.main.send(new s3.DeleteBucketEncryptionCommand({ Bucket }))
    expect((await kit.store.buckets.get(Bucket)).config).not.to.have.any.keys('encryption', 'bucketKey')
    await put(Bucket, true)
    await kit.main.send(new s3.DeleteBucketCommand({ Bucket }))
    await kit.main.send(new s3.CreateBucketCommand({ Bucket }))
    expect((await kit.store.buckets.get(Bucket)).config).not.to.have.any.keys('encryption', 'bucketKey')
  })
})
