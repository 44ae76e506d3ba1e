/** Multipart uploads over S3, with the AWS SDK. */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  type CompleteMultipartUploadCommandInput,
  CreateMultipartUploadCommand,
  type CreateMultipartUploadCommandInput,
  GetObjectCommand,
  ListMultipartUploadsCommand,
  ListPartsCommand,
  PutBucketPolicyCommand,
  PutObjectCommand,
  UploadPartCommand,
  type UploadPartCommandInput,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { crc64 } from 'hash-wasm'
import { content } from '../../../support/content.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { s3Failure } from '../../../support/s3/requests.ts'

type Name = { Bucket: string; Key: string; UploadId: string }

const large = content(1, 5 * 1024 * 1024)
const small = content(2, 100)
const both = Buffer.concat([large, small])
const digest = (algorithm: string, ...pieces: Uint8Array[]): Buffer =>
  createHash(algorithm).update(Buffer.concat(pieces)).digest()

function crc32Of(bytes: Uint8Array): Buffer {
  return Buffer.from(crc32(bytes).toString(16).padStart(8, '0'), 'hex')
}

describe('S3 multipart uploads', () => {
  const kit = useGateway({ storage: 3 })

  async function create(input: Partial<CreateMultipartUploadCommandInput> = {}): Promise<Name> {
    const name = { Bucket: input.Bucket ?? (await kit.bucket()), Key: input.Key ?? 'a' }
    const { UploadId = '' } = await kit.main.send(new CreateMultipartUploadCommand({ ...input, ...name }))
    return { ...name, UploadId }
  }

  async function part(name: Name, PartNumber: number, Body: Uint8Array, input: Partial<UploadPartCommandInput> = {}) {
    const { $metadata: _, ...answer } = await kit.main.send(
      new UploadPartCommand({ ...name, PartNumber, Body, ...input }),
    )
    return { ...answer, PartNumber }
  }

  const complete = (name: Name, Parts: CompletedPart[], input: Partial<CompleteMultipartUploadCommandInput> = {}) =>
    kit.main.send(new CompleteMultipartUploadCommand({ ...name, MultipartUpload: { Parts }, ...input }))

  async function bytesOf({ Bucket, Key }: Name): Promise<Buffer> {
    return Buffer.from(await (await kit.main.send(new GetObjectCommand({ Bucket, Key }))).Body!.transformToByteArray())
  }

  it('reads the parts to verify a checksum that only the completion states', async () => {
    const empty = new Uint8Array(0)
    const customer = { SSECustomerAlgorithm: 'AES256', SSECustomerKey: 'k'.repeat(32) }
    for (const [key, last] of [
      [{}, empty],
      [customer, small],
    ] as const) {
      const name = await create({ ChecksumAlgorithm: 'CRC32', ...key })
      const parts = [await part(name, 2, large, key), await part(name, 700, last, key)]
      const stated = {
        ...key,
        ChecksumMD5: digest('md5', large, last).toString('base64'),
        ChecksumSHA512: `${digest('sha512', digest('sha512', large), digest('sha512', last)).toString('base64')}-2`,
      }
      const wrong = { ChecksumMD5: digest('md5', small, large).toString('base64') }
      expect(await s3Failure(complete(name, parts, { ...stated, ...wrong }))).to.equal('400 BadDigest')
      expect(await s3Failure(complete(name, [{ ...parts[1], ...wrong }], key))).to.equal('400 InvalidPart')
      expect((await complete(name, parts, stated)).ChecksumCRC32).to.match(/-2$/)
    }
  })

  it('takes parts that skip numbers, are replaced or are empty, through any gateway, and repeats its answer', async () => {
    const name = await create()
    expect(name.UploadId).to.match(/^[0-9a-f]+$/)
    await part(name, 3, small)
    const parts = [await part(name, 3, large), await part(name, 900, new Uint8Array(0))]
    const other = await kit.addGateway()
    const client = kit.client('main', { endpoint: other.endpoint })
    const first = await client.send(new CompleteMultipartUploadCommand({ ...name, MultipartUpload: { Parts: parts } }))
    expect(first.ETag).to.equal(`"${digest('md5', digest('md5', large), digest('md5')).toString('hex')}-2"`)
    const listed = parts.map(
      ({ PartNumber, ETag }) => `<Part><PartNumber>${PartNumber}</PartNumber><ETag>${ETag}</ETag></Part>`,
    )
    const again = await kit.send({
      method: 'POST',
      path: `/${name.Bucket}/a?uploadId=${name.UploadId}`,
      body: `<CompleteMultipartUpload>${listed.join('').replaceAll('"', '')}</CompleteMultipartUpload>`,
    })
    expect(again.text).to.include('<CompleteMultipartUploadResult').and.include(first.ETag!.replaceAll('"', '&quot;'))
    expect((await bytesOf(name)).equals(large)).to.equal(true)
  })

  it('answers bad lists and ids with the errors of S3, and keeps the upload open', async () => {
    const name = await create()
    const [one, two] = [await part(name, 1, small), await part(name, 2, small)]
    expect(await s3Failure(complete(name, [one, two]))).to.equal('400 EntityTooSmall')
    expect(await s3Failure(complete(name, [two, one]))).to.equal('400 InvalidPartOrder')
    expect(await s3Failure(complete(name, [{ ...one, PartNumber: 3 }]))).to.equal('400 InvalidPart')
    expect(await s3Failure(complete(name, [{ ...one, ChecksumCRC32: 'AAAAAA==' }]))).to.equal('400 InvalidPart')
    expect(await s3Failure(complete(name, []))).to.equal('400 MalformedXML')
    expect(await s3Failure(complete(name, [one], { MpuObjectSize: 99 }))).to.equal('400 InvalidRequest')
    expect(await s3Failure(part(name, 10_001, small))).to.equal('400 InvalidArgument')
    expect(await s3Failure(part(name, 1, large, { ContentMD5: digest('md5').toString('base64') }))).to.equal(
      '400 BadDigest',
    )
    expect(await s3Failure(part({ ...name, UploadId: 'x' }, 1, small))).to.equal('404 NoSuchUpload')
    const stranger = new UploadPartCommand({ ...name, UploadId: 'x', PartNumber: 1, Body: small })
    expect(await s3Failure(kit.alt.send(stranger))).to.equal('403 AccessDenied')
    await complete(name, [one], { MpuObjectSize: 100 })
    expect(await s3Failure(kit.main.send(new AbortMultipartUploadCommand(name)))).to.equal('404 NoSuchUpload')
  })

  it('lets exactly one of several completions win If-None-Match', async () => {
    const Bucket = await kit.bucket()
    const names = await Promise.all([1, 2, 3, 4].map(() => create({ Bucket })))
    const parts = await Promise.all(names.map((name, i) => part(name, 1, content(i + 1, 10))))
    const results = await Promise.allSettled(names.map((name, i) => complete(name, [parts[i]!], { IfNoneMatch: '*' })))
    const outcomes = results.map((result) => (result.status === 'fulfilled' ? 'won' : (result.reason as Error).name))
    expect(outcomes.toSorted()).to.deep.equal([...Array(3).fill('PreconditionFailed'), 'won'])
    expect((await bytesOf(names[0]!)).equals(content(outcomes.indexOf('won') + 1, 10))).to.equal(true)
  })

  async function denyPuts(Bucket: string, Condition: object): Promise<void> {
    const Resource = `arn:aws:s3:::${Bucket}/*`
    const Statement = [{ Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource, Condition }]
    await kit.main.send(new PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Statement }) }))
  }

  it('repeats the answer to a completion with If-Match, whose own object no longer matches', async () => {
    const name = await create()
    const parts = [await part(name, 1, small)]
    const { ETag: IfMatch } = await kit.main.send(new PutObjectCommand({ Bucket: name.Bucket, Key: 'a', Body: 'old' }))
    expect(await s3Failure(complete(name, parts, { IfMatch: '"other"' }))).to.equal('412 PreconditionFailed')
    const { ETag } = await complete(name, parts, { IfMatch })
    expect(await complete(name, parts, { IfMatch })).to.include({ ETag })
    expect(await s3Failure(complete({ ...name, UploadId: 'x' }, parts, { IfMatch }))).to.equal('404 NoSuchUpload')
  })

  it('repeats the answer to a completion under a policy that demands encryption', async () => {
    const Bucket = await kit.bucket()
    await denyPuts(Bucket, { Null: { 's3:x-amz-server-side-encryption': 'true' } })
    const name = await create({ Bucket, ServerSideEncryption: 'AES256' })
    const parts = [await part(name, 1, small)]
    const { ETag } = await complete(name, parts)
    expect(await complete(name, parts)).to.include({ ETag })
  })

  it('lets a policy demand If-None-Match of only the requests that create an object', async () => {
    const Bucket = await kit.bucket()
    const source = { Bucket, Key: 'source', Body: small }
    await denyPuts(Bucket, { Null: { 's3:if-none-match': 'true' }, Bool: { 's3:ObjectCreationOperation': 'true' } })
    expect(await s3Failure(kit.main.send(new PutObjectCommand(source)))).to.equal('403 AccessDenied')
    await kit.main.send(new PutObjectCommand({ ...source, IfNoneMatch: '*' }))
    const name = await create({ Bucket })
    await kit.main.send(new UploadPartCopyCommand({ ...name, PartNumber: 2, CopySource: `${Bucket}/source` }))
    const parts = [await part(name, 1, small)]
    expect(await s3Failure(complete(name, parts))).to.equal('403 AccessDenied')
    await complete(name, parts, { IfNoneMatch: '*' })
  })

  it('computes composite and full-object checksums from those of the parts', async () => {
    const sums = (sum: (bytes: Uint8Array) => Buffer): string =>
      `${sum(Buffer.concat([sum(large), sum(small)])).toString('base64')}-2`
    const nvme = Buffer.from(await crc64(both, '9a6c9329ac4bc9b5'), 'hex').toString('base64')
    const cases = [
      ['SHA256', 'COMPOSITE', sums((bytes) => digest('sha256', bytes))],
      ['CRC32', 'COMPOSITE', sums(crc32Of)],
      ['CRC32', 'FULL_OBJECT', crc32Of(both).toString('base64')],
      // As pyarrow does, the upload announces no algorithm.
      ['CRC64NVME', undefined, nvme],
    ] as const
    for (const [ChecksumAlgorithm, ChecksumType, expected] of cases) {
      const name = await create(ChecksumType && { ChecksumAlgorithm, ChecksumType })
      const parts = [
        await part(name, 1, large, { ChecksumAlgorithm }),
        await part(name, 2, small, { ChecksumAlgorithm }),
      ]
      const field = `Checksum${ChecksumAlgorithm}` as const
      expect(await s3Failure(complete(name, parts, { [field]: parts[0]![field] }))).to.equal('400 BadDigest')
      expect(await complete(name, parts)).to.include({ [field]: expected, ChecksumType: ChecksumType ?? 'FULL_OBJECT' })
    }
    expect(await s3Failure(create({ ChecksumAlgorithm: 'SHA1', ChecksumType: 'FULL_OBJECT' }))).to.equal(
      '400 InvalidRequest',
    )
    expect(await s3Failure(part(await create({ ChecksumAlgorithm: 'SHA1' }), 1, small))).to.equal('400 InvalidRequest')
  })

  it('takes an empty checksum element of any algorithm for none', async () => {
    const name = await create()
    const { ETag } = await part(name, 1, small)
    await complete(name, [{ PartNumber: 1, ETag, ChecksumSHA1: '', ChecksumXXHASH3: '' }])
    expect(await bytesOf(name)).to.deep.equal(Buffer.from(small))
  })

  it('lists the parts with any customer key or none', async () => {
    const keyOf = (letter: string) => ({ SSECustomerAlgorithm: 'AES256', SSECustomerKey: letter.repeat(32) })
    const name = await create(keyOf('a'))
    await part(name, 1, small, keyOf('a'))
    const list = (key = {}) => kit.main.send(new ListPartsCommand({ ...name, ...key }))
    for (const key of [{}, keyOf('a'), keyOf('b')]) expect((await list(key)).Parts).to.have.length(1)
  })

  it('copies a range into a part, for a caller who may read the source', async () => {
    const name = await create()
    await kit.main.send(new PutObjectCommand({ Bucket: name.Bucket, Key: 'source', Body: small }))
    const copy = { PartNumber: 1, CopySource: `${name.Bucket}/source`, CopySourceRange: 'bytes=10-19' }
    const { CopyPartResult } = await kit.main.send(new UploadPartCopyCommand({ ...name, ...copy }))
    expect(CopyPartResult?.ETag).to.equal(`"${digest('md5', small.subarray(10, 20)).toString('hex')}"`)
    await complete(name, [{ PartNumber: 1, ETag: CopyPartResult?.ETag }])
    expect((await bytesOf(name)).equals(small.subarray(10, 20))).to.equal(true)

    const own = { Bucket: await kit.bucket({ ObjectOwnership: 'ObjectWriter', ACL: 'public-read-write' }), Key: 'a' }
    const { UploadId } = await kit.alt.send(new CreateMultipartUploadCommand(own))
    expect(await s3Failure(kit.alt.send(new UploadPartCopyCommand({ ...own, UploadId, ...copy })))).to.equal(
      '403 AccessDenied',
    )
  })

  it('lists the current uploads under any prefix, and their parts', async () => {
    const name = await create({ Key: 'dir/a b' })
    const { Bucket } = name
    const gone = await create({ Bucket, Key: 'dir/ab' })
    await create({ Bucket, Key: 'other' })
    await kit.main.send(new AbortMultipartUploadCommand(gone))
    const { Uploads = [] } = await kit.main.send(
      new ListMultipartUploadsCommand({ Bucket, Prefix: 'dir/a', EncodingType: 'url' }),
    )
    expect(Uploads.map(({ Key, UploadId, Owner }) => [Key, UploadId, Owner?.ID])).to.deep.equal([
      ['dir/a%20b', name.UploadId, 'main'],
    ])
    const { ETag } = await part(name, 4, small)
    await part(name, 5, small)
    const page = await kit.main.send(new ListPartsCommand({ ...name, MaxParts: 1 }))
    expect(page).to.include({ IsTruncated: true, NextPartNumberMarker: '4' })
    expect(page.Parts?.[0]).to.include({ ETag, Size: 100 })
  })
})
