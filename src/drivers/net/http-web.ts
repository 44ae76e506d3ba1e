/**
 * HTTP and HTTPS for front ends, with streamed bodies and server-sent events. A request has no limit on its total time:
 * a peer that stalls is disconnected. An event is dropped if the reader's buffer is full.
 */

import { createServer, type IncomingMessage, type Server, type ServerOptions, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { Duplex } from 'node:stream'
import { StoreError } from '../../model/errors.ts'
import type { FeedReader, WebAnswer, WebBody, WebFeed, WebHandler, WebRequest } from '../../ports/web.ts'
import { type BodyTimes, requestBody, sendBody } from './http-bodies.ts'
import { type HttpServer, listenHttp } from './http-listen.ts'

const connectionsMax = 256
/** Pipelined requests of one connection. */
const requestsMax = 16
const handshakeMs = 10_000
const timesDefault: BodyTimes = { stallMs: 30_000, smallBodyMs: 10_000 }
/** How long an unread body is discarded after the answer. Closing at once could lose the answer in a TCP reset. */
const lingerMs = 2000

/** PEM texts. */
export interface WebCertificate {
  readonly cert: string
  readonly key: string
}

export interface WebOptions {
  /** Serves HTTPS. Called for each new connection, which uses the returned certificate. It must be a valid pair. */
  readonly certificate?: (() => WebCertificate) | undefined
  readonly times?: BodyTimes | undefined
}

function webRequest(request: IncomingMessage, body: WebBody, signal: AbortSignal): WebRequest {
  const headers: Record<string, string | undefined> = {}
  for (const [name, value] of Object.entries(request.headers)) {
    headers[name] = Array.isArray(value) ? value.join(', ') : value
  }
  const url = request.url ?? '/'
  const at = url.indexOf('?')
  return {
    method: request.method ?? 'GET',
    path: at < 0 ? url : url.slice(0, at),
    query: new URLSearchParams(at < 0 ? '' : url.slice(at + 1)),
    headers,
    body,
    from: request.socket.remoteAddress ?? '',
    signal,
  }
}

function serveFeed(feed: WebFeed, response: ServerResponse, { stallMs }: BodyTimes): void {
  // A pipelined request may never get the socket, and Node would not report its close.
  if (response.socket === null) {
    response.destroy()
    return
  }
  response.writeHead(200, { ...feed.headers, 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
  response.flushHeaders()
  let takenMs = performance.now()
  const reader: FeedReader = {
    send: (event, json) => {
      if (response.destroyed || response.writableEnded) return false
      if (response.writableNeedDrain) {
        if (performance.now() - takenMs > stallMs) response.destroy()
        return false
      }
      takenMs = performance.now()
      response.write(`event: ${event}\ndata: ${json}\n\n`)
      return true
    },
    end: () => {
      if (response.writableNeedDrain) response.destroy()
      else response.end()
    },
  }
  const closed = feed.open(reader)
  response.once('close', closed)
}

async function serve(
  answer: WebAnswer,
  response: ServerResponse,
  signal: AbortSignal,
  times: BodyTimes,
): Promise<void> {
  if ('open' in answer) {
    serveFeed(answer, response, times)
    return
  }
  const body = 'pieces' in answer ? answer : wholeBody(answer.body)
  response.writeHead(answer.status, { ...answer.headers, 'content-length': body.length })
  if (response.req.method === 'HEAD') response.end()
  else await sendBody(response, body, signal, times)
}

function wholeBody(body: string | Uint8Array): { readonly pieces: readonly Uint8Array[]; readonly length: number } {
  const bytes = typeof body === 'string' ? Buffer.from(body) : body
  return { pieces: [bytes], length: bytes.length }
}

function discardRest(request: IncomingMessage): void {
  request.resume()
  if (request.complete) return
  setTimeout(() => {
    if (!request.complete) request.socket.destroy()
  }, lingerMs).unref()
}

/** The unanswered requests of each connection. Node does not report the close of a pipelined one. */
const unanswered = new WeakMap<Duplex, Set<() => void>>()

/** The signal of `WebRequest`. */
function endOf({ socket }: IncomingMessage, response: ServerResponse): AbortSignal {
  const requests = unanswered.get(socket) ?? new Set()
  if (!unanswered.has(socket)) {
    unanswered.set(socket, requests)
    socket.once('close', () => requests.forEach((end) => end()))
  }
  const ended = new AbortController()
  const end = (): void => {
    requests.delete(end)
    ended.abort(new StoreError('CANCELLED', 'the HTTP request has ended'))
  }
  requests.add(end)
  response.once('close', end)
  if (requests.size > requestsMax) socket.destroy()
  return ended.signal
}

async function handle(
  handler: WebHandler,
  request: IncomingMessage,
  response: ServerResponse,
  times: BodyTimes,
): Promise<void> {
  const signal = endOf(request, response)
  if (request.socket.destroyed) return
  // A client that waits for "100 Continue" sends no body if the handler refuses the request.
  const body = requestBody(request, signal, times, () => {
    if (request.headers.expect !== undefined) response.writeContinue()
  })
  try {
    const answer = await handler(webRequest(request, body, signal))
    if (!signal.aborted) await serve(answer, response, signal, times)
  } catch {
    // The peer is gone, a download failed, or the handler has a bug; it normally returns errors as responses.
    if (response.headersSent) response.destroy()
    else response.writeHead(500).end()
  }
  discardRest(request)
}

function createHttps(options: ServerOptions, certificate: () => WebCertificate): Server {
  let current = certificate()
  const server = createTlsServer({ ...options, ...current, minVersion: 'TLSv1.3', handshakeTimeout: handshakeMs })
  server.prependListener('connection', () => {
    const newest = certificate()
    if (newest !== current) server.setSecureContext({ ...newest, minVersion: 'TLSv1.3' })
    current = newest
  })
  return server
}

/** Listens on `host`:`port` (port 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export async function listenWeb(
  host: string,
  port: number,
  handler: WebHandler,
  { certificate, times = timesDefault }: WebOptions = {},
): Promise<HttpServer> {
  // Node binds an empty host to all interfaces, so --listen "$UNSET" would expose the server.
  if (host === '')
    throw new StoreError('USAGE', 'listen for browsers: the address is empty: give for example 127.0.0.1')
  // The HTTP server does not know a connection before the end of its TLS handshake, and would wait for it at close.
  const sockets = new Set<Duplex>()
  const listening = await listenHttp(
    host,
    port,
    {
      purpose: 'browsers',
      whenTaken: ': give another --port',
      connectionsMax,
      create: (limits, onRequest) => {
        const options = { ...limits, requestTimeout: 0 }
        const server = certificate === undefined ? createServer(options) : createHttps(options, certificate)
        server.on('connection', (socket: Duplex) => {
          sockets.add(socket)
          socket.once('close', () => sockets.delete(socket))
        })
        return server.on('request', onRequest).on('checkContinue', onRequest)
      },
    },
    (request, response) => {
      request.on('error', () => response.destroy())
      response.on('error', () => response.destroy())
      handle(handler, request, response, times).catch(() => response.destroy())
    },
  )
  return {
    port: listening.port,
    close: async () => {
      const closed = listening.close()
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
}
