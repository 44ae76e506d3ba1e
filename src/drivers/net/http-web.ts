/**
 * HTTP for browser front ends, with buffered requests and server-sent events. Request bodies are limited. An event is
 * dropped if the reader's buffer is full, and a reader that stalls for 30 s is disconnected.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { StoreError } from '../../model/errors.ts'
import type { FeedReader, WebAnswer, WebFeed, WebHandler, WebRequest } from '../../ports/web.ts'
import { type HttpServer, listenHttp } from './http-listen.ts'

const connectionsMax = 128
const bodyBytesMax = 16 * 1024
const stalledMs = 30_000

/** The body; undefined when it is longer than allowed. */
async function readBody(request: IncomingMessage): Promise<Uint8Array | undefined> {
  const pieces: Buffer[] = []
  let bytes = 0
  // An oversized request still gets a response, so the connection must outlive the loop.
  for await (const piece of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    bytes += piece.length
    if (bytes > bodyBytesMax) return undefined
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

function webRequest(request: IncomingMessage, body: Uint8Array): WebRequest {
  const headers: Record<string, string | undefined> = {}
  for (const [name, value] of Object.entries(request.headers)) {
    headers[name] = Array.isArray(value) ? value.join(', ') : value
  }
  const url = request.url ?? '/'
  const at = url.indexOf('?')
  return {
    method: request.method === 'HEAD' ? 'GET' : (request.method ?? 'GET'),
    path: at < 0 ? url : url.slice(0, at),
    query: new URLSearchParams(at < 0 ? '' : url.slice(at + 1)),
    headers,
    body,
  }
}

function serveFeed(feed: WebFeed, response: ServerResponse): void {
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
      if (response.destroyed) return false
      if (response.writableNeedDrain) {
        if (performance.now() - takenMs > stalledMs) response.destroy()
        return false
      }
      takenMs = performance.now()
      response.write(`event: ${event}\ndata: ${json}\n\n`)
      return true
    },
    end: () => {
      response.end()
    },
  }
  const closed = feed.open(reader)
  response.once('close', closed)
}

function serve(answer: WebAnswer, response: ServerResponse): void {
  if ('open' in answer) {
    serveFeed(answer, response)
    return
  }
  const body = typeof answer.body === 'string' ? Buffer.from(answer.body) : answer.body
  response.writeHead(answer.status, { ...answer.headers, 'content-length': body.length })
  response.end(body)
}

async function handle(handler: WebHandler, request: IncomingMessage, response: ServerResponse): Promise<void> {
  try {
    const body = await readBody(request)
    if (body === undefined) {
      response.writeHead(413, { connection: 'close' })
      response.end()
      return
    }
    const answer = await handler(webRequest(request, body))
    if (!response.destroyed) serve(answer, response)
  } catch {
    // The browser disconnected, or the handler has a bug; it normally returns errors as responses.
    if (response.headersSent) response.destroy()
    else response.writeHead(500).end()
  }
}

/** Listens on `host`:`port` (port 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export async function listenWeb(host: string, port: number, handler: WebHandler): Promise<HttpServer> {
  // Node binds an empty host to all interfaces, so --listen "$UNSET" would expose the server.
  if (host === '')
    throw new StoreError('USAGE', 'listen for browsers: the address is empty: give for example 127.0.0.1')
  const use = { purpose: 'browsers', whenTaken: ': give another --port', connectionsMax }
  return await listenHttp(host, port, use, (request, response) => {
    request.on('error', () => response.destroy())
    response.on('error', () => response.destroy())
    handle(handler, request, response).catch(() => response.destroy())
  })
}
