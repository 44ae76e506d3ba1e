/** Applies the state of a connection (drivers/front) to its HTTP/2 streams, and tells handlers who calls. */

import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import { accessLimits } from '../../model/access/rules.ts'
import type { StoreError } from '../../model/errors.ts'
import { sessionLimits } from '../../model/access/identity.ts'
import {
  accessKeyHeader,
  type Credentials,
  decodeKeyHeader,
  secretKeyHeader,
  sessionTokenHeader,
} from '../../model/access/security.ts'
import type { Connection } from '../front/connection.ts'
import { headersOf, statusOf } from './status.ts'

/** A refused connection stays open this long, so that the calls that are on their way learn the reason too. */
const refusedMs = 1000
/** A stream that can turn a short request into megabytes counts as this many. */
const costlyStreams = 32
/** Longer than any key id or secret. */
const keyCharactersMax = accessLimits.secretBytesMax + 1

const connections = new WeakMap<ServerHttp2Stream, Connection>()
const refused = new WeakSet<Connection>()

/** Undefined on a port without security. */
export function connectionOf(stream: ServerHttp2Stream | undefined): Connection | undefined {
  return stream && connections.get(stream)
}

/** The access key in a call's metadata. If one half is missing it is empty, so that the key is rejected. */
export function credentialsOf(header: (name: string) => unknown): Credentials | undefined {
  const [id, secret] = [header(accessKeyHeader), header(secretKeyHeader)]
  if (id === undefined && secret === undefined) return undefined
  const text = (value: unknown): string =>
    typeof value === 'string' ? decodeKeyHeader(value).slice(0, keyCharactersMax) : ''
  const key = { accessKeyId: text(id), secretAccessKey: text(secret) }
  const token = header(sessionTokenHeader)
  return typeof token === 'string' ? { ...key, sessionToken: token.slice(0, sessionLimits.tokenLengthMax + 1) } : key
}

/** False if the stream was answered with its connection's refusal. Call it before the stream is read. */
export function admit(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, connection: Connection): boolean {
  const { allowance } = connection
  if (allowance !== undefined) {
    const isCompressed = (headers['grpc-encoding'] ?? 'identity') !== 'identity'
    const count = isCompressed || String(headers[':path']).startsWith('/grpc.reflection.') ? costlyStreams : 1
    allowance.streams(count)
    stream.once('close', () => allowance.streams(-count))
    // A 'data' listener would start the flow before the handler is ready.
    const push = stream.push.bind(stream)
    stream.push = (frame: Buffer | null) => {
      const wantsMore = push(frame)
      connection.allowance?.received()
      return wantsMore
    }
  }
  if (connection.refusal !== undefined) {
    refuse(stream, connection, connection.refusal)
    return false
  }
  connections.set(stream, connection)
  return true
}

function refuse(stream: ServerHttp2Stream, connection: Connection, error: StoreError): void {
  stream.on('error', () => undefined) // 'close' follows
  const headers = { ':status': 200, 'content-type': 'application/grpc+proto', ...headersOf(statusOf(error)) }
  stream.respond(headers, { endStream: true })
  stream.resume()
  if (refused.has(connection)) return
  refused.add(connection)
  // The caller needs a new connection to show a renewed certificate.
  setTimeout(() => connection.drain(), refusedMs).unref()
}
