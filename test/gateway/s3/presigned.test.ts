/** Presigned URLs, into whose query the AWS SDK moves the `x-amz-*` headers of a request. */

import {
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  ListPartsCommand,
  PutObjectCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { useGateway } from '../../support/s3/gateway.ts'

describe('a presigned URL with headers in its query', () => {
  const kit = useGateway()
  let target: { Bucket: string; Key: string }
  let CopySource: string

  const put = async (url: string, body = ''): Promise<number> => {
    const response = await fetch(url, { method: 'PUT', body })
    await response.arrayBuffer()
    return response.status
  }
  const stored = async (): Promise<string> => (await kit.store.get(target.Bucket, target.Key)).text()

  beforeEach(async () => {
    target = { Bucket: await kit.bucket(), Key: 'target' }
    CopySource = `${target.Bucket}/source`
    await kit.main.send(new PutObjectCommand({ ...target, Key: 'source', Body: 'the source' }))
    await kit.main.send(new PutObjectCommand({ ...target, Body: 'old' }))
  })

  it('copies an object', async () => {
    const url = await getSignedUrl(kit.main, new CopyObjectCommand({ ...target, CopySource }))
    expect(url).to.include('x-amz-copy-source=')
    expect([await put(url), await stored()]).to.deep.equal([200, 'the source'])
  })

  it('copies a part', async () => {
    const { UploadId } = await kit.main.send(new CreateMultipartUploadCommand(target))
    await put(
      await getSignedUrl(kit.main, new UploadPartCopyCommand({ ...target, UploadId, PartNumber: 1, CopySource })),
    )
    const { Parts } = await kit.main.send(new ListPartsCommand({ ...target, UploadId }))
    expect(Parts?.map(({ Size }) => Size)).to.deep.equal(['the source'.length])
  })

  it('refuses to append, and keeps the object', async () => {
    const url = await getSignedUrl(kit.main, new PutObjectCommand({ ...target, WriteOffsetBytes: 3 }))
    expect([await put(url, 'more'), await stored()]).to.deep.equal([501, 'old'])
  })
})
