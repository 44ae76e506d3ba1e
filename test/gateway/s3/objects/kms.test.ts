/** `aws:kms` with declared names, through a real gateway. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import type { RawReply } from '../../../support/s3/requests.ts'
import { digest, type Headers, objectRequests, outcome } from './kit.ts'

const sse = 'x-amz-server-side-encryption'
const arn = 'arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab'
const named = (keyId: string): Headers => ({ [sse]: 'aws:kms', [`${sse}-aws-kms-key-id`]: keyId })
const withBucketKey = { [`${sse}-bucket-key-enabled`]: 'true' }
const shown = ({ headers }: RawReply): unknown =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith(sse)))

describe('S3 with aws:kms', () => {
  const kit = useGateway()
  let Bucket = ''
  const { send, put, get, copy } = objectRequests(kit, () => Bucket)
  before(() => kit.store.admin.defaults.set({ kmsKeys: ['app', 'alias/logs', arn] }))
  beforeEach(async () => (Bucket = await kit.bucket()))

  const ruleOf = (KMSMasterKeyID?: string, BucketKeyEnabled = false): s3.ServerSideEncryptionRule => ({
    ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'aws:kms', ...(KMSMasterKeyID && { KMSMasterKeyID }) },
    BucketKeyEnabled,
  })
  const setDefault = (rule: s3.ServerSideEncryptionRule): Promise<unknown> =>
    kit.main.send(new s3.PutBucketEncryptionCommand({ Bucket, ServerSideEncryptionConfiguration: { Rules: [rule] } }))
  const getDefault = async (): Promise<unknown> =>
    (await kit.main.send(new s3.GetBucketEncryptionCommand({ Bucket }))).ServerSideEncryptionConfiguration?.Rules?.[0]

  /** The replies to the start, a part, the completion and its repetition. */
  async function upload(key: string, headers: Headers): Promise<RawReply[]> {
    const created = await send('POST', `${key}?uploads`, headers)
    const path = `${key}?uploadId=${/<UploadId>(.*)<\/UploadId>/.exec(created.text)?.[1]}`
    const part = await put(`${path}&partNumber=1`, 'part')
    const list = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${part.headers.etag}</ETag></Part></CompleteMultipartUpload>`
    return [created, part, await send('POST', path, {}, list), await send('POST', path, {}, list)]
  }

  it('encrypts, and returns the id as it was given', async () => {
    const given = ['app', 'alias/app', 'logs', 'alias/aws/s3', 'arn:aws:kms:app', arn].map(named)
    for (const headers of [...given, { ...named('app'), ...withBucketKey }]) {
      const replies = [await put('a', 'text', headers), await get('a'), await send('HEAD', 'a')]
      for (const reply of [...replies, ...(await upload('b', headers)), await get('b')])
        expect(shown(reply)).to.eql(headers)
      expect([replies[1]?.text, (await kit.store.head(Bucket, 'a')).encryption]).to.eql(['text', 'cluster'])
    }
    expect(shown(await put('a', '', { [sse]: 'aws:kms' }))).to.eql(named('default'))
  })

  it("gives a name MinIO's prefix in a MinIO-compatible bucket", async () => {
    Bucket = 'like-minio'
    await kit.store.buckets.create(Bucket, { config: { minioCompatible: true } })
    for (const [given, expected] of [
      ['app', 'arn:aws:kms:app'],
      ['arn:aws:kms:app', 'arn:aws:kms:app'],
      [arn, arn],
    ] as const) {
      const reply = await kit.send({ method: 'PUT', path: `/${Bucket}/a`, headers: named(given), as: 'admin' })
      expect(shown(reply)).to.eql(named(expected))
    }
  })

  it("returns a bucket's default as it was put, and applies it to every way of writing", async () => {
    await put('plain', 'text')
    await put('sse-s3', 'text', { [sse]: 'AES256' })
    for (const [keyId, hasBucketKey] of [
      [undefined, true],
      ['alias/app', false],
      [arn, true],
      ['default', false],
    ] as const) {
      await setDefault(ruleOf(keyId, hasBucketKey))
      expect(await getDefault()).to.eql(ruleOf(keyId, hasBucketKey))
      await kit.store.put(Bucket, 'native', 'text')
      const replies = [await put('a', 'text'), await copy('plain', 'b'), await copy('sse-s3', 'c'), await get('native')]
      for (const reply of [...replies, ...(await upload('d', {}))])
        expect(shown(reply)).to.eql({ ...named(keyId ?? 'default'), ...(hasBucketKey && withBucketKey) })
    }
    expect(shown(await put('e', 'text', { [sse]: 'AES256' }))).to.eql({ [sse]: 'AES256' })
    expect(shown(await put('e', 'text', named('logs')))).to.eql(named('logs'))
    await setDefault({ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' } })
    for (const reply of [await put('f', 'text'), await copy('e', 'f')]) expect(shown(reply)).to.eql({ [sse]: 'AES256' })
    await setDefault(ruleOf('app'))
    await kit.main.send(new s3.DeleteBucketEncryptionCommand({ Bucket }))
    expect((await kit.store.buckets.get(Bucket)).config).not.to.have.any.keys('encryption', 'kms')
  })

  it('keeps the name in a copy, unless the request names another encryption', async () => {
    await put('a', 'text', named('app'))
    const cases: readonly (readonly [Headers, Headers])[] = [
      [{}, named('app')],
      [{ 'x-amz-metadata-directive': 'REPLACE' }, named('app')],
      [{ 'x-amz-checksum-algorithm': 'SHA1' }, named('app')],
      [named('logs'), named('logs')],
      [{ [sse]: 'AES256' }, { [sse]: 'AES256' }],
    ]
    for (const [headers, expected] of cases) {
      const [copied, read] = [await copy('a', 'b', headers), await get('b')]
      expect([shown(copied), shown(read), read.text]).to.eql([expected, expected, 'text'])
    }
    expect(outcome(await copy('a', 'a'))).to.equal('400 InvalidRequest')
    expect(shown(await copy('a', 'a', named('logs')))).to.eql(named('logs'))
  })

  it('refuses bad input, and changes nothing', async () => {
    await put('a', 'old')
    const key = Buffer.alloc(32, 1)
    const customer = {
      [`${sse}-customer-algorithm`]: 'AES256',
      [`${sse}-customer-key`]: key.toString('base64'),
      [`${sse}-customer-key-md5`]: digest('md5', key).toString('base64'),
    }
    const withContext = (text: string): Headers => ({ ...named('app'), [`${sse}-context`]: btoa(text) })
    const cases: readonly (readonly [string, Headers])[] = [
      ['400 KMS.NotFoundException', named('other')],
      ['400 KMS.NotFoundException', named(arn.replace('1234abcd', '00000000'))],
      ['400 InvalidArgument', named('a b')],
      ['400 InvalidArgument', named('a'.repeat(129))],
      ['400 InvalidArgument', { ...named('app'), ...customer }],
      ['400 InvalidArgument', { ...named('app'), [sse]: 'AES256' }],
      ['400 InvalidArgument', { ...named('app'), [`${sse}-context`]: '!' }],
      ...['[]', '{"a":1}', '{', '"a"'].map((text) => ['400 InvalidArgument', withContext(text)] as const),
      ['501 NotImplemented', { ...named('app'), [sse]: 'aws:kms:dsse' }],
    ]
    for (const [expected, headers] of cases) {
      const replies = [
        await put('a', 'new', headers),
        await copy('a', 'a', headers),
        await send('POST', 'a?uploads', headers),
      ]
      expect(replies.map(outcome), JSON.stringify(headers)).to.eql([expected, expected, expected])
    }
    expect((await put('a', 'new', named('other'))).text).to.include('holdfast defaults set --kms-key other')
    expect(await setDefault(ruleOf('other')).catch(String)).to.include('KMS.NotFoundException')
    expect(await setDefault(ruleOf('a b')).catch(String)).to.include('InvalidArgument')
    expect(await getDefault().catch(String)).to.include('ServerSideEncryptionConfigurationNotFoundError')
    expect((await get('a')).text).to.equal('old')
    expect(shown(await put('a', 'new', withContext('{"a":"b"}')))).to.eql(named('app'))
  })

  it('lets a policy demand a key, also of parts and of a repeated completion', async () => {
    const Condition = { StringNotEquals: { [`s3:${sse}-aws-kms-key-id`]: arn } }
    const Statement = [
      { Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: `arn:aws:s3:::${Bucket}/*`, Condition },
    ]
    await kit.main.send(
      new s3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }),
    )
    for (const headers of [{}, { [sse]: 'AES256' }, { [sse]: 'aws:kms' }, named('app')]) {
      const replies = [await put('a', 'text', headers), await send('POST', 'a?uploads', headers)]
      expect(replies.map(outcome)).to.eql(['403 AccessDenied', '403 AccessDenied'])
    }
    for (const reply of [await put('a', 'text', named(arn)), ...(await upload('b', named(arn)))])
      expect(outcome(reply)).to.equal('200')
  })

  it('judges parts like the put and the start, also if a default chose the key', async () => {
    const key = `s3:${sse}-aws-kms-key-id`
    const Condition = { Null: { [key]: 'false' }, StringNotEquals: { [key]: 'arn:aws:kms:app' } }
    const Statement = [
      { Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: `arn:aws:s3:::${Bucket}/*`, Condition },
    ]
    await setDefault(ruleOf('app'))
    const early = await send('POST', 'c?uploads', named('logs'))
    await kit.main.send(new s3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Statement }) }))
    for (const headers of [{}, { [sse]: 'aws:kms' }, named('arn:aws:kms:app')]) {
      const replies = [await put('a', 'text', headers), ...(await upload('b', headers))]
      expect(replies.map(outcome), JSON.stringify(headers)).to.eql(['200', '200', '200', '200', '200'])
    }
    const part = await send('PUT', `c?partNumber=1&uploadId=${/<UploadId>(.*)<\/UploadId>/.exec(early.text)?.[1]}`)
    expect(outcome(part)).to.equal('403 AccessDenied')
  })
})
