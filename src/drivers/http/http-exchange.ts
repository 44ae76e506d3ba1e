/** One request and its answer on a server of http-web.ts. An event is dropped if the reader's buffer is full. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Duplex } from 'node:stream'
import { merged } from '../../base/merged.ts'
import { StoreError } from '../../model/errors.ts'
import type { FeedReader, RawWebRequest, WebAnswer, WebBody, WebFeed, WebStream } from '../../ports/web.ts'
import { type BodyTimes, type OutgoingBody, requestBody, sendBody, writeBytesMax } from './http-bodies.ts'
import { tlsVersionOf } from '../../model/access/security.ts'
import { watchReader } from '../net/reader-watch.ts'

/** Pipelined requests of one connection. */
const requestsMax = 16
/** How long an unread body is discarded after the answer. Closing at once could lose the answer in a TCP reset. */
const lingerMs = 2000
/** Shared, because capturing a stack would cost more than the rest of a small request. */
const endedReason = new StoreError('CANCELLED', 'the HTTP request has ended')

function serveFeed(feed: WebFeed, response: ServerResponse, { stallMs }: BodyTimes): void {
  // A pipelined request may never get the socket, and Node would not report its close.
  if (response.socket === null) {
    response.destroy()
    return
  }
  // nginx would hold the events back until its buffer is full.
  const unbuffered = { 'cache-control': 'no-store', 'x-accel-buffering': 'no' }
  response.writeHead(200, { ...feed.headers, 'content-type': 'text/event-stream', ...unbuffered })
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

function discardRest(request: IncomingMessage): void {
  // A reader that has stopped would pause the request again.
  request.removeAllListeners('data').resume()
  if (request.complete) return
  setTimeout(() => {
    if (!request.complete) request.socket.destroy()
  }, lingerMs).unref()
}

/**
 * Node pauses its parser at a request that arrives before the previous answer is written. A client that does not pipeline
 * can be that fast. TLS still delivers the records that it has read, and the paused parser then breaks the connection
 * with HPE_PAUSED. `requestsMax` limits pipelining instead.
 */
function keepParsing(socket: Duplex & { _paused?: boolean }): void {
  if (socket._paused !== true) return
  socket._paused = false
  socket.resume()
}

/** The unanswered requests of each connection. Node does not report the close of a pipelined one. */
const unanswered = new WeakMap<Duplex, Set<Exchange>>()

export function lastUnanswered(socket: Duplex): Exchange | undefined {
  return [...(unanswered.get(socket) ?? [])].at(-1)
}

function exchangesOf(socket: Duplex): Set<Exchange> {
  const known = unanswered.get(socket)
  if (known !== undefined) return known
  const exchanges = new Set<Exchange>()
  unanswered.set(socket, exchanges)
  socket.once('close', () => exchanges.forEach((exchange) => exchange.end()))
  return exchanges
}

/** For each connection, a controller that has not aborted and that no request uses. */
const spareControllers = new WeakMap<Duplex, AbortController>()

export interface ExchangeOptions {
  readonly times: BodyTimes
  /**
   * The signal of a request that ends normally does not abort, and the next request of the connection gets it. Creating,
   * aborting and collecting a signal costs a tenth of a small request.
   */
  readonly reusesSignals: boolean
  readonly awaitsContinue: boolean
}

export class Exchange implements RawWebRequest {
  readonly method: string
  readonly target: string
  readonly rawHeaders: readonly string[]
  readonly from: string
  readonly isTls: boolean
  readonly tlsVersion: string | undefined
  readonly body: WebBody
  readonly signal: AbortSignal
  readonly request: IncomingMessage
  readonly #response: ServerResponse
  readonly #times: BodyTimes
  readonly #ended: AbortController
  readonly #reusesSignal: boolean
  readonly #siblings: Set<Exchange>
  #awaitsContinue: boolean
  #listener: ((isSent: boolean) => void) | undefined
  #stopWatching: (() => void) | undefined

  constructor(request: IncomingMessage, response: ServerResponse, options: ExchangeOptions) {
    const { socket } = request
    const { times } = options
    this.#ended = spareControllers.get(socket) ?? new AbortController()
    spareControllers.delete(socket)
    this.#reusesSignal = options.reusesSignals
    this.method = request.method ?? 'GET'
    this.target = request.url ?? '/'
    this.rawHeaders = request.rawHeaders
    this.from = socket.remoteAddress ?? ''
    this.isTls = 'encrypted' in socket
    this.tlsVersion = this.isTls ? tlsVersionOf((socket as TLSSocket).getProtocol()) : undefined
    this.signal = this.#ended.signal
    // A client that waits for "100 Continue" sends no body if the handler refuses the request.
    this.body = requestBody(request, this.signal, times, () => this.proceed())
    this.request = request
    this.#response = response
    this.#times = times
    this.#awaitsContinue = options.awaitsContinue
    this.#siblings = exchangesOf(socket).add(this)
    const destroy = (): void => void response.destroy()
    request.on('error', destroy)
    response.on('error', destroy).on('close', () => this.end())
    if (this.#siblings.size > requestsMax) socket.destroy()
    else if (this.isTls) keepParsing(socket)
  }

  proceed(): void {
    if (this.#awaitsContinue) this.#response.writeContinue()
    this.#awaitsContinue = false
  }

  onEnd(listener: (isSent: boolean) => void): void {
    this.#listener = listener
  }

  closeAfterAnswer(): void {
    this.#response.shouldKeepAlive = false
  }

  end(): void {
    if (!this.#siblings.delete(this)) return
    this.#stopWatching?.()
    const { socket, complete } = this.request
    const isSent = this.#response.writableFinished
    if (this.#reusesSignal && isSent && complete && !socket.destroyed) spareControllers.set(socket, this.#ended)
    else this.#ended.abort(endedReason)
    this.#listener?.(isSent)
  }

  /** Never rejects. `isLast` tells whether the connection should close after the answer. */
  async run(
    handler: (exchange: Exchange) => Promise<WebAnswer | WebStream>,
    isLast: (socket: Socket) => boolean,
  ): Promise<void> {
    const response = this.#response
    if (this.request.socket.destroyed) return
    try {
      const answer = await handler(this)
      if (isLast(this.request.socket)) this.closeAfterAnswer()
      if (!this.signal.aborted) await this.#send(answer)
    } catch {
      // The peer is gone, a download failed, or the handler has a bug; it normally returns errors as responses.
      if (response.headersSent) response.destroy()
      else response.writeHead(500).end()
    }
    discardRest(this.request)
  }

  #send(answer: WebAnswer | WebStream): Promise<void> | void {
    const response = this.#response
    if ('open' in answer) return serveFeed(answer, response, this.#times)
    // Node would encode the headers as UTF-8 if it sent them together with text.
    const content =
      'pieces' in answer ? answer : typeof answer.body === 'string' ? Buffer.from(answer.body) : answer.body
    const body: OutgoingBody = 'pieces' in content ? content : { pieces: [content], length: content.length }
    const { status, headers } = answer
    const hasNoBody = status === 204 || status === 304
    // The length comes last, because Node re-encodes a Content-Disposition that follows it.
    const hasLength = body.length !== undefined && !hasNoBody
    response.writeHead(status, hasLength ? merged(headers, { 'content-length': body.length }) : headers)
    if (this.method === 'HEAD' || hasNoBody) response.end()
    else if ('pieces' in content || content.length > writeBytesMax)
      return sendBody(response, body, this.signal, this.#times)
    else response.end(content)
    if (response.writableLength === 0) return
    this.#stopWatching = watchReader(this.request.socket, this.#times.stallMs, () => response.destroy())
  }
}
