/** Answers a client that speaks plain HTTP to an HTTPS port. TLS would close the connection, and the client learn nothing. */

import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { Socket } from 'node:net'
import type { WebPage } from '../../ports/web.ts'

/** The first byte of a TLS handshake. No HTTP method starts with it. */
export const tlsHandshake = 0x16
/** For the first byte, and for the whole of a plain request. */
const deadlineMs = 10_000

export type PlainAnswer = (request: IncomingMessage) => WebPage

/** Call it before `server`, an HTTPS server, gets further listeners. `answer` sees no body. */
export function answerPlainRequests(server: Server, answer: PlainAnswer): void {
  const plain = createServer((request, response) => {
    const { status, headers, body } = answer(request)
    response.writeHead(status, { ...headers, connection: 'close' }).end(body)
  })
  const speakTls = server.listeners('connection') as ((this: Server, socket: Socket) => void)[]
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const deadline = setTimeout(() => socket.destroy(), deadlineMs)
    socket.on('error', () => socket.destroy()).once('close', () => clearTimeout(deadline))
    socket.once('readable', () => {
      const first = socket.read() as Buffer | null
      if (first === null) return void socket.destroy()
      socket.unshift(first)
      if (first[0] !== tlsHandshake) return void plain.emit('connection', socket)
      clearTimeout(deadline)
      for (const listener of speakTls) listener.call(server, socket)
    })
  })
}

const proxyHeader = /^(x-forwarded-|forwarded$|x-real-ip$|via$)/
const proxyPage = `This port of Holdfast's console takes only HTTPS, but the request arrived as plain HTTP, probably from a proxy.
Change the address of the proxy's back end to https://, and let the proxy trust the cluster's CA.
"holdfast help endpoint" has examples.
`

/** A redirect through a proxy would return to that proxy without end. nginx speaks HTTP/1.0 to a back end by default. */
export const redirectToHttps: PlainAnswer = ({ headers, httpVersion, url = '' }) => {
  const text = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' }
  const { host = '' } = headers
  const isDirect = httpVersion !== '1.0' && !Object.keys(headers).some((name) => proxyHeader.test(name))
  if (!isDirect || !/^[\w.:[\]-]{1,260}$/.test(host)) return { status: 400, headers: text, body: proxyPage }
  const location = `https://${host}${/^\/[!-~]{0,2000}$/.test(url) ? url : '/'}`
  return { status: 307, headers: { ...text, location }, body: `This port takes only HTTPS: open ${location}\n` }
}
