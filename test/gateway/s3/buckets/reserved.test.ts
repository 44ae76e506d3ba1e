/** The reserved bucket of volumes on a real cluster: even an administrator cannot see or reach it as a bucket. */

import { GetObjectCommand, ListBucketsCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { codeOf, failureOf } from '../../../support/outcomes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { type RawRequest, sendRaw } from '../../../support/s3/requests.ts'

const reserved = '.volumes'

describe('the reserved bucket on a cluster', () => {
  const kit = useGateway()

  before(async () => {
    await kit.store.volumes.create('vm1', {
      size: 4096,
      fill: (volume) => volume.write(0, new Uint8Array(100).fill(1)),
    })
  })

  it('is in no list of buckets and in no suggestion', async () => {
    expect((await failureOf(kit.store.head('volumes', 'key'))).message).not.to.include(reserved)
    await kit.store.buckets.create('volumes')
    await kit.store.buckets.create('000')
    expect((await kit.store.buckets.list()).map(({ name }) => name)).to.deep.equal(['000', 'volumes'])
    const { Buckets = [] } = await kit.admin.send(new ListBucketsCommand())
    expect(Buckets.map(({ Name }) => Name)).to.deep.equal(['000', 'volumes'])
  })

  it('is refused by the bucket calls of the SDK', async () => {
    const { buckets, uploads } = kit.store
    const calls = [
      buckets.create(reserved),
      buckets.delete(reserved),
      buckets.get(reserved),
      buckets.configure(reserved, { versioning: 'Enabled' }),
      uploads.create(reserved, 'vm1/head'),
    ]
    expect(await Promise.all(calls.map(codeOf))).to.deep.equal(calls.map(() => 'INVALID_ARGUMENT'))
  })

  it('is checked by fsck, and takes a quota', async () => {
    const { objects, storedBytes } = await kit.store.volumes.info('vm1')
    const report = await kit.store.admin.fsck({ deep: true })
    // The head and the fence are objects too.
    expect(report).to.include({ objects: objects + 2, lost: 0 })
    await kit.store.admin.quotas.set(reserved, { objectsMax: objects + 2 })
    expect((await kit.store.admin.quotas.list()).at(-1)).to.include({ bucket: reserved, bytes: storedBytes })
    expect(await codeOf(kit.store.volumes.create('vm2', { size: 1 }))).to.equal('QUOTA_EXCEEDED')
    await kit.store.admin.quotas.set(reserved, {})
  })

  it('does not exist for S3', async () => {
    const [object, own] = [`/${reserved}/vm1/head`, await kit.bucket()]
    const upload = await kit.store.uploads.create(own, 'copy')
    const copying = { method: 'PUT', headers: { 'x-amz-copy-source': object } }
    const form = (name: string): string =>
      `--edge\r\nContent-Disposition: form-data; name="${name}"\r\n\r\nvm1/head\r\n`
    const requests: RawRequest[] = [
      ...['GET', 'HEAD', 'PUT', 'DELETE'].map((method) => ({ method, path: object })),
      ...['GET', 'HEAD', 'DELETE'].map((method) => ({ method, path: `/${reserved}` })),
      ...['versions', 'uploads', 'policy', 'acl', 'location'].map((query) => ({ path: `/${reserved}?${query}` })),
      ...['tagging', 'acl'].map((query) => ({ path: `${object}?${query}` })),
      { path: `/${reserved}/absent` },
      { method: 'POST', path: `${object}?uploads` },
      { method: 'POST', path: `/${reserved}?delete`, body: '<Delete><Object><Key>vm1/head</Key></Object></Delete>' },
      { ...copying, path: `/${own}/copy` },
      { ...copying, path: `/${own}/copy?partNumber=1&uploadId=${upload.uploadId}` },
      {
        method: 'POST',
        path: `/${reserved}`,
        headers: { 'content-type': 'multipart/form-data; boundary=edge' },
        body: `${form('key')}${form('file')}--edge--\r\n`,
      },
    ]
    const before = await kit.store.volumes.info('vm1')
    const wrong: string[] = []
    for (const request of requests) {
      for (const as of ['admin', 'anonymous'] as const) {
        if (as === 'anonymous' && request.path.startsWith(`/${own}`)) continue
        const { status, code = 'NoSuchBucket' } = await kit.send({ ...request, as })
        if (status !== 404 || code !== 'NoSuchBucket')
          wrong.push(`${as} ${request.method} ${request.path}: ${status} ${code}`)
      }
    }
    expect(wrong).to.deep.equal([])
    expect((await kit.send({ method: 'PUT', path: `/${reserved}`, as: 'admin' })).code).to.equal('InvalidBucketName')
    const target = { Bucket: reserved, Key: 'vm1/head' }
    const urls = {
      GET: await getSignedUrl(kit.admin, new GetObjectCommand(target)),
      PUT: await getSignedUrl(kit.admin, new PutObjectCommand(target)),
    }
    for (const [method, url] of Object.entries(urls)) {
      const path = url.slice(kit.endpoint.length)
      expect((await sendRaw(kit.endpoint, { method, path })).code, method).to.equal('NoSuchBucket')
    }
    expect(await kit.store.volumes.info('vm1')).to.deep.equal(before)
  })
})
