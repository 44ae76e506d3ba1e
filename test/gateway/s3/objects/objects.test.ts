/** Puts, gets, copies, deletes and listings through a real gateway. */

import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import {
  CopyObjectCommand,
  DeleteObjectsCommand,
  GetObjectAttributesCommand,
  GetObjectCommand,
  ListObjectsCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { content } from '../../../support/content.ts'
import { flipByte } from '../../../support/disk/damage.ts'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { digest, etagOf, type Headers, objectRequests, outcome } from './kit.ts'

describe('S3 objects', () => {
  const kit = useGateway({ log: silentLog })
  let Bucket = ''
  beforeEach(async () => {
    Bucket = await kit.bucket()
  })
  const { send, put, get, copy } = objectRequests(kit, () => Bucket)
  const enableVersioning = (): Promise<unknown> => kit.store.buckets.configure(Bucket, { versioning: 'Enabled' })

  describe('put and get', () => {
    it('returns the stored headers, the same ETag as a listing, and the time of the latest write', async () => {
      const headers = {
        'content-type': 'text/x',
        'content-encoding': 'gzip',
        'cache-control': 'no-cache',
        'x-amz-meta-a': 'b',
      }
      await put('a', 'old')
      expect((await put('a', 'not gzip', headers)).headers.etag).to.equal(etagOf('not gzip'))
      const { modifiedMs, metadata } = await kit.store.head(Bucket, 'a')
      expect(metadata).to.deep.equal({ a: 'b' })
      const [head, got] = [await send('HEAD', 'a'), await get('a')]
      const expected = {
        ...headers,
        etag: etagOf('not gzip'),
        'content-length': '8',
        'last-modified': new Date(modifiedMs).toUTCString(),
      }
      for (const reply of [head, got])
        expect(reply.headers).to.include(expected).and.not.have.property('x-amz-version-id')
      expect([head.text, got.text]).to.deep.equal(['', 'not gzip'])
      expect((await get('?list-type=2')).text).to.include(
        `<ETag>${etagOf('not gzip').replaceAll('"', '&quot;')}</ETag>`,
      )
      const attributes = await kit.main.send(
        new GetObjectAttributesCommand({ Bucket, Key: 'a', ObjectAttributes: ['ETag'] }),
      )
      expect(`"${attributes.ETag}"`).to.equal(etagOf('not gzip'))
    })

    it('treats dir/ as an ordinary key, and lets a and a/b coexist', async () => {
      for (const key of ['dir/', 'a', 'a/b']) await put(key, key)
      for (const key of ['dir/', 'a', 'a/b']) expect((await get(key)).text).to.equal(key)
      expect(await send('HEAD', 'dir')).to.include({ status: 404, text: '' })
    })

    it('shows a native object with an ETag that is not an MD5, and with its metadata as valid headers', async () => {
      await kit.store.put(Bucket, 'a', 'native', { metadata: { Name: 'Zoë 😀', lines: 'a\r\nb: c', 'no name': 'x' } })
      const { headers, text } = await get('a')
      expect(text).to.equal('native')
      expect(headers.etag).to.match(/^"[0-9a-f]{32}-1"$/)
      expect(Buffer.from(String(headers['x-amz-meta-name']), 'latin1').toString()).to.equal('Zoë 😀')
      expect(headers).to.include({ 'x-amz-meta-lines': '=?UTF-8?Q?a=0D=0Ab=3A=20c?=', 'x-amz-missing-meta': '1' })
    })

    it('cuts a range at the end, and sends the checksum only on request and never with a range', async () => {
      const sum = Buffer.alloc(4)
      sum.writeUInt32BE(crc32('0123456789'))
      await put('a', '0123456789', { 'x-amz-checksum-crc32': sum.toString('base64') })
      const mode = { 'x-amz-checksum-mode': 'ENABLED' }
      const ranged = await get('a', { ...mode, range: 'bytes=7-99' })
      expect([ranged.status, ranged.text, ranged.headers['content-range']]).to.deep.equal([206, '789', 'bytes 7-9/10'])
      const sums = [await get('a', mode), await get('a'), ranged].map(({ headers }) => headers['x-amz-checksum-crc32'])
      expect(sums).to.deep.equal([sum.toString('base64'), undefined, undefined])
      expect(outcome(await get('a', { range: 'bytes=10-' }))).to.equal('416 InvalidRange')
      expect((await get('a', { range: 'bytes=7-', 'if-range': '"other"' })).text).to.equal('0123456789')
    })

    it('answers 304 without a body, and 412 for another ETag', async () => {
      await put('a', 'body')
      const date = (await get('a')).headers['last-modified']!
      for (const headers of [{ 'if-modified-since': date }, { 'if-none-match': etagOf('body').slice(1, -1) }]) {
        const reply = await get('a', headers)
        expect([reply.status, reply.text, reply.headers.etag]).to.deep.equal([304, '', etagOf('body')])
      }
      expect((await get('a', { 'if-unmodified-since': date })).status).to.equal(200)
      expect(outcome(await get('a', { 'if-match': '"other"' }))).to.equal('412 PreconditionFailed')
    })

    it('counts parts by position, also if the upload skipped numbers', async () => {
      const upload = await kit.store.uploads.create(Bucket, 'a')
      const parts = []
      for (const [number, body] of [
        [2, 'abc'],
        [70, 'de'],
        [71, ''],
      ] as const) {
        parts.push(await kit.store.uploads.putPart(upload, number, body, { md5: true }))
      }
      await kit.store.uploads.complete(upload, parts)
      const { status, text, headers } = await get('a?partNumber=2')
      expect([status, text]).to.deep.equal([206, 'de'])
      expect(headers).to.include({ 'content-range': 'bytes 3-4/5', 'x-amz-mp-parts-count': '3' })
      expect(await get('a?partNumber=3')).to.include({ status: 200, text: '' })
      expect(outcome(await get('a?partNumber=4'))).to.equal('400 InvalidPart')
    })

    it('overrides response headers only for a signed request, and refuses a line break in one', async () => {
      await put('a', 'body', { 'x-amz-acl': 'public-read' })
      const query = `response-content-disposition=${encodeURIComponent('attachment; filename="€"')}`
      const shown = (await get(`a?${query}`)).headers['content-disposition']!
      expect(Buffer.from(shown, 'latin1').toString()).to.equal('attachment; filename="€"')
      expect(outcome(await kit.send({ path: `/${Bucket}/a?${query}`, as: 'anonymous' }))).to.equal('400 InvalidRequest')
      expect(outcome(await get('a?response-expires=1%0D%0Aa%3Ab'))).to.equal('400 InvalidArgument')
    })

    it('stores nothing if a digest or the length is wrong, or a header is not supported', async () => {
      const chunked = (length: number): Headers => ({
        'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
        'x-amz-decoded-content-length': String(length),
        'x-amz-trailer': 'x-amz-checksum-sha1',
      })
      const framed = `3\r\nnew\r\n0\r\nx-amz-checksum-sha1:${digest('sha1', 'new').toString('base64')}\r\n\r\n`
      const cases: [string, Headers, string?][] = [
        ['400 BadDigest', { 'content-md5': digest('md5', 'other').toString('base64') }],
        ['400 BadDigest', { 'x-amz-checksum-sha256': digest('sha256', 'other').toString('base64') }],
        ['400 XAmzContentSHA256Mismatch', { 'x-amz-content-sha256': digest('sha256', 'other').toString('hex') }],
        ['400 IncompleteBody', chunked(4), framed],
        ['400 IncompleteBody', chunked(2), framed],
        ['400 InvalidStorageClass', { 'x-amz-storage-class': 'GLACIER' }],
        ['501 NotImplemented', { 'x-amz-server-side-encryption': 'aws:kms:dsse' }],
        ['400 InvalidRedirectLocation', { 'x-amz-website-redirect-location': 'b' }],
        ['400 InvalidRequest', { 'x-amz-object-lock-legal-hold': 'ON' }],
      ]
      await put('a', 'old')
      for (const [expected, headers, body = 'new'] of cases) {
        expect(outcome(await put('a', body, headers)), JSON.stringify(headers)).to.equal(expected)
        expect((await get('a')).text).to.equal('old')
      }
      expect(
        (await put('a', framed, { ...chunked(3), 'x-amz-tagging': '', 'x-amz-te': 'append-md5' })).status,
      ).to.equal(200)
      expect((await get('a?versionId=null')).text).to.equal('new')
    })

    it('never sends a byte of a corrupt replica', async () => {
      const corrupt = async (key: string, seed: number, nodes: string[]): Promise<Buffer> => {
        const body = Buffer.from(content(seed, 300_000))
        await kit.store.put(Bucket, key, body, { write: 'all' })
        const marker = body.subarray(200_000, 200_032)
        for (const node of nodes)
          await until('the replica is on disk', () => flipByte(join(kit.cluster.directory, node), marker))
        return body
      }
      const body = await corrupt('a', 1, ['s1', 's2'])
      // Before any read, because the first bad replica starts a scrub, and repair would race with the damage.
      await corrupt('b', 2, ['s1', 's2', 's3'])
      for (let read = 0; read < 6; read++) expect((await get('a')).bytes.equals(body)).to.equal(true)
      expect(await get('b').then(outcome, () => 'cut off')).to.be.oneOf(['500 InternalError', 'cut off'])
    })
  })

  describe('conditional writes', () => {
    it('lets exactly one of many racing puts through several gateways win', async () => {
      const endpoints = [
        kit.endpoint,
        (await kit.addGateway({ log: silentLog })).endpoint,
        (await kit.addGateway({ log: silentLog })).endpoint,
      ]
      const race = async (round: string, headers: Headers): Promise<void> => {
        const replies = await Promise.all(
          Array.from({ length: 12 }, (_, at) =>
            kit.send({
              method: 'PUT',
              path: `/${Bucket}/lock`,
              headers,
              body: round + at,
              endpoint: endpoints[at % 3]!,
            }),
          ),
        )
        expect(replies.map(outcome).sort()).to.deep.equal(['200', ...Array(11).fill('412 PreconditionFailed')])
        expect((await get('lock')).text).to.equal(round + replies.findIndex(({ status }) => status === 200))
      }
      await race('create', { 'if-none-match': '*' })
      await race('replace', { 'if-match': (await get('lock')).headers.etag! })
    })

    it('counts a delete marker as absent', async () => {
      await enableVersioning()
      await put('a', 'one')
      await send('DELETE', 'a')
      expect(outcome(await put('a', 'two', { 'if-match': etagOf('one') }))).to.equal('404 NoSuchKey')
      expect((await put('a', 'two', { 'if-none-match': '*' })).status).to.equal(200)
    })

    it('copies and deletes only if the conditions hold', async () => {
      await put('a', 'one')
      await put('b', 'two')
      const refused = [
        await copy('a', 'b', { 'if-none-match': '*' }),
        await copy('a', 'b', { 'if-match': etagOf('one') }),
        await copy('a', 'b', { 'x-amz-copy-source-if-match': etagOf('two') }),
        await send('DELETE', 'b', { 'if-match': etagOf('one') }),
        await send('DELETE', 'b', { 'x-amz-if-match-size': '4' }),
      ]
      expect(refused.map(outcome)).to.deep.equal(Array(5).fill('412 PreconditionFailed'))
      expect((await get('b')).text).to.equal('two')
      expect(
        (await copy('a', 'b', { 'if-match': etagOf('two'), 'x-amz-copy-source-if-match': etagOf('one') })).status,
      ).to.equal(200)
      expect((await send('DELETE', 'b', { 'if-match': etagOf('one') })).status).to.equal(204)
      expect((await send('DELETE', 'b')).status).to.equal(204)
    })
  })

  describe('copies and versions', () => {
    it('copies by reference, with the attributes that the directives choose', async () => {
      await put('a%3FversionId%3D1', 'body', {
        'x-amz-meta-a': '1',
        'cache-control': 'no-cache',
        'x-amz-tagging': 't=1',
      })
      await copy('a%3FversionId%3D1', 'kept', { 'x-amz-meta-b': '2' })
      await copy('kept', 'replaced', {
        'x-amz-meta-b': '2',
        'x-amz-metadata-directive': 'REPLACE',
        'x-amz-tagging-directive': 'REPLACE',
      })
      const attributesOf = async (key: string): Promise<unknown[]> => {
        const { metadata, headers = {}, tags = {} } = await kit.store.head(Bucket, key)
        return [metadata, headers, tags]
      }
      expect(await attributesOf('kept')).to.deep.equal([{ a: '1' }, { 'cache-control': 'no-cache' }, { t: '1' }])
      expect(await attributesOf('replaced')).to.deep.equal([{ b: '2' }, {}, {}])
      const chunkOf = async (key: string): Promise<string> => (await kit.store.stat(Bucket, key)).chunks[0]!.id
      expect(await chunkOf('replaced')).to.equal(await chunkOf('a?versionId=1'))
      expect(outcome(await copy('kept', 'kept'))).to.equal('400 InvalidRequest')
    })

    it('computes the checksum that a copy asks for', async () => {
      await put('a', 'body')
      const command = new CopyObjectCommand({
        Bucket,
        Key: 'b',
        CopySource: `${Bucket}/a`,
        ChecksumAlgorithm: 'SHA256',
      })
      const sum = digest('sha256', 'body').toString('base64')
      expect((await kit.main.send(command)).CopyObjectResult).to.include({ ChecksumSHA256: sum, ETag: etagOf('body') })
      expect((await kit.main.send(new GetObjectCommand({ Bucket, Key: 'b' }))).ChecksumSHA256).to.equal(sum)
    })

    it('reads old versions, and tells a delete marker from a missing version', async () => {
      await enableVersioning()
      const first = (await put('a', 'one')).headers['x-amz-version-id']
      const marker = (await send('DELETE', 'a')).headers['x-amz-version-id']
      const current = await get('a')
      expect([outcome(current), current.headers['x-amz-delete-marker']]).to.deep.equal(['404 NoSuchKey', 'true'])
      expect(outcome(await get(`a?versionId=${marker}`))).to.equal('405 MethodNotAllowed')
      expect(outcome(await get('a?versionId=null'))).to.equal('404 NoSuchVersion')
      expect((await copy(`a?versionId=${first}`, 'a')).headers['x-amz-copy-source-version-id']).to.equal(first)
      expect((await get('a')).text).to.equal('one')
    })

    it('gives each key of DeleteObjects its own outcome, with any checksum or none', async () => {
      Bucket = await kit.bucket({ ObjectLockEnabledForBucket: true })
      const { VersionId } = await kit.main.send(
        new PutObjectCommand({ Bucket, Key: 'held', Body: 'a', ObjectLockLegalHoldStatus: 'ON' }),
      )
      const Objects = [{ Key: 'held', VersionId }, { Key: 'missing' }, { Key: 'k'.repeat(1025) }]
      const { Deleted, Errors } = await kit.main.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }))
      expect(Deleted!.map(({ Key, DeleteMarker }) => [Key, DeleteMarker])).to.deep.equal([['missing', true]])
      expect(Errors!.map(({ Key }) => Key)).to.deep.equal(['held', 'k'.repeat(1025)])
      const quiet = await send(
        'POST',
        '?delete',
        {},
        '<Delete><Quiet>true</Quiet><Object><Key>held</Key></Object></Delete>',
      )
      expect([quiet.status, quiet.text.includes('<Deleted>'), (await get('held')).status]).to.deep.equal([
        200,
        false,
        404,
      ])
    })
  })

  describe('listings', () => {
    const keys = ['a b', 'a+b/1', 'a+b/2', 'b/', 'b//c', 'c\u0001', 'é']

    it('pages through keys and prefixes once, URL-encoded, with markers and with tokens', async () => {
      await Promise.all(keys.map((key) => kit.store.put(Bucket, key, '')))
      const input = { Bucket, Delimiter: '/', MaxKeys: 1, EncodingType: 'url' } as const
      const expected = ['a%20b', 'a%2Bb/', 'b/', 'c%01', '%C3%A9']
      let Marker: string | undefined
      let ContinuationToken: string | undefined
      for (const name of expected) {
        const v1 = await kit.main.send(new ListObjectsCommand({ ...input, Marker }))
        const v2 = await kit.main.send(new ListObjectsV2Command({ ...input, ContinuationToken }))
        for (const { Contents = [], CommonPrefixes = [], IsTruncated } of [v1, v2]) {
          expect([...Contents.map(({ Key }) => Key), ...CommonPrefixes.map(({ Prefix }) => Prefix)]).to.deep.equal([
            name,
          ])
          expect(IsTruncated).to.equal(name !== expected.at(-1))
        }
        Marker = v1.NextMarker && decodeURIComponent(v1.NextMarker)
        ContinuationToken = v2.NextContinuationToken
      }
      const { text } = await get('?list-type=2&encoding-type=url&prefix=a%2B&delimiter=%20&start-after=a%20b')
      for (const part of ['<Prefix>a%2B<', '<Delimiter>%20<', '<StartAfter>a%20b<']) expect(text).to.include(part)
    })

    it('pages through versions and delete markers, newest first', async () => {
      await put('a', 'unversioned')
      await enableVersioning()
      const written = [await put('a', 'new'), await send('DELETE', 'a'), await put('b', 'b')]
      const [second, marker, other] = written.map(({ headers }) => headers['x-amz-version-id'])
      const seen: unknown[] = []
      let next: { KeyMarker?: string | undefined; VersionIdMarker?: string | undefined } | undefined = {}
      while (next !== undefined) {
        const command: ListObjectVersionsCommand = new ListObjectVersionsCommand({ Bucket, MaxKeys: 1, ...next })
        const page = await kit.main.send(command)
        seen.push(
          ...[...(page.DeleteMarkers ?? []), ...(page.Versions ?? [])].map((one) => [one.VersionId, one.IsLatest]),
        )
        next = page.IsTruncated
          ? { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker }
          : undefined
      }
      expect(seen).to.deep.equal([
        [marker, true],
        [second, false],
        ['null', false],
        [other, true],
      ])
    })
  })
})
