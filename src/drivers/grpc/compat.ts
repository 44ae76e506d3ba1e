/**
 * What the servers of grpc-js and Node get wrong, or say too little about, for clients that others wrote.
 */

import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import type { Outcome } from '../../model/errors.ts'
import { messageTooLong } from './bare.ts'
import { headersOf, statusOf } from './status.ts'

const timerMaxMs = 2 ** 31 - 1
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000 }

/** A deadline that no timer reaches (24 days) is none. grpc-js would end the call at once. */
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
 * A message above the bound is refused by grpc-js itself, with RESOURCE_EXHAUSTED: that is how we say OVERLOADED, and who heeds it
 * would send the same again for ever.
 */
export function explainRefusals(stream: ServerHttp2Stream): void {
  const respond = stream.respond.bind(stream)
  const sendTrailers = stream.sendTrailers.bind(stream)
  // Without an answer so far it is the only message of its call.
  stream.respond = (headers, options) => respond(explained(headers as OutgoingHttpHeaders, 'definite'), options)
  stream.sendTrailers = (headers) => sendTrailers(explained(headers, 'unknown') ?? headers)
}

/** Answers HTTP/1.1, which Node would answer with a frame of HTTP/2; undefined when the first bytes are none. */
export function answerToHttp1(first: Buffer, httpPort: number | undefined): string | undefined {
  if (!/^(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|CONNECT|TRACE) /.test(first.toString('latin1', 0, 8)))
    return undefined
  const other = httpPort === undefined ? '' : `; /livez, /readyz and /metrics are on port ${httpPort}`
  const text = `this port speaks gRPC, which is HTTP/2 without TLS${other}\n`
  const head = ['HTTP/1.1 505 HTTP Version Not Supported', 'content-type: text/plain', `content-length: ${text.length}`]
  return [...head, 'connection: close', '', text].join('\r\n')
}
