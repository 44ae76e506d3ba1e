/** Third-party gRPC clients and other protocols at a gRPC port, simulated with plain HTTP/2 and TCP. */

import { connect as connectHttp2, constants, type IncomingHttpHeaders } from 'node:http2'
import { connect as connectTcp } from 'node:net'
import { gzipSync } from 'node:zlib'
import { expect } from 'chai'
import { createGrpcServer, type GrpcServer } from '../../../src/drivers/grpc/server.ts'
import { errorOfDetail } from '../../../src/drivers/grpc/status.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { limits } from '../../../src/model/limits.ts'
import { bytesMethod } from './kit.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

const echo = bytesMethod('/holdfast.test.One/Echo', 'unary')
const pipe = bytesMethod('/holdfast.test.One/Pipe', 'stream')

function framed(message: Uint8Array, compressed = false): Buffer {
  const head = Buffer.alloc(5)
  head[0] = compressed ? 1 : 0
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}

describe('a gRPC port and third-party clients', () => {
  let server: GrpcServer
  let address: string

  before(async () => {
    server = createGrpcServer({ log: silentLog, metrics: createTextMetrics(), httpPort: 8400 })
    server.unary(echo, async (request) => request)
    server.stream(pipe, (stream) => {
      stream.onMessage((message) => stream.send(message))
      stream.onEnd(() => stream.end())
    })
    address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
  })

  after(() => server.close(0))

  /** The headers or trailers that end the call. */
  async function statusOf(
    path: string,
    body: Buffer,
    headers: Record<string, string> = {},
  ): Promise<IncomingHttpHeaders> {
    const session = connectHttp2(`http://${address}`)
    const call = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
    const stream = session.request({ ...call, ...headers })
    let status: IncomingHttpHeaders = {}
    const see = (seen: IncomingHttpHeaders): void => {
      if (seen['grpc-status'] !== undefined) status = seen
    }
    stream.on('response', see)
    stream.on('trailers', see)
    stream.on('error', () => undefined)
    stream.resume()
    stream.end(body)
    await new Promise((resolve) => stream.once('close', resolve))
    session.destroy()
    return status
  }

  it('keeps serving when callers reset their streams right after opening them', async () => {
    const session = connectHttp2(`http://${address}`)
    await new Promise((resolve) => session.once('connect', resolve))
    const call = { ':method': 'POST', ':path': pipe.path, 'content-type': 'application/grpc', te: 'trailers' }
    const closed = Array.from({ length: 50 }, async (_, i) => {
      const stream = session.request(call)
      stream.on('error', () => undefined)
      stream.close(i % 2 === 0 ? constants.NGHTTP2_CANCEL : constants.NGHTTP2_INTERNAL_ERROR)
      await new Promise((resolve) => stream.once('close', resolve))
    })
    await Promise.all(closed)
    session.destroy()
    expect((await statusOf(pipe.path, framed(new Uint8Array(3))))['grpc-status']).to.equal('0')
  })

  it('serves calls whose deadline exceeds the range of a timer', async () => {
    for (const timeout of ['2592000S', '99999999M', '99999999H', '99999999m', '20S']) {
      const status = await statusOf(echo.path, framed(Buffer.from('a')), { 'grpc-timeout': timeout })
      expect(status['grpc-status'], timeout).to.equal('0')
    }
    expect((await statusOf(echo.path, Buffer.alloc(0), { 'grpc-timeout': '1m' }))['grpc-status']).not.to.equal('0')
  })

  const long = new Uint8Array(limits.messageBytesMax + 1)
  const calls = [
    { what: 'a unary call', path: echo.path, body: framed(long), headers: {}, outcome: 'definite' },
    { what: 'a stream', path: pipe.path, body: framed(long), headers: {}, outcome: 'unknown' },
    {
      what: 'a stream with a deadline',
      path: pipe.path,
      body: framed(long),
      headers: { 'grpc-timeout': '20S' },
      outcome: 'unknown',
    },
    {
      what: 'a compressed message',
      path: echo.path,
      body: framed(gzipSync(long), true),
      headers: { 'grpc-encoding': 'gzip' },
      outcome: 'definite',
    },
  ]
  for (const { what, path, body, headers, outcome } of calls) {
    it(`rejects ${what} that is too long with advice and a non-retryable error`, async () => {
      const status = await statusOf(path, body, headers)
      expect(status['grpc-status']).to.equal('3')
      const error = errorOfDetail(Buffer.from(String(status['holdfast-error-bin']), 'base64'))
      expect([error?.code, error?.outcome]).to.deep.equal(['INVALID_ARGUMENT', outcome])
      expect(error?.message).to.match(/larger than the limit of 4194304.*split it/)
      expect(decodeURI(String(status['grpc-message']))).to.equal(error?.message)
    })
  }

  it('tells an HTTP/1.1 client that the port speaks gRPC, and names the HTTP port', async () => {
    for (const method of ['GET', 'POST']) {
      const answer = await new Promise<string>((resolve, reject) => {
        let text = ''
        const socket = connectTcp(Number(address.split(':')[1]), '127.0.0.1')
        socket.on('data', (bytes: Buffer) => (text += bytes.toString()))
        socket.on('error', reject)
        socket.on('close', () => resolve(text))
        socket.write(`${method} /metrics HTTP/1.1\r\nhost: any\r\n\r\n`)
      })
      expect(answer).to.match(/^HTTP\/1\.1 505 .*\r\n\r\nthis port speaks gRPC.* on port 8400\n$/s)
    }
  })
})
