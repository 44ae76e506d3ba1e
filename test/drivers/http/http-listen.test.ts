/** A client cannot hold an HTTP connection past the request timeout. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { listenHttp } from '../../../src/drivers/http/http-listen.ts'

// The tests' own limit is below Node's default check interval of 30 s.
describe('an HTTP server', () => {
  const starts = {
    nothing: '',
    'half of its headers': 'GET / HTTP/1.1\r\nHost: a',
    'half of its body': 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx',
  }
  for (const [what, text] of Object.entries(starts)) {
    it(`disconnects a client that sent ${what} when the request timeout is over`, async () => {
      const use = { purpose: 'a test', whenTaken: '', connectionsMax: 1, requestMs: 50 }
      const server = await listenHttp('127.0.0.1', 0, use, (request) => request.on('error', () => undefined).resume())
      try {
        const socket = connect(server.port, '127.0.0.1').resume()
        socket.write(text)
        await once(socket, 'close', { signal: AbortSignal.timeout(20_000) })
      } finally {
        await server.close()
      }
    })
  }
})
