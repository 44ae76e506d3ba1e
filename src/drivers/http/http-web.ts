/**
 * HTTP and HTTPS for front ends, with streamed bodies and server-sent events. A request has no limit on its total time:
 * a peer that stalls is disconnected.
 */

import { createServer, type RequestListener, type Server, type ServerOptions } from 'node:http'
import { createServer as createTlsServer, Server as TlsServer } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { SecureContext, TlsOptions } from 'node:tls'
import { StoreError } from '../../model/errors.ts'
import type { RawWebHandler, WebAnswer, WebHandler, WebRequest, WebStream } from '../../ports/web.ts'
import type { BodyTimes } from './http-bodies.ts'
import { Exchange, lastUnanswered } from './http-exchange.ts'
import { type HttpServer, type HttpUse, listenHttp } from './http-listen.ts'
import { Shedding } from './http-shed.ts'
import { answerPlainRequests, type PlainAnswer, redirectToHttps } from './plain-requests.ts'
import { closeAfterDelivery } from '../net/reader-watch.ts'

const handshakeMs = 10_000
const timesDefault: BodyTimes = { stallMs: 30_000, smallBodyMs: 10_000 }
/** While a server drains, it looks for connections that have become idle this often. */
const drainCheckMs = 50

/** PEM texts. */
export interface WebCertificate {
  readonly cert: string
  readonly key: string
}

export interface WebOptions extends Pick<HttpUse, 'inherited'> {
  /** Serves HTTPS. Called for each new connection, which uses the returned certificate. It must be a valid pair. */
  readonly certificate?: (() => WebCertificate) | undefined
  /** Another certificate for the name that a client asks for. */
  readonly contextFor?: ((name: string) => SecureContext | undefined) | undefined
  readonly times?: BodyTimes | undefined
  /** It opens no port, and gets its connections through `accept`. Servers with the same keys share TLS sessions. */
  readonly handed?: { readonly ticketKeys: Buffer } | undefined
}

export interface WebServer extends HttpServer {
  /** Open connections. */
  connections(): number
  /** Serves a connection of which nothing was read. Closes it and returns false if there are too many. */
  accept(socket: Socket): boolean
  /** While it is off, each connection ends after its next answer. */
  keepAlive(isOn: boolean): void
  /** From now on, every answer carries `Connection: close`. New connections are still accepted. */
  endKeepAlive(): void
  /** The same for one second. Repeated calls also close the connections that stay idle. */
  shed(): void
  /** Each connection that is open now ends after its next answer, so that its client may reach another worker. */
  rebalance(): void
  /** Accepts no more connections, and closes each one when it is idle, or after `graceMs`. */
  drain(graceMs: number): Promise<void>
}

/** What differs between the servers for browsers and for programs. */
interface Audience extends Pick<HttpUse, 'purpose' | 'whenTaken' | 'connectionsMax'> {
  /** Of TLS 1.2. Default: those of Node.js. */
  readonly ciphers?: string
  readonly options?: ServerOptions
  readonly reusesSignals?: boolean
  /** For plain HTTP on an HTTPS port. */
  readonly answerPlain: PlainAnswer
  /** Adds listeners. `serve` handles a request whose client does not wait for "100 Continue". */
  readonly prepare?: (server: Server, serve: RequestListener) => void
}

function webRequest({ request, method, target, body, from, tlsVersion, signal }: Exchange): WebRequest {
  const headers: Record<string, string | undefined> = {}
  for (const [name, value] of Object.entries(request.headers)) {
    headers[name] = Array.isArray(value) ? value.join(', ') : value
  }
  const at = target.indexOf('?')
  const query = new URLSearchParams(at < 0 ? '' : target.slice(at + 1))
  return { method, path: at < 0 ? target : target.slice(0, at), query, headers, body, from, tlsVersion, signal }
}

/**
 * Node adds the certificate for a name to the default one, and replaces that only if both have the same type of key. The
 * cluster's certificates use ECDSA, so it comes last here and among the ciphers.
 */
const ecdsaLast = ['RSA-PSS', 'RSA', 'ECDSA']
  .flatMap((kind) => [256, 384, 512].map((bits) => `${kind}+SHA${bits}`))
  .join(':')

function tlsOptions({ ciphers }: Audience, contextFor: WebOptions['contextFor']): TlsOptions {
  const common: TlsOptions = { minVersion: 'TLSv1.2', ciphers, honorCipherOrder: true }
  if (contextFor === undefined) return common
  return { ...common, sigalgs: ecdsaLast, SNICallback: (name, use) => use(null, contextFor(name)) }
}

function createHttps(
  options: ServerOptions,
  certificate: () => WebCertificate,
  tls: TlsOptions,
  answerPlain: PlainAnswer,
): Server {
  let current = certificate()
  const server = createTlsServer({ ...options, ...current, ...tls, handshakeTimeout: handshakeMs })
  answerPlainRequests(server, answerPlain)
  server.prependListener('connection', () => {
    const newest = certificate()
    if (newest !== current) server.setSecureContext({ ...newest, ...tls, ticketKeys: server.getTicketKeys() })
    current = newest
  })
  return server
}

async function listen(
  host: string,
  port: number,
  handler: (exchange: Exchange) => Promise<WebAnswer | WebStream>,
  { certificate, contextFor, times = timesDefault, inherited, handed }: WebOptions,
  audience: Audience,
): Promise<WebServer> {
  // Node binds an empty host to all interfaces, so --listen "$UNSET" would expose the server.
  if (host === '') {
    throw new StoreError('USAGE', `listen for ${audience.purpose}: the address is empty: give for example 127.0.0.1`)
  }
  // The HTTP server does not know a connection before the end of its TLS handshake, and would wait for it at close.
  const sockets = new Set<Duplex>()
  // Node takes a connection for idle while the end of an answer is still in the kernel. A new request cancels its close.
  const closing = new WeakMap<Socket, () => void>()
  let server: Server
  let isDraining = false
  let keepsAlive = true
  const reusesSignals = audience.reusesSignals === true
  const shedding = new Shedding()
  const isLast = (socket: Socket): boolean => isDraining || !keepsAlive || shedding.ends(socket)
  const serving =
    (awaitsContinue: boolean): RequestListener =>
    (request, response) => {
      closing.get(request.socket)?.()
      new Exchange(request, response, { times, reusesSignals, awaitsContinue })
        .run(handler, isLast)
        .catch(() => response.destroy())
    }
  const create: HttpUse['create'] = (limits, onRequest) => {
    const options = { ...limits, requestTimeout: 0, ...audience.options }
    server = certificate
      ? createHttps(options, certificate, tlsOptions(audience, contextFor), audience.answerPlain)
      : createServer(options)
    if (handed !== undefined && server instanceof TlsServer) server.setTicketKeys(handed.ticketKeys)
    server.on('connection', (socket: Duplex) => {
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
    })
    server.on(certificate ? 'secureConnection' : 'connection', (socket: Socket) => shedding.add(socket))
    server.on('timeout', (socket: Socket) => {
      closing.get(socket)?.()
      closing.set(socket, closeAfterDelivery(socket, times.stallMs))
    })
    audience.prepare?.(server, onRequest)
    return server.on('request', onRequest).on('checkContinue', serving(true))
  }
  const listening = await listenHttp(
    host,
    port,
    { ...audience, create, inherited, isHanded: handed !== undefined },
    serving(false),
  )
  const destroyAll = (): void => sockets.forEach((socket) => socket.destroy())
  return {
    port: listening.port,
    connections: () => sockets.size,
    close: async () => {
      const closed = listening.close()
      destroyAll()
      await closed
    },
    accept: (socket) => {
      if (sockets.size >= audience.connectionsMax) {
        socket.destroy()
        return false
      }
      // These are the settings of a connection that the server has accepted itself.
      socket.allowHalfOpen = certificate === undefined
      server.emit('connection', socket)
      if (certificate === undefined) socket.resume()
      return true
    },
    keepAlive: (isOn) => {
      keepsAlive = isOn
    },
    endKeepAlive: () => {
      isDraining = true
    },
    shed: () => shedding.renew(),
    rebalance: () => shedding.endCurrent(),
    drain: async (graceMs) => {
      isDraining = true
      const check = setInterval(() => server.closeIdleConnections(), drainCheckMs)
      const deadline = setTimeout(destroyAll, graceMs)
      await new Promise((resolve) => server.close(resolve))
      // The server waits only for the connections that it has accepted itself.
      await Promise.all([...sockets].map((socket) => new Promise((resolve) => socket.once('close', resolve))))
      clearInterval(check)
      clearTimeout(deadline)
    },
  }
}

const browsers: Audience = {
  purpose: 'browsers',
  whenTaken: ': give another --port',
  connectionsMax: 256,
  answerPlain: redirectToHttps,
  // Only forward secrecy and authenticated encryption. nginx before 1.23.4 offers no TLS 1.3 to a back end by default.
  ciphers: 'ECDHE+aRSA+AESGCM:ECDHE+aRSA+CHACHA20:ECDHE+AESGCM:ECDHE+CHACHA20',
}

/** Listens on `host`:`port` (port 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export function listenWeb(
  host: string,
  port: number,
  handler: WebHandler,
  options: WebOptions = {},
): Promise<HttpServer> {
  return listen(host, port, (exchange) => handler(webRequest(exchange)), options, browsers)
}

export interface RawWebOptions extends WebOptions, Pick<HttpUse, 'purpose' | 'connectionsMax'> {
  /** The body of the answer 400 to a request that is not valid HTTP. ASCII. */
  readonly malformed: { readonly type: string; readonly text: string }
  readonly answerPlain?: PlainAnswer
}

/** Longer than clients and load balancers keep an idle connection, so that none sends a request into a closing one. */
const idleMs = 120_000
/** A copy can have two keys of 1,024 bytes, percent-encoded, besides its metadata and tags. */
const headerBytesMax = 32 * 1024

export const rawWebAdvice = ': give another --listen'

/** Like `listenWeb`, for programs: it also takes older ciphers, and ignores an expectation that it does not know. */
export function listenRawWeb(
  host: string,
  port: number,
  handler: RawWebHandler,
  options: RawWebOptions,
): Promise<WebServer> {
  const { purpose, connectionsMax, malformed, answerPlain = redirectToHttps } = options
  const head = `content-type: ${malformed.type}\r\ncontent-length: ${malformed.text.length}\r\nconnection: close`
  return listen(host, port, handler, options, {
    purpose,
    connectionsMax,
    whenTaken: rawWebAdvice,
    reusesSignals: true,
    answerPlain,
    options: { keepAliveTimeout: idleMs, maxHeaderSize: headerBytesMax },
    prepare: (server, serve) => {
      server.on('checkExpectation', serve).on('clientError', ({ code }: NodeJS.ErrnoException, socket) => {
        const isMalformed = code?.startsWith('HPE_') === true && socket.writable
        const last = lastUnanswered(socket)
        // The bytes after an overlong body are no request, but the client still needs the answer to that body.
        if (isMalformed && last?.request.complete === true) return last.closeAfterAnswer()
        if (isMalformed && last === undefined)
          socket.write(`HTTP/1.1 400 Bad Request\r\n${head}\r\n\r\n${malformed.text}`)
        socket.destroy()
      })
    },
  })
}
