/**
 * The client's end of gRPC streams straight on HTTP/2 (why: bare.ts): a pool of connections, one for each kind of
 * traffic with an address, and the status that a call ended with.
 *
 * Bulk goes one way on a connection. Node.js reads nothing from an HTTP/2 connection while it waits for the peer to take what it
 * writes: two of its programs that had megabytes for each other on one would wait for ever.
 *
 * A connection that breaks, or is told to go away, is thrown away and the next stream makes a new one; nothing is retried
 * here. One that nobody used for a minute is closed. A peer that stops answering pings is given up.
 */

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from 'node:http2'
import type { Socket } from 'node:net'
import { Metadata, status as Status } from '@grpc/grpc-js'
import type { StoreError } from '../../model/errors.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { MessageStream } from './bare.ts'
import { errorOfStatus } from './status.ts'
import { clientBulkBytes, lastWordsMs, type WindowPool } from './windows.ts'

const idleMs = 60_000
const keepaliveMs = 10_000
const keepaliveTimeoutMs = 5_000
const sessionMebibytesMax = 64

/** What a connection is for: small messages both ways, or bulk to the peer, or bulk from there. */
export type Flow = 'small' | 'up' | 'down'

interface Connection {
  readonly key: string
  readonly session: ClientHttp2Session
  /** Receive window that it was granted. */
  readonly windowBytes: number
  /** Once it is connected. */
  socket: Socket | undefined
  uses: number
  idleTimer: NodeJS.Timeout | undefined
  /** Why it broke, in grpc-js's words, which errorOfStatus knows. */
  failure: string | undefined
  connected: boolean
}

/** What a bare stream tells its owner; `closed` may come more than once, the first one counts. */
interface BareStreamEvents {
  /** The peer took the stream. */
  accepted(): void
  closed(error: StoreError | undefined): void
}

interface BareStream extends DuplexEnd {
  readonly messages: MessageStream
  /** To be called when everything the peer sent was delivered: its status counts only then. */
  drained(): void
  /** The peer does not answer: no other stream is opened on this connection. */
  giveUp(): void
}

/** Connections for bare streams. */
export class BareConnections {
  readonly #windows: WindowPool
  /** Those that take new streams, by flow and address. */
  readonly #connections = new Map<string, Connection>()
  readonly #open = new Set<Connection>()

  /** `windows`: receive windows to grant from. */
  constructor(windows: WindowPool) {
    this.#windows = windows
  }

  #acquire(address: string, flow: Flow): Connection {
    const key = `${flow} ${address}`
    const known = this.#connections.get(key)
    if (known !== undefined && !known.session.closed && !known.session.destroyed) {
      known.uses++
      clearTimeout(known.idleTimer)
      return known
    }
    const connection = this.#connect(address, key, flow === 'down' ? this.#windows.take(clientBulkBytes) : 0)
    this.#connections.set(key, connection)
    this.#open.add(connection)
    return connection
  }

  /** `windowBytes`: 0 for HTTP/2's own window. */
  #connect(address: string, key: string, windowBytes: number): Connection {
    const session = connect(`http://${address}`, {
      settings: { enablePush: false, ...(windowBytes > 0 && { initialWindowSize: windowBytes }) },
      maxSessionMemory: sessionMebibytesMax,
    })
    const connection: Connection = {
      key,
      session,
      windowBytes,
      socket: undefined,
      uses: 1,
      idleTimer: undefined,
      failure: undefined,
      connected: false,
    }
    session.on('connect', (_session, socket) => {
      connection.connected = true
      connection.socket = socket
      if (windowBytes > 0 && !session.destroyed) session.setLocalWindowSize(windowBytes)
    })
    session.on('error', (error: NodeJS.ErrnoException) => {
      const reason = error.code ?? error.message
      connection.failure ??= connection.connected ? reason : `No connection established. Last error: ${reason}`
    })
    session.on('goaway', () => this.#forget(connection))
    this.#ping(connection)
    return connection
  }

  /** Asks for signs of life until the connection is closed. */
  #ping(connection: Connection): void {
    const { session } = connection
    let unanswered: NodeJS.Timeout | undefined
    const pings = setInterval(() => {
      if (session.destroyed || session.connecting) return
      unanswered ??= setTimeout(() => {
        connection.failure ??= 'the peer does not answer'
        this.#discard(connection)
      }, keepaliveTimeoutMs)
      session.ping(() => {
        clearTimeout(unanswered)
        unanswered = undefined
      })
    }, keepaliveMs)
    pings.unref()
    session.once('close', () => {
      clearInterval(pings)
      clearTimeout(unanswered)
      this.#discard(connection)
    })
  }

  #forget(connection: Connection): void {
    if (this.#connections.get(connection.key) === connection) this.#connections.delete(connection.key)
  }

  #release(connection: Connection): void {
    connection.uses--
    if (connection.uses > 0 || connection.session.destroyed) return
    const wanted = this.#connections.get(connection.key) === connection
    connection.idleTimer = setTimeout(() => this.#discard(connection), wanted ? idleMs : 0)
    connection.idleTimer.unref()
  }

  /** Ends a connection, whatever it is doing. */
  #discard(connection: Connection): void {
    if (!this.#open.delete(connection)) return
    this.#forget(connection)
    clearTimeout(connection.idleTimer)
    this.#windows.giveBack(connection.windowBytes)
    const { session, socket } = connection
    session.destroy()
    // Node.js keeps the socket of a session that is destroyed until the peer has taken what is being written.
    if (socket !== undefined) setTimeout(() => socket.destroy(), lastWordsMs).unref()
  }

  /**
   * Opens a stream to `path` at `address`, on a connection for `flow`. Throws when HTTP/2 does, at once; else it fails only by
   * `events.closed`, and not before this returns.
   */
  open(address: string, path: string, flow: Flow, doing: string, events: BareStreamEvents): BareStream {
    const connection = this.#acquire(address, flow)
    const stream = this.#request(connection, path)
    const call = new ClientCall(stream, connection, doing, events)
    stream.once('close', () => this.#release(connection))
    return {
      messages: call.messages,
      abort: () => call.cancel(),
      receivedBytes: () => call.messages.arrivedBytes,
      drained: () => call.drained(),
      giveUp: () => {
        // Behind bulk that others fetch the answer may only be late.
        if (flow === 'small') this.#discard(connection)
        else this.#forget(connection)
        call.cancel()
      },
    }
  }

  #request(connection: Connection, path: string): ClientHttp2Stream {
    try {
      return connection.session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
        'grpc-accept-encoding': 'identity',
      })
    } catch (error) {
      this.#release(connection)
      throw error
    }
  }

  close(): void {
    for (const connection of this.#open) this.#discard(connection)
  }
}

/** Follows one call to its end. */
class ClientCall {
  readonly messages: MessageStream
  readonly #stream: ClientHttp2Stream
  readonly #doing: string
  readonly #events: BareStreamEvents
  #succeeded = false
  #drained = false

  constructor(stream: ClientHttp2Stream, connection: Connection, doing: string, events: BareStreamEvents) {
    this.#stream = stream
    this.#doing = doing
    this.#events = events
    this.messages = new MessageStream(stream, (error) => {
      events.closed(error)
      this.cancel()
    })
    stream.on('response', (headers) => {
      events.accepted()
      if (headers['grpc-status'] !== undefined) this.#ended(headers)
      else if (headers[':status'] !== 200) this.#failed(Status.UNAVAILABLE, `HTTP status ${headers[':status']}`)
    })
    stream.on('trailers', (headers: IncomingHttpHeaders) => this.#ended(headers))
    let cause: string | undefined
    stream.on('error', (error) => {
      cause = codeOf(error.cause) // 'close' follows
    })
    stream.on('close', () => {
      // After an OK status the call ends when its reader has taken the remaining messages.
      if (this.#succeeded) return
      if (!connection.connected) connection.failure ??= `No connection established. Last error: ${cause}`
      const refused = stream.rstCode === constants.NGHTTP2_REFUSED_STREAM ? 'the peer refused the stream' : undefined
      const cancelled = stream.rstCode === constants.NGHTTP2_CANCEL && !connection.session.destroyed
      const reason = connection.failure ?? refused ?? `the connection broke (RST_STREAM code ${stream.rstCode})`
      this.#failed(cancelled ? Status.CANCELLED : Status.UNAVAILABLE, reason)
    })
  }

  drained(): void {
    this.#drained = true
    this.#settle()
  }

  cancel(): void {
    this.messages.drop()
    this.#stream.close(constants.NGHTTP2_CANCEL)
  }

  #settle(): void {
    if (!this.#succeeded || !this.#drained) return
    this.#events.closed(undefined)
    // The call is over, whatever this side had left to say.
    if (!this.#stream.writableEnded) this.#stream.close(constants.NGHTTP2_NO_ERROR)
  }

  #ended(headers: IncomingHttpHeaders): void {
    const code = Number(headers['grpc-status'] ?? Status.UNKNOWN)
    if (code === Status.OK) {
      this.#succeeded = true
      this.messages.complete()
      this.#settle()
      return
    }
    const details = decoded(String(headers['grpc-message'] ?? ''))
    this.#events.closed(errorOfStatus({ code, details, metadata: Metadata.fromHttp2Headers(headers) }, this.#doing))
    this.messages.drop()
  }

  #failed(code: number, details: string): void {
    this.#events.closed(errorOfStatus({ code, details }, this.#doing))
  }
}

/** The system's code of an error, where it has one. */
function codeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException | undefined)?.code
}

function decoded(text: string): string {
  try {
    return decodeURI(text)
  } catch {
    return text
  }
}
