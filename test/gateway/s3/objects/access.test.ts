/** The rights and keys that the S3 operations on objects need. */

import { DeleteObjectsCommand, GetObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { type RawReply, s3Failure } from '../../../support/s3/requests.ts'
import { digest, type Headers, objectRequests, outcome } from './kit.ts'

describe('access to S3 objects', () => {
  const kit = useGateway({ log: silentLog })
  let Bucket = ''
  beforeEach(async () => {
    Bucket = await kit.bucket()
  })
  const { send, put, get, copy } = objectRequests(kit, () => Bucket)
  const asAlt = (method: string, key: string, headers: Headers = {}, body = ''): Promise<string> =>
    kit.send({ method, path: `/${Bucket}/${key}`, headers, body, as: 'alt' }).then(outcome)
  const allowAlt = async (Action: string[], place = '*'): Promise<void> => {
    const Resource = [`arn:aws:s3:::${Bucket}`, `arn:aws:s3:::${Bucket}/${place}`]
    const Statement = [{ Effect: 'Allow', Principal: '*', Action, Resource }]
    expect((await put('?policy', JSON.stringify({ Version: '2012-10-17', Statement }))).status).to.equal(204)
  }
  const keyHeaders = (fill: number, prefix = 'x-amz'): Headers => ({
    [`${prefix}-server-side-encryption-customer-algorithm`]: 'AES256',
    [`${prefix}-server-side-encryption-customer-key`]: Buffer.alloc(32, fill).toString('base64'),
    [`${prefix}-server-side-encryption-customer-key-md5`]: digest('md5', Buffer.alloc(32, fill)).toString('base64'),
  })

  it('tells a caller without the right to list nothing about which keys exist', async () => {
    await put('plain', 'a')
    await put('secret', 'a', keyHeaders(1))
    for (const key of ['plain', 'secret', 'missing', 'plain?partNumber=2', 'missing?tagging']) {
      expect(await asAlt('GET', key), key).to.equal('403 AccessDenied')
      expect(await asAlt('GET', key, keyHeaders(2)), key).to.equal('403 AccessDenied')
    }
    await allowAlt(['s3:ListBucket'])
    expect(await asAlt('GET', 'missing')).to.equal('404 NoSuchKey')
  })

  it('needs further rights for tags, a public ACL, a copy source, an old version and each deleted key', async () => {
    await put('private', 'a')
    await allowAlt(['s3:PutObject', 's3:GetObject', 's3:DeleteObject'], 'open/*')
    expect(await asAlt('PUT', 'open/a', { 'x-amz-acl': 'private' })).to.equal('200')
    const refused = [
      await asAlt('PUT', 'open/b', { 'x-amz-tagging': 'a=b' }),
      await asAlt('PUT', 'open/b', { 'x-amz-acl': 'public-read' }),
      await asAlt('PUT', 'open/b', { 'x-amz-copy-source': `${Bucket}/private` }),
      await asAlt('DELETE', 'open/a?versionId=null'),
    ]
    expect(refused).to.deep.equal(Array(4).fill('403 AccessDenied'))
    const command = new DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: 'private' }, { Key: 'open/a' }] } })
    expect((await kit.alt.send(command)).Errors!.map(({ Key, Code }) => [Key, Code])).to.deep.equal([
      ['private', 'AccessDenied'],
    ])
    expect((await kit.store.listPage(Bucket)).entries.map(({ key }) => key)).to.deep.equal(['private'])
  })

  it('lets only the tags that a copy stores satisfy a policy', async () => {
    await put('a', 'a')
    const Condition = { StringNotEquals: { 's3:RequestObjectTag/team': 'red' } }
    const Statement = [
      { Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: `arn:aws:s3:::${Bucket}/*`, Condition },
    ]
    await put('?policy', JSON.stringify({ Version: '2012-10-17', Statement }))
    expect(outcome(await copy('a', 'b', { 'x-amz-tagging': 'team=red' }))).to.equal('403 AccessDenied')
    expect(
      (await copy('a', 'b', { 'x-amz-tagging': 'team=red', 'x-amz-tagging-directive': 'REPLACE' })).status,
    ).to.equal(200)
    expect((await copy('b', 'c')).status).to.equal(200)
  })

  it('never serves a private object that races with a public one under the same key', async () => {
    let isWriting = true
    const seen = new Set<string>()
    const read = async (): Promise<void> => {
      while (isWriting) {
        const reply = await kit.send({ path: `/${Bucket}/a`, as: 'anonymous' })
        seen.add(reply.code ?? reply.text)
      }
    }
    const readers = [read(), read()]
    for (let round = 0; round < 15; round++)
      for (const acl of ['private', 'public-read']) await put('a', acl, { 'x-amz-acl': acl })
    await until('the public object was read', () => seen.has('public-read')).finally(() => (isWriting = false))
    await Promise.all(readers)
    expect([...seen].filter((one) => one !== 'AccessDenied')).to.deep.equal(['public-read'])
  })

  it('updates only the record that was authorized', async () => {
    const { version } = await kit.store.put(Bucket, 'a', 'one')
    await kit.store.put(Bucket, 'a', 'two')
    const late = await kit.store
      .update(Bucket, 'a', { tags: { a: 'b' }, ifMatch: version })
      .catch((error: unknown) => error)
    expect(late).to.have.property('code', 'CONDITION_FAILED')
    expect((await get('a?tagging')).text).to.not.include('<Tag>')
  })

  it('bypasses a governance retention only with the header and the right', async () => {
    Bucket = await kit.bucket({ ObjectLockEnabledForBucket: true })
    const lock = {
      'x-amz-object-lock-mode': 'GOVERNANCE',
      'x-amz-object-lock-retain-until-date': '2200-01-01T00:00:00.000Z',
    }
    const version = `a?versionId=${(await put('a', 'a', lock)).headers['x-amz-version-id']}`
    expect((await get('a')).headers).to.include(lock)
    const bypass = { 'x-amz-bypass-governance-retention': 'true' }
    await allowAlt(['s3:DeleteObjectVersion', 's3:PutObjectRetention'])
    expect(await asAlt('DELETE', version, bypass)).to.equal('403 AccessDenied')
    expect(await asAlt('PUT', 'a?retention', bypass, '<Retention/>')).to.equal('403 AccessDenied')
    expect(outcome(await send('DELETE', version))).to.equal('403 AccessDenied')
    expect((await send('DELETE', version, bypass)).status).to.equal(204)
  })

  it('reads and copies an SSE-C object only with its key', async () => {
    await put('a', 'secret', keyHeaders(1))
    await put('plain', 'plain')
    const refused = [
      await get('a'),
      await get('a', keyHeaders(2)),
      await get('plain', keyHeaders(1)),
      await copy('a', 'b'),
    ]
    expect(refused.map(outcome)).to.deep.equal(Array(4).fill('400 InvalidRequest'))
    await copy('a', 'b', { ...keyHeaders(1, 'x-amz-copy-source'), ...keyHeaders(2) })
    await copy('a', 'c', { ...keyHeaders(1, 'x-amz-copy-source'), 'x-amz-server-side-encryption': 'AES256' })
    expect((await get('b', { ...keyHeaders(2), range: 'bytes=1-3' })).text).to.equal('ecr')
    expect((await get('c')).headers['x-amz-server-side-encryption']).to.equal('AES256')
    expect(await (await kit.store.get(Bucket, 'c')).text()).to.equal('secret')
  })

  it('refuses a customer key that a remote client sent over HTTP', async () => {
    const { endpoint } = await kit.addGateway({ log: silentLog, settings: { trustedProxies: ['127.0.0.1'] } })
    const through = (scheme: string): Promise<RawReply> => {
      const headers = { ...keyHeaders(1), 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': scheme }
      return kit.send({ method: 'PUT', path: `/${Bucket}/a`, headers, body: 'a', endpoint })
    }
    expect(outcome(await through('http'))).to.equal('400 InvalidArgument')
    expect(await s3Failure(kit.main.send(new GetObjectCommand({ Bucket, Key: 'a' })))).to.equal('404 NoSuchKey')
    expect((await through('https')).status).to.equal(200)
  })
})
