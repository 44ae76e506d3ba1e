/** Workarounds for grpc-js and Node server behaviour that breaks or confuses third-party clients. */

import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import type { Outcome } from '../../model/errors.ts'
import { messageTooLong } from './bare.ts'
import { headersOf, statusOf } from './status.ts'

const timerMaxMs = 2 ** 31 - 1
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000 }

/** Drops a deadline beyond the timer range (24 days), because grpc-js would end the call at once. */
export function dropFarDeadline(headers: IncomingHttpHeaders): void {
  const [, count, unit = ''] = /^(\d{1,8})([HMS])$/.exec(String(headers['grpc-timeout'])) ?? []
  if (Number(count) * (unitMs[unit] ?? 0) > timerMaxMs) delete headers['grpc-timeout']
}

const tooLong = /^Received message (?:larger than max \((\d+)|that decompresses to a size larger than)/

function explained(headers: OutgoingHttpHeaders | undefined, outcome: Outcome): OutgoingHttpHeaders | undefined {
  const message = headers?.['grpc-message']
  const found = typeof message === 'string' ? tooLong.exec(decodeURI(message)) : null
  if (found === null) return headers
  return { ...headers, ...headersOf(statusOf(messageTooLong(Number(found[1] ?? 0), 'receive', outcome))) }
}

/**
 * grpc-js rejects an oversized message with RESOURCE_EXHAUSTED. That status means OVERLOADED here, so a client would
 * retry forever. This rewrites it to INVALID_ARGUMENT.
 */
export function explainRefusals(stream: ServerHttp2Stream): void {
  const respond = stream.respond.bind(stream)
  const sendTrailers = stream.sendTrailers.bind(stream)
  // No response has started, so the rejected message was the call's only one.
  stream.respond = (headers, options) => respond(explained(headers as OutgoingHttpHeaders, 'definite'), options)
  stream.sendTrailers = (headers) => sendTrailers(explained(headers, 'unknown') ?? headers)
}

/** The answer to an HTTP/1.1 request, where Node would send an HTTP/2 frame. */
export function answerToHttp1(httpPort: number | undefined, isTls: boolean): string {
  const other = httpPort === undefined ? '' : `; /livez, /readyz and /metrics are on port ${httpPort}`
  const text = `this port speaks gRPC, which is HTTP/2 ${isTls ? 'over' : 'without'} TLS${other}\n`
  const head = ['HTTP/1.1 505 HTTP Version Not Supported', 'content-type: text/plain', `content-length: ${text.length}`]
  return [...head, 'connection: close', '', text].join('\r\n')
}
