/**
 * The server side of gRPC streams on plain HTTP/2 (see bare.ts). grpc-js serves calls with a deadline or compression.
 */

import {
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  sensitiveHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import type { StoreError } from '../../model/errors.ts'
import { MessageStream } from './bare.ts'
import { type FailedStatus, headersOf } from './status.ts'

/** An aborted stream is reset after this time if the peer does not read the status. */
const resetDelayMs = 1000

/** True when the call can be served here. */
export function isPlainCall(headers: IncomingHttpHeaders): boolean {
  const type = headers['content-type']
  const encoding = headers['grpc-encoding']
  return (
    headers[':method'] === 'POST' &&
    (type === 'application/grpc' || type === 'application/grpc+proto') &&
    headers['grpc-timeout'] === undefined &&
    (encoding === undefined || encoding === 'identity')
  )
}

export interface BareServerCall {
  readonly messages: MessageStream
  /** Address of the caller, for logs. */
  readonly peer: string
  /** True once all messages and the status were passed to HTTP/2. */
  finished(): boolean
  /** Ends the stream with `status` at once, dropping what is queued. */
  abort(status: FailedStatus): void
}

/**
 * Accepts a call whose headers have arrived. `onBroken` reports a framing error, `onClose` the end of the stream, and
 * `holds` the buffered bytes of a partial message.
 */
export function acceptBare(
  stream: ServerHttp2Stream,
  onBroken: (error: StoreError) => void,
  onClose: () => void,
  holds: (bytes: number) => void,
): BareServerCall {
  let trailers: OutgoingHttpHeaders = { 'grpc-status': '0' }
  let finished = false
  stream.on('error', () => undefined) // 'close' follows
  stream.on('wantTrailers', () => stream.sendTrailers(trailers))
  stream.on('finish', () => {
    finished = true
  })
  stream.on('close', onClose)
  // Send headers at once, so that the caller knows that the stream was accepted.
  const headers = { ':status': 200, 'content-type': 'application/grpc+proto', 'grpc-accept-encoding': 'identity' }
  stream.respond({ ...headers, [sensitiveHeaders]: [] }, { waitForTrailers: true })
  const messages = new MessageStream(stream, onBroken, holds)
  const { remoteAddress, remotePort } = stream.session?.socket ?? {}
  return {
    messages,
    peer: `${remoteAddress}:${remotePort}`,
    finished: () => finished,
    abort: (status) => {
      messages.drop()
      if (stream.closed || stream.destroyed) return
      trailers = headersOf(status)
      stream.end()
      const timer = setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), resetDelayMs)
      timer.unref()
      stream.once('close', () => clearTimeout(timer))
    },
  }
}
