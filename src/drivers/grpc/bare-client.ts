/**
 * The client side of gRPC streams on plain HTTP/2 (see bare.ts), with one connection per address, flow and role.
 *
 * Bulk data flows only one way on a connection. Node.js stops reading an HTTP/2 connection while its writes are
 * blocked, so two processes that send each other megabytes on one connection would deadlock.
 *
 * A connection is discarded on an error, GOAWAY, a missed ping or a minute of idleness. Nothing is retried here.
 */

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
  sensitiveHeaders,
} from 'node:http2'
import type { Socket } from 'node:net'
import { Status } from '@grpc/grpc-js/build/src/constants.js'
import { Metadata } from '@grpc/grpc-js/build/src/metadata.js'
import { peerTimeout } from '../system/clock.ts'
import type { Timer } from '../../ports/clock.ts'
import { StoreError } from '../../model/errors.ts'
import { secretKeyHeader, sessionTokenHeader } from '../../model/access/security.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { type DialedCall, type Dialer, type DialOutcome, roleFor } from '../tls/dialer.ts'
import { alpn } from '../tls/peer.ts'
import { MessageStream } from './bare.ts'
import { isYoung, reusableUntilMs } from '../net/connection-reuse.ts'
import { errorOfDial, errorOfStatus } from './status.ts'
import { clientBulkBytes, lingerMs, type WindowPool } from './windows.ts'

const idleMs = 60_000
const keepaliveMs = 10_000
const keepaliveTimeoutMs = 5_000
const sessionMebibytesMax = 64

const requestHeaders = {
  ':method': 'POST',
  'content-type': 'application/grpc',
  te: 'trailers',
  'grpc-accept-encoding': 'identity',
}
/** Keeps the secret out of the header compression tables. */
const secretHeaders = { [sensitiveHeaders]: [secretKeyHeader, sessionTokenHeader] }

/** A connection's traffic: small messages both ways, bulk to the peer, or bulk from the peer. */
export type Flow = 'small' | 'up' | 'down'

interface Connection {
  readonly key: string
  readonly openedMs: number
  readonly reusableUntilMs: number
  /** Undefined while the dialer connects. */
  session: ClientHttp2Session | undefined
  /** Calls that wait for the dialer. */
  readonly waiting: Set<(result: ClientHttp2Session | Error) => void>
  cancelDial: (() => void) | undefined
  /** Receive window that it was granted; 0 for HTTP/2's own. */
  readonly windowBytes: number
  socket: Socket | undefined
  uses: number
  idleTimer: NodeJS.Timeout | undefined
  /** The failure reason, in the grpc-js wording that `errorOfStatus` parses. */
  failure: string | undefined
  connected: boolean
}

/** `closed` may be called more than once; only the first call counts. */
interface BareStreamEvents {
  accepted(): void
  closed(error: StoreError | undefined): void
}

interface BareStream extends DuplexEnd {
  readonly messages: MessageStream
  /** Call after all of the peer's messages are delivered. Only then is an OK status reported. */
  drained(): void
  /** Call when the peer does not answer. No further stream uses this connection. */
  abandon(): void
}

function isReusable({ session, reusableUntilMs: untilMs }: Connection): boolean {
  return session?.closed !== true && session?.destroyed !== true && performance.now() <= untilMs
}

export class BareConnections {
  readonly #windows: WindowPool
  readonly #dialer: Dialer | undefined
  /** Connections that accept new streams, by flow and address. */
  readonly #connections = new Map<string, Connection>()
  readonly #open = new Set<Connection>()

  /** Without `dialer`, connections are plain text. */
  constructor(windows: WindowPool, dialer: Dialer | undefined) {
    this.#windows = windows
    this.#dialer = dialer
  }

  #acquire(address: string, method: DialedCall, flow: Flow): Connection {
    const role = this.#dialer && roleFor(method)
    const key = `${flow} ${role} ${address} ${this.#dialer?.certificateId}`
    const known = this.#connections.get(key)
    if (known !== undefined && isReusable(known)) {
      known.uses++
      clearTimeout(known.idleTimer)
      return known
    }
    if (known?.uses === 0) this.#discard(known)
    const connection: Connection = {
      key,
      openedMs: performance.now(),
      reusableUntilMs: reusableUntilMs(address),
      session: undefined,
      waiting: new Set(),
      cancelDial: undefined,
      windowBytes: flow === 'down' ? this.#windows.take(clientBulkBytes) : 0,
      socket: undefined,
      uses: 1,
      idleTimer: undefined,
      failure: undefined,
      connected: false,
    }
    if (this.#dialer === undefined) this.#startSession(connection, `http://${address}`)
    else
      connection.cancelDial = this.#dialer.dial(
        { address, role, protocols: [alpn.http2] },
        this.#dialed(connection, address),
      )
    this.#connections.set(key, connection)
    this.#open.add(connection)
    return connection
  }

  #dialed(connection: Connection, address: string): DialOutcome {
    const failed = (error: Error): void => this.#discard(connection, error)
    return {
      failed,
      connected: ({ socket, tcp }) => {
        connection.socket = socket
        try {
          const session = this.#startSession(connection, `${socket === tcp ? 'http' : 'https'}://${address}`, socket)
          for (const start of connection.waiting) start(session)
        } catch (error) {
          failed(error as Error)
        }
      },
    }
  }

  /** Without `connected`, HTTP/2 opens the connection itself. */
  #startSession(connection: Connection, url: string, connected?: Socket): ClientHttp2Session {
    const { windowBytes } = connection
    const session = connect(url, {
      settings: { enablePush: false, ...(windowBytes > 0 && { initialWindowSize: windowBytes }) },
      maxSessionMemory: sessionMebibytesMax,
      ...(connected && { createConnection: () => connected }),
    })
    connection.session = session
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
    this.#ping(connection, session)
    return session
  }

  /** Sends keepalive pings until the connection closes. */
  #ping(connection: Connection, session: ClientHttp2Session): void {
    let unanswered: Timer | undefined
    const pings = setInterval(() => {
      if (session.destroyed || session.connecting) return
      unanswered ??= peerTimeout(keepaliveTimeoutMs, () => {
        connection.failure ??= 'the peer does not answer'
        this.#discard(connection)
      })
      session.ping(() => {
        unanswered?.cancel()
        unanswered = undefined
      })
    }, keepaliveMs)
    pings.unref()
    session.once('close', () => {
      clearInterval(pings)
      unanswered?.cancel()
      this.#discard(connection)
    })
  }

  #forget(connection: Connection): void {
    if (this.#connections.get(connection.key) === connection) this.#connections.delete(connection.key)
  }

  #release(connection: Connection): void {
    connection.uses--
    if (connection.uses > 0 || !this.#open.has(connection)) return
    const wanted = this.#connections.get(connection.key) === connection
    connection.idleTimer = setTimeout(() => this.#discard(connection), wanted ? idleMs : 0)
    connection.idleTimer.unref()
  }

  /** `error` goes to the calls that wait for the dialer. */
  #discard(connection: Connection, error?: Error): void {
    if (!this.#open.delete(connection)) return
    this.#forget(connection)
    clearTimeout(connection.idleTimer)
    this.#windows.giveBack(connection.windowBytes)
    const { session, socket } = connection
    connection.cancelDial?.()
    for (const start of connection.waiting) start(error ?? new Error('ETIMEDOUT'))
    session?.destroy()
    // Node.js keeps a destroyed session's socket open until the peer has read the pending writes.
    if (socket !== undefined) setTimeout(() => socket.destroy(), lingerMs).unref()
  }

  /**
   * Opens a stream to `path` at `address`. Throws only if the key is malformed or HTTP/2 throws. All other failures go to
   * `events.closed`, after this returns.
   */
  open(address: string, method: DialedCall, flow: Flow, doing: string, events: BareStreamEvents): BareStream {
    const { path } = method
    const key = this.#dialer?.keyHeaders(path)
    const connection = this.#acquire(address, method, flow)
    const call = new ClientCall(doing, events)
    const start = (session: ClientHttp2Session): void => {
      const stream = session.request({ ...requestHeaders, ':path': path, ...(key && { ...key, ...secretHeaders }) })
      call.attach(stream, connection)
      stream.once('close', () => this.#release(connection))
    }
    const stopWaiting = (): void => {
      if (connection.waiting.delete(dialed)) this.#release(connection)
    }
    const dialed = (result: ClientHttp2Session | Error): void => {
      const failed = (cause: Error): void => {
        stopWaiting()
        events.closed(errorOfDial(cause, doing))
      }
      if (result instanceof Error) return failed(result)
      try {
        start(result)
        connection.waiting.delete(dialed)
      } catch (error) {
        failed(error as Error)
      }
    }
    const cancel = (): void => {
      if (connection.waiting.has(dialed))
        queueMicrotask(() => events.closed(new StoreError('CANCELLED', `${doing}: cancelled`)))
      stopWaiting()
      call.cancel()
    }
    try {
      if (connection.session === undefined) connection.waiting.add(dialed)
      else start(connection.session)
    } catch (error) {
      this.#release(connection)
      throw error
    }
    return {
      messages: call.messages,
      abort: ({ code }) => {
        // The caller found the peer silent. When it returns, a new connection works long before TCP retransmits on this one.
        const isSilent = code === 'TIMEOUT' || code === 'UNAVAILABLE'
        if (isSilent && !isYoung(connection.openedMs)) this.#forget(connection)
        cancel()
      },
      receivedBytes: () => call.messages.arrivedBytes,
      drained: () => call.drained(),
      abandon: () => {
        // On a bulk connection the answer may only be queued behind other streams' data.
        if (flow === 'small') this.#discard(connection)
        else this.#forget(connection)
        cancel()
      },
    }
  }

  close(): void {
    for (const connection of this.#open) this.#discard(connection)
  }
}

class ClientCall {
  readonly messages: MessageStream
  #stream: ClientHttp2Stream | undefined
  readonly #doing: string
  readonly #events: BareStreamEvents
  #succeeded = false
  #drained = false

  constructor(doing: string, events: BareStreamEvents) {
    this.#doing = doing
    this.#events = events
    this.messages = new MessageStream(undefined, (error) => {
      events.closed(error)
      this.cancel()
    })
  }

  attach(stream: ClientHttp2Stream, connection: Connection): void {
    this.#stream = stream
    this.messages.attach(stream)
    stream.on('response', (headers) => {
      const status = headers['grpc-status']
      // A refused connection says nothing about what the peer supports.
      if (Number(status) !== Status.UNAUTHENTICATED) this.#events.accepted()
      if (status !== undefined) this.#ended(headers)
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
      const cancelled = stream.rstCode === constants.NGHTTP2_CANCEL && connection.session?.destroyed === false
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
    this.#stream?.close(constants.NGHTTP2_CANCEL)
  }

  #settle(): void {
    if (!this.#succeeded || !this.#drained) return
    this.#events.closed(undefined)
    // The call is over, even if this side has not finished sending.
    if (this.#stream?.writableEnded === false) this.#stream.close(constants.NGHTTP2_NO_ERROR)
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
