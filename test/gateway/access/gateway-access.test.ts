/** The gateway's decisions when keys, rights and bucket settings change behind its cache. */

import { GetObjectCommand, ListBucketsCommand, PutObjectCommand, type S3Client } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../support/s3/gateway.ts'

describe('gateway: access', () => {
  const kit = useGateway()

  const outcome = (sent: Promise<unknown>): Promise<string> =>
    sent.then(
      () => 'ok',
      (error: unknown) => (error as Error).name,
    )
  const put = (client: S3Client, Bucket: string) =>
    outcome(client.send(new PutObjectCommand({ Bucket, Key: 'k', Body: 'text' })))
  const get = (client: S3Client, Bucket: string) =>
    outcome(client.send(new GetObjectCommand({ Bucket, Key: 'k' })).then(({ Body }) => Body?.transformToString()))

  it('reloads rights and settings before it denies', async () => {
    const bucket = await kit.bucket()
    expect(await put(kit.main, bucket)).to.equal('ok')
    expect(await get(kit.alt, bucket)).to.equal('AccessDenied')
    await kit.store.access.grant('alt', 'read', bucket)
    expect(await get(kit.alt, bucket)).to.equal('ok')
    expect(await put(kit.alt, bucket)).to.equal('AccessDenied')
    const Statement = {
      Effect: 'Allow',
      Principal: 'alt',
      Action: 's3:PutObject',
      Resource: `arn:aws:s3:::${bucket}/*`,
    }
    await kit.store.buckets.configure(bucket, { policy: JSON.stringify({ Statement }) })
    expect(await put(kit.alt, bucket)).to.equal('ok')
  })

  it('lets a write-only user neither read its upload nor see the bucket', async () => {
    const bucket = await kit.bucket()
    const client = kit.client(await kit.store.access.users.add('dropper', { policies: ['writeonly'] }))
    expect(await put(client, bucket)).to.equal('ok')
    expect([await get(client, bucket), await get(kit.main, bucket)]).to.deep.equal(['AccessDenied', 'ok'])
    expect((await client.send(new ListBucketsCommand({}))).Buckets ?? []).to.deep.equal([])
  })

  it('refuses a revoked key that it has cached', async () => {
    const bucket = await kit.bucket()
    const key = await kit.store.access.keys.add('main')
    const client = kit.client(key)
    let result = await put(client, bucket)
    expect(result).to.equal('ok')
    await kit.store.access.keys.revoke(key.accessKeyId)
    while (result === 'ok') result = await get(client, bucket)
    expect(result).to.equal('InvalidAccessKeyId')
  })
})
