/** The gateway's server over real sockets, with operations that show what it gives them. */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { PutObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { S3Error } from '../../../src/core/s3/errors.ts'
import { element } from '../../../src/core/s3/xml.ts'
import { createJsonLog } from '../../../src/drivers/telemetry/log-json.ts'
import { mergeMetrics, sumMetrics } from '../../../src/drivers/telemetry/merge-metrics.ts'
import type { Operation, S3Call, S3Response } from '../../../src/gateway/s3/call.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { testAuthority } from '../../support/certificates.ts'
import { until } from '../../support/processes.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import { s3Failure, sendRaw } from '../../support/s3/requests.ts'

describe('the S3 server', () => {
  let run: (call: S3Call) => Promise<S3Response>
  let stored: string[]
  const lines: string[] = []
  const log = createJsonLog({ level: 'info', write: (line) => lines.push(line) })
  const operations: Operation[] = [
    { name: 'GetObject', method: 'GET', target: 'object', run: (call) => run(call) },
    { name: 'PutObject', method: 'PUT', target: 'object', run: (call) => run(call) },
    {
      name: 'Slow',
      method: 'POST',
      target: 'object',
      subresource: 'uploadId',
      keepsAlive: true,
      run: (call) => run(call),
    },
    { name: 'ListObjects', method: 'GET', target: 'bucket', run: async () => ({ body: 'listing' }) },
  ]
  const options = { operations, log, accessLog: log, silenceMs: 20 }
  const kit = useGateway({ ...options, storage: 0 })

  async function store(call: S3Call): Promise<S3Response> {
    if (call.key === 'denied') throw new S3Error('AccessDenied', 'no')
    const pieces: Uint8Array[] = []
    for await (const piece of call.payload.stream()) pieces.push(piece)
    stored.push(`${call.user?.name}:${call.key}:${Buffer.concat(pieces).toString()}`)
    return {}
  }
  beforeEach(() => {
    run = store
    stored = []
    lines.length = 0
  })

  function open(
    text: string,
    port = kit.gateway.port,
  ): { socket: Socket; got: () => string; closed: Promise<unknown> } {
    const socket = connect(port, '127.0.0.1').setEncoding('latin1')
    let got = ''
    socket.on('data', (piece: string) => (got += piece)).on('error', () => undefined)
    socket.write(text, 'latin1')
    return { socket, got: () => got, closed: new Promise((resolve) => socket.once('close', resolve)) }
  }
  const put = (key: string, length: number, more = ''): string =>
    `PUT /b/${key} HTTP/1.1\r\nHost: h\r\nContent-Length: ${length}\r\n${more}\r\n`
  const logged = (part: string): Promise<string> =>
    until(`a log line with ${part}`, () => lines.find((line) => line.includes(part)))

  it('decodes the buffers, streams and presigned puts of the AWS SDK, for any region', async () => {
    const client = kit.client('main', { region: 'moon-1' })
    const input = { Bucket: 'bucket', Key: 'a b+é//c' }
    await client.send(new PutObjectCommand({ ...input, Body: 'one' }))
    const Body = Readable.from([Buffer.from('t'.repeat(9000)), Buffer.from('wo')])
    await client.send(new PutObjectCommand({ ...input, Body, ContentLength: 9002, ChecksumAlgorithm: 'CRC64NVME' }))
    await fetch(await getSignedUrl(client, new PutObjectCommand(input)), { method: 'PUT', body: 'three' })
    expect(stored).to.deep.equal(['one', `${'t'.repeat(9000)}wo`, 'three'].map((text) => `main:${input.Key}:${text}`))
    expect(await logged('"receivedBytes":5'))
      .to.include('"user":"main"')
      .and.not.match(/signature|credential/i)
  })

  it('refuses an unknown key, a wrong secret and a session token', async () => {
    const command = (): PutObjectCommand => new PutObjectCommand({ Bucket: 'bucket', Key: 'k', Body: 'x' })
    expect(await s3Failure(kit.client({ ...kit.keys.main, accessKeyId: 'UNKNOWN' }).send(command()))).to.equal(
      '403 InvalidAccessKeyId',
    )
    expect(await s3Failure(kit.client({ ...kit.keys.main, secretAccessKey: 'x' }).send(command()))).to.equal(
      '403 SignatureDoesNotMatch',
    )
    expect((await kit.send({ method: 'PUT', path: '/b/k', headers: { 'x-amz-security-token': 't' } })).code).to.equal(
      'InvalidToken',
    )
    expect(stored).to.deep.equal([])
  })

  it('never ignores a subresource, and ignores other parameters', async () => {
    const requests = [
      'PUT /b/k?restore',
      'GET /b/k?torrent',
      'POST /',
      'PATCH /b/k',
      'PUT /b/k?uploadId=1',
      'PUT /b/k?partNumber=1',
      'GET /b?acl&policy',
      'PUT /b/k?x-id=PutObject',
    ]
    const statuses: number[] = []
    for (const [method = '', path = ''] of requests.map((line) => line.split(' ')))
      statuses.push((await kit.send({ method, path })).status)
    expect(statuses).to.deep.equal([501, 501, 501, 405, 405, 400, 400, 200])
    expect(stored).to.deep.equal(['main:k:'])
  })

  it('sends 100 Continue only after authorization, also for an empty body, and closes after a refusal', async () => {
    const expects = 'Expect: 100-continue\r\n'
    const refused = open(put('denied', 5, expects))
    await refused.closed
    expect(refused.got()).to.match(/^HTTP\/1.1 403 /)
    run = async () => ({})
    const empty = open(put('k', 0, expects) + put('k', 0, 'Expect: other\r\nConnection: close\r\n'))
    await empty.closed
    expect(empty.got().match(/HTTP\/1.1 \d+/g)).to.deep.equal(['HTTP/1.1 100', 'HTTP/1.1 200', 'HTTP/1.1 200'])
  })

  it('stores nothing of a client that stalls, disconnects or gives no valid length', async () => {
    const { port } = await kit.addGateway({ ...options, times: { stallMs: 50, smallBodyMs: 50 } })
    const stalled = open(`${put('k', 10)}12345`, port)
    await stalled.closed
    expect(stalled.got()).to.include('<Code>RequestTimeout</Code>')
    const leaving = open(put('left', 10, 'Expect: 100-continue\r\n'))
    await once(leaving.socket, 'data')
    leaving.socket.end('12345')
    expect(await logged('"key":"left"')).to.include('"broken":true')
    for (const [text, status] of [
      [put('k', -1), 400],
      ['PUT /b/k HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n', 411],
    ] as const) {
      const bad = open(text)
      await bad.closed
      expect(bad.got()).to.match(new RegExp(`^HTTP/1.1 ${status} `))
    }
    expect(stored).to.deep.equal([])
  })

  it('answers an overlong body with its digest error, and closes the connection', async () => {
    const client = open(`${put('k', 5, 'x-amz-checksum-crc32: y/Q5Jg==\r\n')}123456789`)
    await client.closed
    expect(client.got()).to.include('<Code>BadDigest</Code>')
    expect(stored).to.deep.equal([])
  })

  it('returns the bytes of headers, and leaves out those that would break the answer', async () => {
    const bytes = 'caf\u00c3\u00a9\u00ff'
    const bad = { 'x-amz-meta-break': 'a\r\nSet-Cookie: x', 'x-amz-meta-a b': 'c' }
    run = async ({ headers }) => ({
      headers: { 'content-disposition': headers['x-amz-meta-a'], 'x-amz-meta-wide': '€', ...bad },
      body: 'é',
    })
    const { headers, text } = await kit.send({ path: '/b/k', headers: { 'x-amz-meta-a': bytes } })
    expect(headers).to.include({
      'content-disposition': bytes,
      'x-amz-meta-wide': '\u00e2\u0082\u00ac',
      'x-amz-missing-meta': '2',
    })
    expect([text, headers['set-cookie']]).to.deep.equal(['é', undefined])
  })

  it("translates the store's errors, and shows its internals only in the log", async () => {
    const errors = [
      [new StoreError('NOT_FOUND', 'secret', { details: { reason: 'no-upload' } }), '404 NoSuchUpload'],
      [new StoreError('OVERLOADED', 'secret'), '503 SlowDown'],
      [new StoreError('NO_QUORUM', 'secret'), '503 ServiceUnavailable'],
      [new StoreError('IO', 'secret', { cause: new S3Error('BadDigest', '') }), '400 BadDigest'],
      [new TypeError('secret'), '500 InternalError'],
    ] as const
    for (const [error, expected] of errors) {
      run = () => Promise.reject(error)
      const { status, code, text, headers } = await kit.send({ path: '/b/k' })
      expect(`${status} ${code}`).to.equal(expected)
      const id = String(headers['x-amz-request-id'])
      expect(text).to.include(`<RequestId>${id}</RequestId>`).and.not.include('secret')
      if (status >= 500) expect(await logged(id)).to.include('secret')
    }
  })

  it('answers a download that fails at once with an error, and destroys one that fails later', async () => {
    async function* pieces(good: number): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < good; at++) yield Buffer.from('12345')
      throw new StoreError('DATA_LOST', 'lost')
    }
    run = async ({ key }) => ({ body: { length: 10, pieces: pieces(Number(key)) } })
    expect((await kit.send({ path: '/b/0' })).code).to.equal('InternalError')
    expect(await kit.send({ path: '/b/1' }).catch(({ code }: NodeJS.ErrnoException) => code)).to.equal('ECONNRESET')
  })

  it('closes the source of a download whose client has stopped reading', async () => {
    const { port } = await kit.addGateway({ ...options, times: { stallMs: 50, smallBodyMs: 50 } })
    let isClosed = false
    async function* pieces(): AsyncGenerator<Uint8Array> {
      try {
        for (const piece = Buffer.alloc(1 << 20); ;) yield piece
      } finally {
        isClosed = true
      }
    }
    run = async () => ({ body: { length: 2 ** 40, pieces: pieces() } })
    const { socket } = open('GET /b/k HTTP/1.1\r\nHost: h\r\n\r\n', port)
    socket.pause()
    await until('the source is closed', () => isClosed)
    socket.destroy()
  })

  it('sends 200 and spaces during a slow operation, then its result or error', async () => {
    for (const [fails, end] of [
      [false, '<Done>1</Done>'],
      [true, '<Error><Code>InvalidPart</Code>'],
    ] as const) {
      const client = open('POST /b/k?uploadId=1 HTTP/1.0\r\n\r\n')
      run = async () => {
        await until('spaces have arrived', () => client.got().endsWith('?>\n  ') || client.got().endsWith('   '))
        if (fails) throw new S3Error('InvalidPart', '')
        return { body: element('Done', 1) }
      }
      await client.closed
      expect(client.got())
        .to.match(/^HTTP\/1.1 200 /)
        .and.include(`  ${end}`)
    }
  })

  it('finishes a request in progress when it stops, and closes idle connections', async () => {
    const gateway = await kit.addGateway({ ...options, settings: { drainMs: 60_000 } })
    const idle = open(put('idle', 0), gateway.port)
    const busy = open(put('busy', 5, 'Expect: 100-continue\r\n'), gateway.port)
    await until('both are served', () => idle.got() !== '' && busy.got() !== '')
    const stopped = gateway.stop()
    await idle.closed
    expect(gateway.notReady()).to.equal('the gateway is stopping')
    busy.socket.write('12345')
    await Promise.all([stopped, busy.closed])
    expect(busy.got()).to.match(/HTTP\/1.1 200 .*Connection: close/s)
    expect(stored).to.include('undefined:busy:12345')
  })

  it('answers probes on the S3 port, unless a bucket has the name', async () => {
    const get = async (path: string, headers = {}): Promise<string> =>
      (await sendRaw(kit.endpoint, { path, headers })).text
    expect([await get('/livez'), await get('/readyz'), await get('/livez?list-type=2')]).to.deep.equal([
      'ok\n',
      'ready\n',
      'listing',
    ])
    expect(await get('/metrics')).to.match(/^holdfast_s3_requests_total\{operation="ListObjects",status="200"\} 1$/m)
    expect(await get('/metrics', { 'x-forwarded-for': '192.0.2.1' })).to.equal('listing')
    expect((await kit.send({ path: '/readyz' })).text).to.equal('listing')
    await kit.store.buckets.create('livez')
    expect(await get('/livez')).to.equal('listing')
  })

  it('joins the metrics of workers under one heading', () => {
    const page = (value: number): string =>
      `# HELP a A.\n# TYPE a gauge\na ${value}\n# HELP b B.\n# TYPE b counter\nb{x="y z"} ${value}\n`
    expect(mergeMetrics([page(5), '', page(6)], 'worker')).to.equal(
      '# HELP a A.\n# TYPE a gauge\na{worker="1"} 5\na{worker="3"} 6\n# HELP b B.\n# TYPE b counter\nb{worker="1",x="y z"} 5\nb{worker="3",x="y z"} 6\n',
    )
  })

  it('adds the counters of workers to those of one process, and of their gauges only the named ones', () => {
    const family = (name: string, type: string, ...series: string[]): string =>
      `# HELP ${name} X.\n# TYPE ${name} ${type}\n${series.map((line) => `${name}${line}\n`).join('')}`
    const page = (a: number, b: number, ...c: string[]): string =>
      family('a', 'gauge', ` ${a}`) + family('b', 'gauge', ` ${b}`) + family('c', 'counter', ...c)
    const others = ['', page(10, 20, '{x="y z"} 30', '{x="new"} 4')]
    expect(sumMetrics(page(1, 2, '{x="y z"} 3'), others, ['b'])).to.equal(page(1, 22, '{x="y z"} 33', '{x="new"} 4'))
  })

  it('serves HTTPS, also to a client of TLS 1.2', async () => {
    const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'g1')
    const tls = { cert: join(kit.cluster.directory, 's3.pem'), key: join(kit.cluster.directory, 's3.key') }
    writeFileSync(tls.cert, cert)
    writeFileSync(tls.key, key, { mode: 0o600 })
    const { port, endpoint } = await kit.addGateway({ ...options, settings: { tls } })
    run = async ({ isTls, origin }) => ({ body: `${isTls} ${origin}` })
    expect((await sendRaw(endpoint, { path: '/b/k' }, ca)).text).to.equal(`true ${endpoint}`)
    const socket = connectTls({ port, host: '127.0.0.1', ca, maxVersion: 'TLSv1.2' })
    await once(socket, 'secureConnect')
    expect(socket.getProtocol()).to.equal('TLSv1.2')
    socket.destroy()
  })
})
