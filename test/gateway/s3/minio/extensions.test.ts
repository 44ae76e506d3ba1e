/** Listings with metadata, listening for events, and the additions of MinIO that are refused. */

import { expect } from 'chai'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { signedHeaders } from '../../../support/s3/requests.ts'
import { type Headers, objectRequests, outcome } from '../objects/kit.ts'
import { allow, keysOf } from './kit.ts'

const created = 'events=s3%3AObjectCreated%3A%2A'

describe("MinIO's additions to S3", () => {
  const kit = useGateway({ storage: 2, log: silentLog })
  let bucket = ''
  const { send, put, get } = objectRequests(kit, () => bucket)
  beforeEach(async () => {
    bucket = await kit.bucket()
  })

  async function listen(query: string, key = kit.keys.main, endpoint = kit.endpoint) {
    const path = `/${bucket}?${query}`
    const { status, body } = await fetch(endpoint + path, { headers: await signedHeaders(endpoint, key, { path }) })
    expect(status).to.equal(200)
    let text = ''
    const ended = body!
      .pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (piece) => void (text += piece) }))
    return {
      ended,
      records: () =>
        text
          .split('\n')
          .slice(0, -1)
          .flatMap((line) => JSON.parse(line).Records ?? []),
    }
  }

  it('lists metadata and tags only for a caller that may read them', async () => {
    for (const key of ['a', 'b', 'c'])
      await put(key, 'x', { 'x-amz-meta-my-name': `<${key}`, 'x-amz-meta-a&b': '1', 'x-amz-tagging': `t=${key}%2B` })
    await allow(kit, bucket, { 's3:ListBucket*': '', 's3:GetObject': '/a', 's3:GetObjectTagging': '/b' })
    const shown = async (query: string, as: 'main' | 'alt'): Promise<string[]> =>
      (await kit.send({ path: `/${bucket}?${query}`, as })).text.match(/<(X-Amz|UserTags)[^<]*/g) ?? []
    expect(await shown('list-type=2&metadata=true', 'alt')).to.deep.equal([
      '<X-Amz-Meta-My-Name>&lt;a',
      '<UserTags>t=b%2B',
    ])
    expect(await shown('versions&metadata=true', 'main')).to.have.length(6)
    expect(await shown('list-type=2', 'main')).to.deep.equal([])
  })

  it('sends the selected events, and ends the answer when the gateway stops', async () => {
    const gateway = await kit.addGateway({ settings: { drainMs: 60_000 }, log: silentLog })
    const query = `${created}&events=s3%3AObjectRemoved%3ADelete&events=s3%3AObjectAccessed%3A%2A&prefix=in&suffix=.txt`
    const { ended, records } = await listen(query, kit.keys.main, gateway.endpoint)
    for (const key of ['out.txt', 'in.jpg', 'in/a%20b.txt']) await put(key, 'abc', { 'content-type': 'a/b' })
    await until('the put is reported', () => records().length === 1)
    await send('DELETE', 'in/a%20b.txt')
    await until('the delete is reported', () => records().length === 2)
    await Promise.all([gateway.stop(), ended])
    expect(records().map(({ eventName }) => eventName)).to.deep.equal([
      's3:ObjectCreated:Put',
      's3:ObjectRemoved:Delete',
    ])
    expect(records()[0].s3.object).to.include({ key: 'in/a b.txt', size: 3, contentType: 'a/b' })
  })

  it('sends events only while the caller may list their keys', async () => {
    const refusal = async (query = ''): Promise<string> =>
      (await kit.send({ path: `/${bucket}?${created}${query}`, as: 'alt' })).text
    await allow(kit, bucket, { 's3:ListBucketVersions': '' }, { StringEquals: { 's3:delimiter': '/' } })
    expect(await refusal('&delimiter=%2F')).to.include('not allowed s3:ListBucketVersions')
    await allow(kit, bucket, { 's3:ListBucketVersions': '' })
    expect(await refusal()).to.include(`holdfast bucket feed ${bucket} on`)
    await kit.store.buckets.configure(bucket, { feed: { maxAgeMs: 60_000, maxChanges: 1000 } })
    const { ended, records } = await listen(created, kit.keys.alt)
    await put('a', 'x')
    await until('the put is reported', () => records().length === 1)
    await send('DELETE', '?policy')
    await put('b', 'x')
    await ended
    expect(records()).to.have.length(1)
    expect(records()[0].s3.object).not.to.have.property('userMetadata')
  })

  it('ends the events of a user that is removed', async () => {
    const { ended } = await listen(created, await kit.store.access.users.add('leaver', { policies: ['admin'] }))
    await kit.store.access.users.remove('leaver')
    await until('the answer ends', () => Promise.race([ended.then(() => true), put('a', 'x').then(() => false)]))
  })

  it('refuses each addition that would give another result', async () => {
    const requests: [string, string, Headers?][] = [
      ['DELETE', '?minio-inventory&id=a'],
      ['PUT', '?replication-reset'],
      ['GET', '?replication-metrics=2'],
      ['PUT', '?qos'],
      ['GET', '?events=s3%3AObjectAccessed%3AGet'],
      ['GET', 'a?lambdaArn=x'],
      ['GET', 'a.zip/b', { 'x-minio-extract': 'true' }],
      ['GET', '?list-type=2&prefix=a.zip%2F', { 'x-minio-extract': 'true' }],
      ['PUT', 'a', { 'x-minio-replication-server-side-encryption-sealed-key': 'a2V5' }],
      ['PUT', 'a', { 'x-amz-rdma-token': '1' }],
    ]
    for (const request of requests) expect(outcome(await send(...request)), request[1]).to.equal('501 NotImplemented')
    expect(outcome(await kit.send({ path: `/?${created}` }))).to.equal('501 NotImplemented')
    expect(outcome(await get('?events=typo'))).to.equal('400 InvalidArgument')
    const body = new FormData()
    body.set('x-minio-fanout-list', '{"key":"b"}')
    body.set('file', new Blob(['x']))
    expect((await fetch(`${kit.endpoint}/${bucket}`, { method: 'POST', body })).status).to.equal(501)
    expect(await keysOf(kit, bucket)).to.deep.equal([])
  })

  it('ignores an addition that changes nothing', async () => {
    const headers = { 'x-minio-extract': 'true', 'x-minio-source-proxy-request': 'false', 'x-minio-own': '1' }
    expect(outcome(await put('a.zip', 'x', headers))).to.equal('200')
    expect((await get('a.zip?events=1&qos=2&metadata=true', headers)).text).to.equal('x')
  })

  it('ignores the attributes that only MinIO stores, as release 0.4 does', async () => {
    const headers = {
      'x-minio-source-mtime': '2020-01-01T00:00:00Z',
      'x-minio-meta-color': 'red',
      'x-minio-replication-actual-object-size': '1',
    }
    expect(outcome(await put('a', 'x', headers))).to.equal('200')
    expect((await get('a')).text).to.equal('x')
    expect(outcome(await send('DELETE', 'a', headers))).to.equal('204')
    expect(await keysOf(kit, bucket)).to.deep.equal([])
  })

  const forced = { 'x-minio-force-delete': 'true' }

  async function makeCompatible(): Promise<void> {
    await kit.store.buckets.configure(bucket, { minioCompatible: true })
    // A change through the gateway drops its cached settings.
    await send('DELETE', '?tagging')
  }

  it('serves a forced delete without MinIO compatibility only where a plain delete does the same', async () => {
    const force = async (key: string): Promise<number> => (await send('DELETE', key, forced)).status
    for (const key of ['a', 'ab', 'd/a']) await put(key, 'x')
    expect([await force('a'), await force('d'), await force('d/')]).to.deep.equal([204, 501, 501])
    await put('?versioning', '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')
    expect((await send('DELETE', 'ab', forced)).text).to.include(`minio-compatible ${bucket} on`)
    expect(await keysOf(kit, bucket)).to.deep.equal(['ab', 'd/a'])
  })

  it('deletes by force all versions of a key and below it, over several pages, and no other key', async () => {
    await makeCompatible()
    await put('d', 'x')
    await put('?versioning', '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')
    for (const key of ['d', 'd.txt', 'd/', 'd/z', 'dd']) await put(key, 'x')
    const markers = Array.from({ length: 400 }, (_, at) => ({ key: `d/${at}` }))
    for (let round = 0; round < 3; round++) await kit.store.remove(bucket, markers)
    expect(outcome(await send('DELETE', 'd', forced))).to.equal('204')
    expect((await kit.store.listVersions(bucket)).entries.map(({ key }) => key)).to.deep.equal(['d.txt', 'dd'])
  })

  it('deletes by force a prefix with a leading slash in a bucket with MinIO compatibility', async () => {
    bucket = 'compatible'
    await kit.store.buckets.create(bucket, { config: { minioCompatible: true } })
    await kit.store.put(bucket, 'd/a', Buffer.from('x'))
    await kit.send({ method: 'DELETE', path: `/${bucket}//d`, headers: forced, as: 'admin' })
    expect(await keysOf(kit, bucket)).to.deep.equal([])
  })

  it('refuses a forced delete without the right to each key, without a signed header, and under object lock', async () => {
    await makeCompatible()
    await put('d/a', 'x')
    await allow(kit, bucket, { 's3:DeleteObject': '/d' })
    const request = { method: 'DELETE', path: `/${bucket}/d` }
    expect(outcome(await kit.send({ ...request, headers: forced, as: 'alt' }))).to.equal('403 AccessDenied')
    const headers = { ...(await signedHeaders(kit.endpoint, kit.keys.main, request)), ...forced }
    expect((await kit.send({ ...request, headers, as: 'anonymous' })).text).to.include('must be signed')
    expect(outcome(await send('DELETE', '', forced))).to.equal('409 BucketNotEmpty')
    bucket = await kit.bucket({ ObjectLockEnabledForBucket: true })
    await makeCompatible()
    expect(outcome(await send('DELETE', 'd', forced))).to.equal('400 InvalidRequest')
  })

  it('answers PutBucketTagging with the status that minio-js expects', async () => {
    const body = '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>'
    expect((await put('?tagging', body, { 'user-agent': 'MinIO (linux; x64) minio-js/8.0.7' })).status).to.equal(200)
    expect((await put('?tagging', body)).status).to.equal(204)
  })

  it('refuses the rest of the admin API and the metrics, but not the objects of a bucket named minio', async () => {
    const call = { method: 'PUT', path: '/minio/admin/v3/set-config-kv', body: 'x' }
    expect((await kit.send(call)).status).to.equal(501)
    expect((await kit.send({ path: '/minio/v2/metrics/cluster', as: 'anonymous' })).status).to.equal(501)
    await kit.send({ method: 'PUT', path: '/minio' })
    expect((await kit.send({ ...call, headers: { 'user-agent': 'MinIO madmin-go/3' } })).status).to.equal(501)
    expect((await kit.send(call)).status).to.equal(200)
  })
})
