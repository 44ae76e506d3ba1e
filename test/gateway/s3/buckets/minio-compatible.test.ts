/** The bucket setting `minioCompatible` through a real gateway. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { BucketConfig } from '../../../../src/sdk/api/bucket-types.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'

const Body = Buffer.from('x')

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    (error: Error) => error.name,
  )
}

function policyOf(bucket: string): string {
  const statement = (Effect: string, prefix: string) => ({
    Effect,
    Principal: '*',
    Action: 's3:*',
    Resource: `arn:aws:s3:::${bucket}/${prefix}*`,
  })
  const Condition = { StringLike: { 's3:x-amz-copy-source': `${bucket}/original/*` } }
  const Statement = [
    statement('Allow', 'pub/'),
    statement('Deny', 'top/secret/'),
    { ...statement('Deny', ''), Action: 's3:PutObject', Condition },
  ]
  return JSON.stringify({ Version: '2012-10-17', Statement })
}

describe('a MinIO-compatible bucket', () => {
  const kit = useGateway({ settings: { domains: ['s3.test'] } })
  let count = 0
  async function create(
    config: BucketConfig = { minioCompatible: true, ownership: 'BucketOwnerEnforced' },
  ): Promise<string> {
    const name = `minio-${++count}`
    const owner = await kit.store.access.users.find('main')
    await kit.store.buckets.create(name, { owner, config: { ...config, policy: policyOf(name) } })
    return name
  }
  const keysOf = async (bucket: string) => (await kit.store.listPage(bucket)).entries.map(({ key }) => key)
  const put = (Bucket: string, Key: string, more: Partial<s3.PutObjectCommandInput> = {}) =>
    outcomeOf(kit.main.send(new s3.PutObjectCommand({ Bucket, Key, Body, ...more })))
  const copy = (Bucket: string, Key: string, CopySource: string) =>
    outcomeOf(kit.main.send(new s3.CopyObjectCommand({ Bucket, Key, CopySource })))
  const remove = (Bucket: string, ...keys: string[]) =>
    kit.main.send(new s3.DeleteObjectsCommand({ Bucket, Delete: { Objects: keys.map((Key) => ({ Key })) } }))
  const read = (path: string, headers = {}) => kit.send({ as: 'anonymous', method: 'GET', path, headers })

  it('drops the leading slash of a key, but not of a listing prefix', async () => {
    const Bucket = await create()
    for (const key of ['/pub/x', '//a//b', '/d//', 'e//f']) await put(Bucket, key)
    const body = new FormData()
    body.set('key', '/pub/form')
    body.set('file', new Blob(['x']))
    await fetch(`${kit.endpoint}/${Bucket}`, { method: 'POST', body })
    expect(await keysOf(Bucket)).to.eql(['a/b', 'd/', 'e//f', 'pub/form', 'pub/x'])
    expect((await read(`/${Bucket}/%2Fpub/x`)).status).to.equal(200)
    expect((await read('//pub/x', { host: `${Bucket}.s3.test` })).status).to.equal(200)
    expect((await kit.main.send(new s3.ListObjectsV2Command({ Bucket, Prefix: '/' }))).KeyCount).to.equal(0)
    const { Deleted, Errors } = await remove(Bucket, '/a/b', '/', '/d/../pub/x')
    expect(Deleted).to.eql([{ Key: 'a/b' }])
    expect(Errors?.map(({ Code }) => Code)).to.eql(['InvalidArgument', 'InvalidArgument'])
    expect(await keysOf(Bucket)).to.eql(['d/', 'e//f', 'pub/form', 'pub/x'])
  })

  it('finds a multipart upload by either spelling', async () => {
    const Bucket = await create()
    await put(Bucket, 'a')
    const { UploadId } = await kit.main.send(
      new s3.CreateMultipartUploadCommand({ Bucket, Key: '/m', ACL: 'public-read' }),
    )
    for (const Prefix of ['/m', 'm']) {
      const { Uploads } = await kit.main.send(new s3.ListMultipartUploadsCommand({ Bucket, Prefix }))
      expect(Uploads?.[0]).to.include({ Key: Prefix, UploadId })
    }
    const upload = { Bucket, Key: '/m', UploadId }
    const part = await kit.main.send(
      new s3.UploadPartCopyCommand({ ...upload, PartNumber: 1, CopySource: `${Bucket}//a` }),
    )
    const Parts = [{ PartNumber: 1, ETag: part.CopyPartResult?.ETag }]
    await kit.main.send(new s3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }))
    expect(await keysOf(Bucket)).to.eql(['a', 'm'])
  })

  it('reads each side of a copy by the setting of its own bucket', async () => {
    const [on, off] = [await create(), await create({})]
    await put(on, '/a %')
    await copy(off, '/b', `/${on}/%2Fa%20%25?versionId=null`)
    await copy(on, '/c', `${off}//b`)
    expect([await keysOf(on), await keysOf(off)]).to.eql([['a %', 'c'], ['/b']])
  })

  it('applies policies to the stored key', async () => {
    const Bucket = await create()
    for (const key of ['top/secret/x', 'original/x']) await kit.store.put(Bucket, key, Body)
    for (const Key of ['/top/secret/x', '//top//secret/x']) {
      expect(await put(Bucket, Key)).to.equal('AccessDenied')
      expect(await outcomeOf(kit.main.send(new s3.GetObjectCommand({ Bucket, Key })))).to.equal('AccessDenied')
      expect(await copy(Bucket, 'c', `${Bucket}/${Key}`)).to.equal('AccessDenied')
      expect((await remove(Bucket, Key)).Errors?.[0]?.Code).to.equal('AccessDenied')
    }
    expect(await copy(Bucket, 'c', `${Bucket}//original/x`)).to.equal('AccessDenied')
  })

  it('stores no ACL of an upload, and refuses a later ACL that shares', async () => {
    for (const Bucket of [await create(), await create({ minioCompatible: true })]) {
      for (const acl of [{ ACL: 'public-read' }, { GrantRead: 'id=unknown' }] as const) {
        expect(await put(Bucket, 'a', acl)).to.equal('ok')
        expect((await kit.store.head(Bucket, 'a')).acl).to.equal(undefined)
        expect((await read(`/${Bucket}/a`)).status).to.equal(403)
      }
      for (const [ACL, outcome] of [
        ['private', 'ok'],
        ['public-read', 'NotImplemented'],
      ] as const) {
        expect(await outcomeOf(kit.main.send(new s3.PutObjectAclCommand({ Bucket, Key: 'a', ACL })))).to.equal(outcome)
        expect(await outcomeOf(kit.main.send(new s3.PutBucketAclCommand({ Bucket, ACL })))).to.equal(outcome)
      }
    }
  })

  it('lets an anonymous link set response headers, unless that makes a page or a script', async () => {
    const [Bucket, off] = [await create(), await create({})]
    for (const one of [Bucket, off]) await put(one, 'pub/text', { ContentType: 'text/plain' })
    await put(Bucket, 'pub/page', { ContentType: 'text/html' })
    await put(Bucket, 'pub/saved', { ContentType: 'text/html', ContentDisposition: 'attachment' })
    const link = async (bucket: string, key: string, given: Record<string, string>) => {
      const query = Object.entries(given).map(
        ([name, value]) => `response-content-${name}=${encodeURIComponent(value)}`,
      )
      return fetch(`${kit.endpoint}/${bucket}/pub/${key}?${query.join('&')}`)
    }
    expect((await link(off, 'text', { disposition: 'attachment' })).status).to.equal(400)
    for (const [key, given] of [
      ['text', { disposition: 'attachment; filename="a.txt"' }],
      ['text', { disposition: 'inline', type: 'application/pdf' }],
      ['text', { disposition: 'attachment', type: 'text/html' }],
      ['page', { disposition: 'inline', type: 'text/html' }],
      ['saved', { language: 'de' }],
    ] as const) {
      const { headers } = await link(Bucket, key, given)
      for (const [name, value] of Object.entries(given)) expect(headers.get(`content-${name}`)).to.equal(value)
      expect(headers.get('x-content-type-options')).to.equal('nosniff')
    }
    const types = ['Text/HTML', 'image/svg+xml', 'text/plain;a,text/html', '', '*/*', 'text/javascript']
    for (const type of types) expect((await link(Bucket, 'text', { type })).status, type).to.equal(400)
    expect((await link(Bucket, 'saved', { disposition: 'inline' })).status).to.equal(400)
    expect((await link(Bucket, 'page', { encoding: 'br' })).status).to.equal(400)
  })

  it('never holds a key that starts with a slash', async () => {
    const { store } = kit
    const bucket = await create({ versioning: 'Enabled' })
    const turnOn = () => store.buckets.configure(bucket, { minioCompatible: true })
    const upload = await store.uploads.create(bucket, '/a')
    expect((await failureOf(turnOn())).message).to.include('multipart uploads')
    await store.uploads.abort(upload)
    await store.put(bucket, '/a', Body)
    expect((await failureOf(turnOn())).message).to.include('objects or versions')
    await store.remove(bucket, [{ key: '/a' }])
    expect((await failureOf(turnOn())).message).to.include('objects or versions')
    await store.remove(
      bucket,
      (await store.listVersions(bucket)).entries.map(({ key, versionId }) => ({ key, versionId })),
    )
    await turnOn()
    expect((await failureOf(store.put(bucket, '/a', Body))).message).to.include('takes no key')
    expect((await failureOf(store.uploads.create(bucket, '/a'))).message).to.include('takes no key')
    await store.buckets.configure(bucket, { minioCompatible: null })
    await store.put(bucket, '/a', Body)
  })
})
