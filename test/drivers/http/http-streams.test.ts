/** The web server's streamed bodies, stall timeouts and HTTPS. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { expect } from 'chai'
import type { HttpServer } from '../../../src/drivers/http/http-listen.ts'
import { listenWeb, type WebOptions } from '../../../src/drivers/http/http-web.ts'
import { watchWebCertificate } from '../../../src/drivers/tls/web-certificate.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { WebHandler, WebPage } from '../../../src/ports/web.ts'
import { expired, testAuthority } from '../../support/certificates.ts'
import { until } from '../../support/processes.ts'

const MiB = 2 ** 20
const short = { times: { stallMs: 50, smallBodyMs: 50 } }

function text(body: string, status = 200): WebPage {
  return { status, headers: {}, body }
}

describe('http for browsers: streams and TLS', () => {
  let server: HttpServer
  let received: number
  let failure: string | undefined

  afterEach(() => server.close())

  async function serve(handler: WebHandler, options?: WebOptions): Promise<string> {
    received = 0
    failure = undefined
    server = await listenWeb('127.0.0.1', 0, handler, options)
    return `http://127.0.0.1:${server.port}/`
  }

  const count: WebHandler = async ({ body }) => {
    try {
      for await (const piece of body.stream()) received += piece.length
    } catch (error) {
      failure = (error as StoreError).code
    }
    return text(String(received))
  }

  function send(head: string): Socket & { answer: string } {
    const socket = Object.assign(connect(server.port, '127.0.0.1'), { answer: '' })
    socket.on('error', () => undefined).on('data', (piece) => (socket.answer += String(piece)))
    socket.write(`PUT / HTTP/1.1\r\nhost: localhost\r\n${head}`)
    return socket
  }

  it('passes a request body on while it arrives', async () => {
    await serve(count)
    const socket = send('content-length: 6\r\n\r\nabc')
    await until('the first half is read', () => received === 3)
    socket.write('def')
    await until('the answer arrives', () => socket.answer.endsWith('\r\n\r\n6'))
  })

  it('gives a slow reader all of a body, and frees the pieces that it is done with', async () => {
    const sent = randomBytes(8 * MiB)
    const copies: Buffer[] = []
    const used = new Set<ArrayBufferLike>()
    const url = await serve(async ({ body }) => {
      for await (const piece of body.stream()) {
        if (copies.length % 3 === 2) await sleep(2)
        copies.push(Buffer.from(piece))
        body.free?.(piece)
        used.add(piece.buffer)
      }
      return text('')
    })
    await fetch(url, { method: 'PUT', body: sent })
    expect(Buffer.concat(copies).equals(sent)).to.equal(true)
    // A buffer is either detached or used again.
    expect([...used].reduce((sum, { byteLength }) => sum + byteLength, 0)).to.be.below(2 * MiB)
  })

  it('buffers little for a reader that is late for every piece', async () => {
    let largest = 0
    const url = await serve(async ({ body }) => {
      await sleep(20)
      for await (const piece of body.stream()) {
        received += piece.length
        largest = Math.max(largest, piece.length)
        await sleep(5)
      }
      return text('')
    })
    await fetch(url, { method: 'PUT', body: randomBytes(8 * MiB) })
    expect(received).to.equal(8 * MiB)
    expect(largest).to.be.at.most(MiB / 4)
  })

  it('joins the pieces that arrive together, up to a limit', async () => {
    const pieces: string[] = []
    await serve(async ({ body }) => {
      for await (const piece of body.stream()) pieces.push(Buffer.from(piece).toString())
      return text('done')
    })
    const socket = send('transfer-encoding: chunked\r\n\r\n1\r\n-\r\n')
    await until('the reader waits', () => pieces.length === 1)
    const digits = '0123456789'.repeat(10).split('')
    socket.write(`${digits.map((digit) => `1\r\n${digit}\r\n`).join('')}0\r\n\r\n`)
    await until('the answer arrives', () => socket.answer.endsWith('done'))
    expect(pieces.join('')).to.equal(`-${digits.join('')}`)
    // The parser of Node.js 26 joins the chunks of one read itself.
    const joinsChunks = Number.parseInt(process.versions.node, 10) >= 26
    expect(pieces.map(({ length }) => length)).to.deep.equal(joinsChunks ? [1, 100] : [1, 64, 36])
  })

  it('discards the rest of a body whose reader has stopped, and serves the next request', async () => {
    await serve(async ({ body, method }) => {
      const pieces = body.stream()[Symbol.asyncIterator]()
      for (let i = 0; i < 4; i++) await pieces.next()
      return text(method)
    })
    const socket = send(`content-length: ${MiB}\r\n\r\n${'x'.repeat(MiB)}GET / HTTP/1.1\r\nhost: localhost\r\n\r\n`)
    await until('both are answered', () => socket.answer.endsWith('GET'))
  })

  it('fails a body whose sender disconnects or stalls', async () => {
    await serve(count)
    const socket = send('content-length: 6\r\n\r\nabc')
    await until('the first half is read', () => received === 3)
    socket.destroy()
    expect(await until('the read fails', () => failure)).to.equal('CANCELLED')
    await server.close()
    await serve(count, short)
    send('content-length: 6\r\n\r\nabc')
    expect(await until('the read fails', () => failure)).to.equal('TIMEOUT')
  })

  it('limits the total time of a small body, however steadily it arrives', async () => {
    const handler: WebHandler = async ({ body }) => text(await body.bytes(MiB).then(String, String))
    await serve(handler, { times: { stallMs: 60_000, smallBodyMs: 50 } })
    const socket = send(`content-length: ${MiB}\r\n\r\n`)
    await until('the server gives up', () => socket.write('x') && socket.answer.includes('stalled'))
  })

  it('does not count the time that the handler takes as a stall', async () => {
    async function* slow(): AsyncGenerator<Uint8Array> {
      for (const piece of ['a', 'b']) yield await sleep(120, Buffer.from(piece))
    }
    const url = await serve(async () => ({ status: 200, headers: {}, length: 2, pieces: slow() }), short)
    expect(await (await fetch(url)).text()).to.equal('ab')
  })

  it('asks for a body that waits for "100 Continue" only if the handler reads it', async () => {
    await serve(async (request) => (request.headers['allowed'] === 'yes' ? count(request) : text('no', 403)))
    const [allowed, refused] = ['yes', 'no'].map((word) =>
      send(`allowed: ${word}\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n`),
    )
    await until('both are answered', () => allowed?.answer !== '' && refused?.answer !== '')
    expect([allowed?.answer.slice(0, 12), refused?.answer.slice(0, 12)]).to.deep.equal(['HTTP/1.1 100', 'HTTP/1.1 403'])
  })

  it('destroys the connection when a download fails or has another length', async () => {
    async function* pieces(kind: string): AsyncGenerator<Uint8Array> {
      yield Buffer.from('abc')
      if (kind === '/fails') throw new Error('unreadable')
      if (kind !== '/short') yield Buffer.from(kind === '/long' ? 'defg' : 'def')
    }
    const url = await serve(async ({ path }) => ({ status: 200, headers: {}, length: 6, pieces: pieces(path) }))
    const read = (kind: string): Promise<string> =>
      fetch(url + kind)
        .then((answer) => answer.text())
        .catch(() => 'failed')
    expect(await Promise.all(['whole', 'fails', 'short', 'long'].map(read))).to.deep.equal([
      'abcdef',
      'failed',
      'failed',
      'failed',
    ])
  })

  it('reads a download only as fast as the client does, and drops a client that stalls', async () => {
    let hasEnded = false
    async function* endless(): AsyncGenerator<Uint8Array> {
      try {
        for (const piece = new Uint8Array(MiB); ; received++) yield piece
      } finally {
        hasEnded = true
      }
    }
    await serve(async () => ({ status: 200, headers: {}, length: 2 ** 40, pieces: endless() }), short)
    const socket = send('\r\n').pause()
    await until('the source is closed', () => hasEnded)
    expect(received).to.be.lessThan(64)
    socket.destroy()
  })

  it('gives a small body more time for each byte', async () => {
    const handler: WebHandler = async ({ body }) => text(await body.bytes(MiB).then(() => 'whole', String))
    await serve(handler, { times: { stallMs: 60_000, smallBodyMs: 50 } })
    const socket = send(`content-length: 40001\r\n\r\n${'x'.repeat(40_000)}`)
    await sleep(150)
    socket.write('x')
    expect(await until('the answer arrives', () => socket.answer || undefined)).to.include('whole')
  })

  it('gives a client the time to read what it has received', async () => {
    const body = new Uint8Array(64 * MiB)
    await serve(async () => ({ status: 200, headers: {}, body }), { times: { stallMs: 200, smallBodyMs: 50 } })
    const socket = connect(server.port, '127.0.0.1')
    socket.write('GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')
    for await (const { length } of socket as AsyncIterable<Buffer>) {
      if (received < 4 * MiB && received + length >= 4 * MiB) await sleep(500)
      received += length
    }
    expect(received).to.be.above(body.length)
  })

  it('reads an upload that arrives over TLS before the previous answer is written', async () => {
    const authority = await testAuthority()
    const certificate = await authority.issue('gateway', 'one')
    let isAnswering = false
    const download = (): WebPage => {
      isAnswering = true
      return { status: 200, headers: {}, body: new Uint8Array(16 * MiB) }
    }
    await serve(async (request) => (request.method === 'GET' ? download() : count(request)), {
      certificate: () => certificate,
    })
    const socket = connectTls({ host: '127.0.0.1', port: server.port, ca: authority.ca }).on('error', () => undefined)
    socket.write('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await until('the download has begun', () => isAnswering)
    socket.write(`PUT / HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${MiB}\r\n\r\n${'x'.repeat(MiB)}`)
    await until('the upload has ended', () => received === MiB || failure !== undefined)
    expect(failure).to.equal(undefined)
    let last = ''
    socket.on('data', (piece: Buffer) => (last = (last + piece.toString('latin1')).slice(-20)))
    await until('both answers have arrived', () => last.endsWith(`\r\n\r\n${MiB}`))
  })

  it('keeps the TLS records of successive bodies in order for a reader that sometimes waits', async () => {
    const authority = await testAuthority()
    const pair = await authority.issue('gateway', 'one')
    const copies: Buffer[] = []
    const copy: WebHandler = async ({ body }) => {
      for await (const piece of body.stream()) {
        if (copies.length % 4 === 3) await sleep(1)
        copies.push(Buffer.from(piece))
        body.free?.(piece)
      }
      return text('')
    }
    await serve(copy, { certificate: () => pair })
    const socket = connectTls({ host: '127.0.0.1', port: server.port, ca: authority.ca }).on('error', () => undefined)
    for (const size of [4 * MiB + 1, 40_000, MiB]) {
      const sent = randomBytes(size)
      socket.write(`PUT / HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${size}\r\n\r\n`)
      socket.write(sent)
      await once(socket, 'data')
      expect(Buffer.concat(copies.splice(0)).equals(sent)).to.equal(true)
    }
  })

  it('serves HTTPS, takes a renewed certificate, and keeps the last one while the files are invalid', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-web-'))
    const files = { cert: join(directory, 'web.crt'), key: join(directory, 'web.key') }
    const authority = await testAuthority()
    const [one, two] = [await authority.issue('gateway', 'one'), await authority.issue('gateway', 'two')]
    const install = (pair: typeof files) =>
      Promise.all([writeFile(files.cert, pair.cert), writeFile(files.key, pair.key)])
    const served = async (): Promise<string> => {
      const socket = connectTls({ host: '127.0.0.1', port: server.port, ca: authority.ca })
      await once(socket, 'secureConnect')
      const names = socket.getPeerCertificate().subjectaltname ?? ''
      socket.destroy()
      return names
    }
    const warnings: string[] = []
    const watch = () => watchWebCertificate(files, (message) => warnings.push(message), 10)
    await install(await authority.issue('gateway', 'old', expired()))
    expect(await watch().catch(String)).to.match(/web\.crt.* expired/)
    await install(one)
    const certificate = await watch()
    try {
      await serve(count, { certificate: certificate.current })
      await writeFile(files.cert, two.cert)
      await until('the mismatch is reported', () => warnings.some((message) => message.includes('does not belong')))
      expect(await served()).to.include('gateway/one')
      await install(two)
      await until('the new certificate is served', async () => (await served()).includes('gateway/two'))
    } finally {
      certificate.close()
      await rm(directory, { recursive: true })
    }
  })
})
