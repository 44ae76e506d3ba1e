/** Presigned URLs, into whose query the AWS SDK moves the `x-amz-*` headers of a request. */

import { createHash } from 'node:crypto'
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
import { sendRaw } from '../../support/s3/requests.ts'

interface Presigner {
  presign(request: object, options: object): Promise<{ query: Record<string, string> }>
}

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

  it('names a KMS key', async () => {
    await kit.store.admin.defaults.set({ kmsKeys: ['app'] })
    const command = new CopyObjectCommand({
      ...target,
      CopySource,
      ServerSideEncryption: 'aws:kms',
      SSEKMSKeyId: 'app',
    })
    const hoistableHeaders = new Set(['', '-aws-kms-key-id'].map((end) => `x-amz-server-side-encryption${end}`))
    expect(await put(await getSignedUrl(kit.main, command, { hoistableHeaders }))).to.equal(200)
    expect((await kit.store.head(target.Bucket, target.Key)).kms).to.eql({ keyId: 'app' })
  })

  it('copies a part', async () => {
    const { UploadId } = await kit.main.send(new CreateMultipartUploadCommand(target))
    await put(
      await getSignedUrl(kit.main, new UploadPartCopyCommand({ ...target, UploadId, PartNumber: 1, CopySource })),
    )
    const { Parts } = await kit.main.send(new ListPartsCommand({ ...target, UploadId }))
    expect(Parts?.map(({ Size }) => Size)).to.deep.equal(['the source'.length])
  })

  it('keeps the hash in its query, whatever header the sender adds', async () => {
    const { host, hostname, protocol } = new URL(kit.endpoint)
    const path = `/${target.Bucket}/${target.Key}`
    const hash = createHash('sha256').update('signed').digest('hex')
    const unsigned = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
    const names = new Set(Object.keys(unsigned))
    const request = { method: 'PUT', protocol, hostname, path, headers: { host, ...unsigned } }
    const signer = await kit.main.config.signer()
    const { query } = await (signer as unknown as Presigner).presign(
      { ...request, query: { 'x-amz-content-sha256': hash } },
      { unhoistableHeaders: names, unsignableHeaders: names },
    )
    const url = `${path}?${new URLSearchParams(query).toString()}`
    const send = async (body: string, headers = {}): Promise<string | undefined> =>
      (await sendRaw(kit.endpoint, { method: 'PUT', path: url, headers, body })).code
    expect([await send('other', unsigned), await stored()]).to.deep.equal(['InvalidArgument', 'old'])
    expect([await send('other'), await stored()]).to.deep.equal(['XAmzContentSHA256Mismatch', 'old'])
    expect([await send('signed'), await stored()]).to.deep.equal([undefined, 'signed'])
  })

  it('refuses two spellings of a parameter with different values, because their order is not signed', async () => {
    const path = `/${target.Bucket}/${target.Key}?x-amz-meta-a=1&X-Amz-Meta-A=2`
    expect((await kit.send({ method: 'PUT', path })).code).to.equal('InvalidArgument')
  })

  it('refuses to append, and keeps the object', async () => {
    const url = await getSignedUrl(kit.main, new PutObjectCommand({ ...target, WriteOffsetBytes: 3 }))
    expect([await put(url, 'more'), await stored()]).to.deep.equal([501, 'old'])
  })
})
