/** Uploads of a tar archive that the gateway extracts. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { PutObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { type Header, pack } from 'tar-stream'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { type TestUser, useGateway } from '../../../support/s3/gateway.ts'
import { signedHeaders } from '../../../support/s3/requests.ts'
import { digest, type Headers, objectRequests, outcome } from '../objects/kit.ts'
import { allow, keysOf } from './kit.ts'

function tarOf(...entries: [name: string, content?: string | Buffer, header?: Partial<Header>][]): Promise<Buffer> {
  const tar = pack()
  for (const [name, content = '', header] of entries) tar.entry({ ...header, name }, content)
  tar.finalize()
  return buffer(tar as AsyncIterable<Uint8Array>)
}

describe('a snowball upload', () => {
  const kit = useGateway({ storage: 2, log: silentLog })
  let bucket = ''
  const { get } = objectRequests(kit, () => bucket)
  const upload = async (
    body: Uint8Array,
    given: Headers = {},
    as: TestUser | 'anonymous' = 'main',
  ): Promise<string> => {
    const headers = { 'x-amz-meta-snowball-auto-extract': 'true', ...given }
    return outcome(await kit.send({ method: 'PUT', path: `/${bucket}/all.tar`, headers, body, as }))
  }
  beforeEach(async () => {
    bucket = await kit.bucket()
  })

  it('stores files and directories with their own headers, and not the archive', async () => {
    const long = `d/${'é'.repeat(200)}`
    const pax = { 'minio.metadata.X-Amz-Meta-Color': 'red', 'minio.metadata.Content-Type': 'a/b' }
    const tar = await tarOf(
      ['./', '', { type: 'directory' }],
      ['./d', '', { type: 'directory' }],
      ['/a.html', 'first'.repeat(20_000)],
      ['a.html', 'second'],
      ['link', '', { type: 'symlink', linkname: 'a.html' }],
      [long],
      ['own', 'x', { pax }],
    )
    expect(await upload(tar, { 'x-amz-server-side-encryption': 'AES256' })).to.equal('200')
    expect(await keysOf(kit, bucket)).to.deep.equal(['a.html', 'd/', long, 'own'])
    const { text, headers } = await get('a.html')
    expect(text).to.equal('second')
    expect(headers).to.include({ 'content-type': 'text/html', 'x-amz-server-side-encryption': 'AES256' })
    expect(headers).not.to.have.property('x-amz-meta-snowball-auto-extract')
    expect((await get('own')).headers).to.include({ 'content-type': 'a/b', 'x-amz-meta-color': 'red' })
  })

  it('streams a large archive in gzip, and reports a wrong digest', async () => {
    const large = randomBytes(9 * 1024 * 1024)
    const body = gzipSync(await tarOf(['large', large], ['next', 'x']), { level: 0 })
    expect(await upload(body, { 'content-md5': digest('md5', '').toString('base64') })).to.equal('400 BadDigest')
    expect(await upload(body)).to.equal('200')
    expect((await get('large')).bytes.equals(large)).to.equal(true)
    expect((await get('next')).text).to.equal('x')
  })

  it('takes a prefix, and skips directories and invalid entries on request', async () => {
    const tar = await tarOf(['d', '', { type: 'directory' }], ['../out', Buffer.alloc(200_000)], ['d/a', 'x'])
    const option = 'x-amz-meta-minio-snowball-'
    const headers = { [`${option}prefix`]: '/in', [`${option}ignore-dirs`]: 'true' }
    expect(await upload(tar, headers)).to.equal('400 InvalidArgument')
    expect(await upload(tar, { ...headers, [`${option}ignore-errors`]: 'true' })).to.equal('200')
    expect(await keysOf(kit, bucket)).to.deep.equal(['in/d/a'])
  })

  it('authorizes each entry by its stored key, and its tags', async () => {
    await allow(kit, bucket, { 's3:PutObject': '/in/*' })
    const tagged = { pax: { 'minio.metadata.X-Amz-Tagging': 'a=b' } }
    expect(await upload(await tarOf(['in/a', 'x']), {}, 'alt')).to.equal('200')
    expect(await upload(await tarOf(['in/../b', 'x']), {}, 'alt')).to.equal('403 AccessDenied')
    expect(await upload(await tarOf(['in/c', 'x', tagged]), {}, 'alt')).to.equal('403 AccessDenied')
    expect(await upload(await tarOf(['in/d', 'x']), {}, 'anonymous')).to.equal('403 AccessDenied')
    expect(await keysOf(kit, bucket)).to.deep.equal(['in/a'])
  })

  it('stops reading an archive that stores nothing', async () => {
    expect(await upload(gzipSync(Buffer.alloc(33 * 1024 * 1024), { level: 1 }), {}, 'alt')).to.equal('400 BadRequest')
  })

  it('does not wait for the stalled uploads of another user', async () => {
    const put = { method: 'PUT', path: `/${bucket}/a.tar` }
    const given = { 'x-amz-meta-snowball-auto-extract': 'true', 'content-length': '512', expect: '100-continue' }
    const headers = await signedHeaders(kit.endpoint, kit.keys.alt, { ...put, headers: given })
    let answered = 0
    const stalled = Array.from({ length: 8 }, () =>
      request(kit.endpoint, { ...put, headers, agent: false }, () => answered++).on('error', () => undefined),
    )
    await Promise.any(stalled.map((one) => once(one, 'continue')))
    expect([await upload(await tarOf(['a', 'x'])), answered]).to.deep.equal(['200', 0])
    for (const one of stalled) one.destroy()
  })

  it('is refused with a presigned URL', async () => {
    const put = new PutObjectCommand({ Bucket: bucket, Key: 'a', Metadata: { 'snowball-auto-extract': 'true' } })
    const path = (await getSignedUrl(kit.main, put)).slice(kit.endpoint.length)
    const { text } = await kit.send({ method: 'PUT', path, body: await tarOf(['b']), as: 'anonymous' })
    expect(text).to.include('A presigned URL is for one key')
  })

  it('stores nothing of a small archive that is damaged or has an unknown format', async () => {
    const tar = await tarOf(['a', randomBytes(200_000)])
    const cut = [tar.subarray(0, 100), tar.subarray(0, 150_000), gzipSync(tar).subarray(0, 150_000)]
    for (const body of [...cut, Buffer.alloc(2000, 'text')]) expect(await upload(body)).to.equal('400 BadRequest')
    expect(await upload(tar, { 'content-md5': digest('md5', '').toString('base64') })).to.equal('400 BadDigest')
    expect(await upload(Buffer.from('ff06000053327354774f', 'hex'))).to.equal('501 NotImplemented')
    for (const pax of [{ 'GNU.sparse.major': '1' }, { 'minio.versionId': 'v' }])
      expect(await upload(await tarOf(['a', 'x', { pax }]))).to.equal('501 NotImplemented')
    expect(await keysOf(kit, bucket)).to.deep.equal([])
  })
})
