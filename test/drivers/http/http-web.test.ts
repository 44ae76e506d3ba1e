/** HTTP for browsers: complete requests, the lifetime of feeds, and limits for clients that do not read. */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect } from 'chai'
import type { HttpServer } from '../../../src/drivers/http/http-listen.ts'
import { listenWeb } from '../../../src/drivers/http/http-web.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { FeedReader, WebHandler, WebRequest } from '../../../src/ports/web.ts'
import { until } from '../../support/processes.ts'
import { turn } from '../../support/turns.ts'

const page = { status: 200, headers: { 'content-type': 'text/plain' }, body: 'hello' }

describe('http for browsers', () => {
  let server: HttpServer | undefined
  let asked: WebRequest[]
  let reader: FeedReader | undefined
  let opened: number
  let gone: number

  const handler: WebHandler = async (request) => {
    asked.push(request)
    if (request.method === 'POST') {
      const body = await request.body.bytes(16 * 1024)
      return { ...page, status: body === undefined ? 413 : 200, body: body ?? '' }
    }
    if (request.path === '/broken') throw new Error('broken')
    if (request.path !== '/feed') return page
    return {
      headers: {},
      open: (newest) => {
        opened++
        reader = newest
        return () => gone++
      },
    }
  }

  beforeEach(async () => {
    asked = []
    opened = 0
    gone = 0
    reader = undefined
    server = await listenWeb('127.0.0.1', 0, handler)
  })

  afterEach(() => server?.close())

  function url(path: string): string {
    return `http://127.0.0.1:${server?.port}${path}`
  }

  /** Opens a feed and reads nothing of it. */
  async function openFeed(): Promise<Socket> {
    const socket = connect(server?.port ?? 0, '127.0.0.1')
    await once(socket, 'connect')
    socket.on('error', () => undefined)
    socket.write('GET /feed HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await until('the feed is open', () => reader)
    return socket
  }

  it('passes complete requests to the handler, and returns its response', async () => {
    const answer = await fetch(url('/a%20b?x=%3Cb%3E'), { method: 'POST', body: 'body' })
    expect([answer.status, await answer.text()]).to.deep.equal([200, 'body'])
    expect(asked[0]).to.include({ method: 'POST', path: '/a%20b' })
    expect(asked[0]?.query.get('x')).to.equal('<b>')
    expect((await fetch(url('/'), { method: 'HEAD' })).headers.get('content-length')).to.equal('5')
    expect((await fetch(url('/broken'))).status).to.equal(500)
  })

  it('refuses a body that is too long without reading it all', async () => {
    expect((await fetch(url('/'), { method: 'POST', body: 'x'.repeat(17 * 1024) })).status).to.equal(413)
  })

  it('drops events that a reader does not consume, and reports when it disconnects', async () => {
    const socket = await openFeed()
    socket.pause()
    const event = JSON.stringify('x'.repeat(100_000))
    let taken = 0
    // The kernel buffers hold some megabytes. The server must queue nothing beyond them.
    while (taken < 1000 && reader?.send('state', event) === true) {
      taken++
      await turn()
    }
    expect(taken).to.be.lessThan(1000)
    expect(reader?.send('state', event)).to.equal(false)
    socket.destroy()
    await until('the handler knows', () => gone === 1)
    expect(reader?.send('state', event)).to.equal(false)
  })

  it('opens no feed that is pipelined behind another one', async () => {
    const socket = await openFeed()
    const refused = asked.length
    socket.write('GET /feed HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(3))
    await until('all are asked for', () => asked.length === refused + 3)
    socket.destroy()
    await until('the handler knows', () => gone === opened && asked.every(({ signal }) => signal.aborted))
    expect(opened).to.equal(1)
  })

  it('refuses an empty address, which would listen on all interfaces', async () => {
    const refused = await listenWeb('', 0, handler).catch((error: unknown) => error)
    expect(isStoreError(refused) && refused.code).to.equal('USAGE')
  })

  it('ends feeds when it closes, and names a port that is in use', async () => {
    const socket = await openFeed()
    socket.resume()
    const taken = await listenWeb('127.0.0.1', server?.port ?? 0, handler).catch((error: unknown) => error)
    expect(isStoreError(taken) && taken.code).to.equal('PORT_IN_USE')
    const closed = once(socket, 'close')
    await server?.close()
    await closed
    await until('the handler knows', () => gone === 1)
    server = undefined
  })
})
