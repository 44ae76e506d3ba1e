/** The HTTP driver against servers on loopback. */

import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { expect } from 'chai'
import { openHttpClient } from '../../../src/drivers/http/http-client.ts'
import type { HttpClient, HttpRequest, HttpResponse } from '../../../src/ports/http/client.ts'
import { testAuthority } from '../../support/certificates.ts'
import { codeOf } from '../../support/outcomes.ts'
import { collected } from '../../support/peers/client.ts'

const stallMs = 400

describe('the HTTP client', () => {
  let server: Server
  let client: HttpClient
  let origin: string
  const listen = async (made: Server, scheme = 'http'): Promise<void> => {
    server = made.listen(0, '127.0.0.1')
    await once(server, 'listening')
    origin = `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`
    client = openHttpClient({ stallMs })
  }
  const serve = (listener: RequestListener): Promise<void> => listen(createServer(listener))
  const send = (fields: Partial<HttpRequest> = {}, signal = new AbortController().signal): Promise<HttpResponse> =>
    client.send({ method: 'GET', origin, target: '/', headers: {}, ...fields }, signal)
  const bodyOf = async (response: Promise<HttpResponse>): Promise<Buffer> =>
    Buffer.concat(await collected((await response).body))

  afterEach(() => {
    client.close()
    server.close().closeAllConnections()
  })

  it('changes neither the path nor the body, and keeps its connection', async () => {
    await serve((request, response) => response.setHeader('content-encoding', 'gzip').end(gzipSync(request.url ?? '')))
    let connections = 0
    server.on('connection', () => connections++)
    for (const target of ['/a/../b', '//c', '/./d']) {
      expect(await bodyOf(send({ target }))).to.deep.equal(gzipSync(target))
      await delay(1)
    }
    expect(connections).to.equal(1)
  })

  it('returns all of a body that arrived in pieces before its first read', async () => {
    let closed: Promise<unknown> | undefined
    await serve(({ socket }, response) => {
      closed = once(socket, 'close')
      response.setHeader('connection', 'close').write('first, ')
      setTimeout(() => response.end('second'), 20)
    })
    const response = send()
    await response
    await closed
    await delay(20)
    expect((await bodyOf(response)).toString()).to.equal('first, second')
  })

  it('fails for a body that is cut short, stalls or is aborted', async () => {
    await serve(({ url, socket }, response) => {
      response.writeHead(200, { 'content-length': 10 }).write('half', () => url === '/cut' && socket.destroy())
    })
    expect(await codeOf(bodyOf(send({ target: '/cut' })))).to.equal('UNAVAILABLE')
    expect(await codeOf(bodyOf(send()))).to.equal('TIMEOUT')
    const stop = new AbortController()
    const response = await send({}, stop.signal)
    stop.abort()
    expect(await codeOf(collected(response.body))).to.equal('CANCELLED')
  })

  it('does not blame the server for a slow reader', async () => {
    await serve((_, response) => response.end(Buffer.alloc(8 * 2 ** 20)))
    const response = send()
    await delay(2 * stallMs)
    expect(await bodyOf(response)).to.have.lengthOf(8 * 2 ** 20)
  })

  it('reads its socket again before it reports a stall', async () => {
    await serve((_, response) => response.end(Buffer.alloc(8 * 2 ** 20)))
    const { body } = await send()
    await delay(stallMs / 4)
    await new Promise((resolve) => setImmediate(resolve))
    // Both timers become due together. The reader empties the buffer first, while the kernel has more.
    const due = delay(1)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stallMs)
    await due
    expect(Buffer.concat(await collected(body))).to.have.lengthOf(8 * 2 ** 20)
  })

  it('gets the refusal of a large body before it sends it', async () => {
    await serve(() => undefined)
    server.on('checkContinue', (_, response) => response.writeHead(403).end('why'))
    expect(String(await bodyOf(send({ method: 'PUT', body: [Buffer.alloc(4 * 2 ** 20)] })))).to.equal('why')
  })

  it('sends the bytes of a header as they are, whatever the size of the body', async () => {
    await serve((request, response) => {
      request.resume().on('end', () => response.end(request.headers['content-disposition']))
    })
    const headers = { 'content-disposition': '\xc3\xbc' }
    for (const bytes of [0, 1, 2 * 2 ** 20]) {
      expect(String(await bodyOf(send({ method: 'PUT', headers, body: [Buffer.alloc(bytes)] })))).to.equal('\xc3\xbc')
    }
  })

  it('trusts only the given CA', async () => {
    const issued = await (await testAuthority()).issue('gateway', 'g1', { hosts: ['127.0.0.1'] })
    await listen(
      createTlsServer({ cert: issued.cert, key: issued.key }, (_, response) => response.end('ok')),
      'https',
    )
    expect(await codeOf(send())).to.equal('TLS_FAILED')
    client = openHttpClient({ stallMs, ca: issued.ca })
    expect(String(await bodyOf(send()))).to.equal('ok')
  })
})
