/** Storage classes and website redirects through a real gateway. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import { type Headers, objectRequests, outcome } from './kit.ts'

const [classHeader, redirectHeader] = ['x-amz-storage-class', 'x-amz-website-redirect-location']

describe('S3 storage classes and website redirects', () => {
  const kit = useGateway()
  let Bucket = ''
  beforeEach(async () => {
    Bucket = await kit.bucket()
  })
  const { send, put, get, copy } = objectRequests(kit, () => Bucket)
  const labels = { [classHeader]: 'REDUCED_REDUNDANCY', [redirectHeader]: '/new' }
  const labelsOf = async (key: string): Promise<unknown[]> => {
    const { status, headers } = await send('HEAD', key)
    expect(status).to.equal(200)
    return [headers[classHeader], headers[redirectHeader]]
  }

  it('shows them in reads, and the class in attributes and all listings', async () => {
    await put('a', 'x', labels)
    await put('b', 'x', { [classHeader]: 'STANDARD' })
    expect((await get('a')).headers).to.include(labels)
    expect(await labelsOf('b')).to.deep.equal([undefined, undefined])
    expect((await kit.store.head(Bucket, 'b')).headers).to.equal(undefined)
    const attributes = new s3.GetObjectAttributesCommand({ Bucket, Key: 'a', ObjectAttributes: ['StorageClass'] })
    expect((await kit.main.send(attributes)).StorageClass).to.equal('REDUCED_REDUNDANCY')
    const listings = [
      (await kit.main.send(new s3.ListObjectsCommand({ Bucket }))).Contents,
      (await kit.main.send(new s3.ListObjectsV2Command({ Bucket }))).Contents,
      (await kit.main.send(new s3.ListObjectVersionsCommand({ Bucket }))).Versions,
    ]
    for (const entries of listings) {
      expect(entries?.map((one) => one.StorageClass)).to.deep.equal(['REDUCED_REDUNDANCY', 'STANDARD'])
    }
  })

  it('keeps them through a multipart upload', async () => {
    const object = { Bucket, Key: 'a' }
    const creation = { ...object, StorageClass: 'STANDARD_IA', WebsiteRedirectLocation: '/new' } as const
    const { UploadId } = await kit.main.send(new s3.CreateMultipartUploadCommand(creation))
    const { ETag } = await kit.main.send(new s3.UploadPartCommand({ ...object, UploadId, PartNumber: 1, Body: 'x' }))
    const { Uploads } = await kit.main.send(new s3.ListMultipartUploadsCommand({ Bucket }))
    const { StorageClass } = await kit.main.send(new s3.ListPartsCommand({ ...object, UploadId }))
    expect([Uploads?.[0]?.StorageClass, StorageClass]).to.deep.equal(['STANDARD_IA', 'STANDARD_IA'])
    const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] }
    await kit.main.send(new s3.CompleteMultipartUploadCommand({ ...object, UploadId, MultipartUpload }))
    expect(await labelsOf('a')).to.deep.equal(['STANDARD_IA', '/new'])
  })

  it('copies them with the metadata, unless the request names others', async () => {
    await put('a', 'x', { ...labels, 'cache-control': 'no-cache' })
    const cases: [Headers, unknown[]][] = [
      [{}, ['REDUCED_REDUNDANCY', '/new']],
      [{ 'x-amz-checksum-algorithm': 'SHA1' }, ['REDUCED_REDUNDANCY', '/new']],
      [{ 'x-amz-server-side-encryption': 'AES256' }, ['REDUCED_REDUNDANCY', '/new']],
      [{ [classHeader]: 'STANDARD' }, [undefined, '/new']],
      [{ 'x-amz-metadata-directive': 'REPLACE' }, [undefined, undefined]],
      [{ 'x-amz-metadata-directive': 'REPLACE', [classHeader]: 'GLACIER_IR' }, ['GLACIER_IR', undefined]],
    ]
    for (const [headers, expected] of cases) {
      expect(outcome(await copy('a', 'b', headers))).to.equal('200')
      expect(await labelsOf('b'), JSON.stringify(headers)).to.deep.equal(expected)
    }
    await copy('a', 'a', { [redirectHeader]: 'https://example.com/' })
    await copy('a', 'a', { [classHeader]: 'ONEZONE_IA' })
    expect(await labelsOf('a')).to.deep.equal(['ONEZONE_IA', 'https://example.com/'])
    expect((await get('a')).headers['cache-control']).to.equal('no-cache')
  })

  it('refuses a redirect that is too long or not one line', async () => {
    expect(outcome(await put('a', 'x', { [redirectHeader]: '/'.repeat(2049) }))).to.equal('400 InvalidRedirectLocation')
    expect(outcome(await put(`a?${redirectHeader}=%2F%0Aa`, 'x'))).to.match(/^400 /)
    expect(outcome(await get('a'))).to.equal('404 NoSuchKey')
  })

  it('shows STANDARD for a stored class that would stop clients from reading', async () => {
    await kit.store.put(Bucket, 'a', 'x', { headers: { [classHeader]: 'GLACIER' } })
    expect(await labelsOf('a')).to.deep.equal([undefined, undefined])
    const { Contents } = await kit.main.send(new s3.ListObjectsV2Command({ Bucket }))
    expect(Contents?.[0]?.StorageClass).to.equal('STANDARD')
  })
})
