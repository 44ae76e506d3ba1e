/**
 * HTTP/2 receive windows, and other uses of grpc-js internals. Review this file when upgrading grpc-js.
 *
 * A bulk stream moves 250-390 MB/s with the default 64 KiB window, and over 1,100 MB/s with 16 MiB. grpc-js has a
 * window option only for clients, so server sessions are reached through `Server.http2Servers`.
 *
 * Node replenishes the connection window as soon as bytes arrive, so a peer can make us buffer (streams) x (initial
 * window). `WindowPool` limits that product for the process. A session gets a grant when a bulk or Raft stream opens,
 * shares it among its streams, and returns it when the last such stream closes. See also request-memory.ts.
 *
 * Assumptions, tested in test/drivers/grpc/windows.test.ts: after bindAsync, `server.http2Servers` is a Map keyed by
 * http2 servers, each with one 'stream' listener. A server stream has `call.sendStatus` and `call.stream`.
 */

import {
  constants,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Server } from '@grpc/grpc-js'
import { limits } from '../../model/limits.ts'
import { createPartialBudget, joinWhilePaused, type PartialBudget, watchPieces } from './request-memory.ts'
import type { FailedStatus } from './status.ts'
import { dropFarDeadline, explainRefusals } from './compat.ts'
import { admit } from './admission.ts'
import type { Connection } from '../front/connection.ts'
import { Front, type FrontOptions } from '../front/front.ts'
import type { LaneHandler } from '../lane/server.ts'

/** HTTP/2's own initial window; a stream never gets less. */
const smallestBytes = 65_535
/** Window of a bulk stream that is alone on its connection. Larger windows measured no faster. */
const bulkBytes = 16 * 1024 * 1024
/** Window of a Raft connection. A whole batch of entries fits, so the sender does not wake every 64 KiB. */
const messagesBytes = 2 * 1024 * 1024
const messagesPath = '/holdfast.v1.Raft/Messages'
/** A grant below this would not be worth a settings frame. */
const grantBytesMin = 256 * 1024
/** An aborted stream is reset after this time if the peer does not read the status. */
const resetDelayMs = 1000
/** Time for a destroyed session to send its last frames before the socket is closed. */
export const lingerMs = 100

/** The receive window budget of a process, in bytes. */
export class WindowPool {
  #left: number

  constructor(totalBytes: number = limits.windowBytesMax) {
    this.#left = totalBytes
  }

  get left(): number {
    return this.#left
  }

  /**
   * Grants up to `wantedBytes`, but at most a quarter of the remainder, so that later connections get some too. Returns
   * 0 if too little is left. The caller must return the grant.
   */
  take(wantedBytes: number): number {
    const granted = Math.min(wantedBytes, Math.floor(this.#left / 4))
    if (granted < grantBytesMin) return 0
    this.#left -= granted
    return granted
  }

  giveBack(grantedBytes: number): void {
    this.#left += grantedBytes
  }
}

/** The pool of this process, shared by its server and its clients. */
export const processWindows: WindowPool = new WindowPool()

/** The window that a client requests for a download connection. */
export const clientBulkBytes: number = bulkBytes

/** Window of each stream when `streams` share `grantBytes`; moves in powers of two, so that it seldom changes. */
function windowFor(grantBytes: number, streams: number): number {
  const shares = 2 ** Math.ceil(Math.log2(Math.max(1, streams)))
  return Math.max(smallestBytes, Math.floor(grantBytes / shares))
}

/** Keeps the windows of one session within its grant. */
class SessionWindows {
  readonly #session: ServerHttp2Session
  readonly #pool: WindowPool
  readonly #connection: Connection | undefined
  /** The window that the latest wide stream asked for. */
  #wantedBytes = 0
  #grantBytes = 0
  #windowBytes = smallestBytes
  #streams = 0
  /** Open streams that want a large window. */
  #wideStreams = 0
  /** The peer has not yet acknowledged the last SETTINGS frame. */
  #awaitingAck = false

  constructor(session: ServerHttp2Session, pool: WindowPool, connection: Connection | undefined) {
    this.#session = session
    this.#connection = connection
    // Deferred: the caller may be authenticated while Node.js is closing one of the session's streams.
    if (connection !== undefined) connection.onUnlimited = () => setImmediate(() => this.#grow())
    this.#pool = pool
    session.once('close', () => this.#release())
  }

  /** `wantedBytes` is 0 for a stream that needs only the default window. */
  opened(stream: ServerHttp2Stream, wantedBytes: number): void {
    const wide = wantedBytes > 0
    this.#streams += 1
    if (wide) this.#wideStreams += 1
    stream.once('close', () => {
      this.#streams -= 1
      if (wide) this.#wideStreams -= 1
      if (this.#wideStreams === 0) this.#release()
      this.#adjust()
    })
    if (wide) {
      this.#wantedBytes = wantedBytes
      this.#grow()
    } else this.#adjust()
  }

  /** An unauthenticated connection gets no grant, so that it cannot use up the pool. */
  #grow(): void {
    const mayTake = this.#wideStreams > 0 && this.#connection?.allowance === undefined && !this.#session.destroyed
    if (mayTake && this.#grantBytes === 0) this.#grantBytes = this.#pool.take(this.#wantedBytes)
    this.#adjust()
  }

  #release(): void {
    this.#pool.giveBack(this.#grantBytes)
    this.#grantBytes = 0
  }

  /**
   * Sends one window change at a time. Node destroys a session with more than ten unacknowledged SETTINGS frames, which
   * stream churn on a distant or busy peer would exceed.
   */
  #adjust(): void {
    const windowBytes = windowFor(this.#grantBytes, this.#streams)
    if (this.#awaitingAck || windowBytes === this.#windowBytes || this.#session.destroyed || this.#session.closed)
      return
    const grown = windowBytes > this.#windowBytes
    this.#windowBytes = windowBytes
    this.#awaitingAck = true
    this.#session.settings({ initialWindowSize: windowBytes }, () => {
      this.#awaitingAck = false
      this.#adjust()
    })
    // The connection's own window does not bound memory (see above); it only has to be no smaller than the streams'.
    if (grown) this.#session.setLocalWindowSize(Math.max(this.#grantBytes, smallestBytes))
  }
}

function isHttp2Server(value: unknown): value is Http2Server {
  return typeof value === 'object' && value !== null && 'listening' in value && 'on' in value
}

/** The http2 servers of a bound grpc-js server. Throws when grpc-js no longer keeps them where it did. */
function http2ServersOf(server: Server): Http2Server[] {
  const map = (server as unknown as { http2Servers?: unknown }).http2Servers
  const servers = map instanceof Map ? [...map.keys()].filter(isHttp2Server) : []
  if (servers.length === 0) throw new Error('grpc-js no longer keeps its http2 servers in Server.http2Servers')
  return servers
}

export interface ServerSessions {
  /** Breaks every connection. grpc-js's forceShutdown does so only while its channelz bookkeeping is on. */
  destroyAll(): void
  /** Resolves when their connections, which grpc-js does not know, have ended. */
  closeUnixSockets(): Promise<unknown>
}

/** Handles a stream that bypasses grpc-js. Reports the buffered bytes of a partial message to `holds`. */
export type BareHandler = (
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  holds: (bytes: number) => void,
) => void

interface ServerTraits extends FrontOptions {
  /** Limits over all streams; for tests. */
  readonly streamsMax?: number
  readonly unfinishedBytesMax?: number
  readonly unfinishedMs?: number
}

/** Routes streams to `bareFor` first and the rest to grpc-js. Refuses streams above `streamsMax`. */
function interceptStreams(
  http2Server: Http2Server,
  front: Front,
  bareFor: (headers: IncomingHttpHeaders) => BareHandler | undefined,
  budget: PartialBudget,
  { streamsMax = serverStreamsMax }: ServerTraits,
): void {
  const listeners = http2Server.listeners('stream')
  if (listeners.length !== 1) throw new Error('grpc-js no longer takes its streams by one listener of "stream"')
  http2Server.removeAllListeners('stream')
  let streams = 0
  http2Server.on('stream', (opened, headers, ...rest) => {
    const stream = opened as ServerHttp2Stream
    // The caller may have reset the stream before this event, and responding to it would throw.
    if (stream.closed || stream.destroyed) {
      stream.on('error', () => undefined)
      return
    }
    const connection = front.connectionOf(stream.session)
    const holds = (bytes: number): void => budget(stream, bytes, connection?.allowance !== undefined)
    if (connection !== undefined && !admit(stream, headers, connection)) return
    streams += 1
    stream.once('close', () => {
      streams -= 1
      holds(0)
    })
    if (streams > streamsMax) {
      stream.on('error', () => undefined) // Node also reports the refusal on this side
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return
    }
    joinWhilePaused(stream)
    dropFarDeadline(headers)
    const bare = bareFor(headers)
    if (bare !== undefined) {
      bare(stream, headers, holds)
      return
    }
    explainRefusals(stream)
    for (const listener of listeners) listener.call(http2Server, stream, headers, ...rest)
    // Must follow grpc-js, because the first 'data' listener starts the flow.
    watchPieces(stream, holds)
  })
}

/**
 * Hooks into a newly bound server. Windows grow for Raft and `bulkPaths` streams. Streams with a handler in `bareFor`
 * bypass grpc-js, and lane connections go to `laneHandlers`. A session error goes to `onSessionError` and ends only
 * that session.
 */
export function attachWindows(
  server: Server,
  bulkPaths: ReadonlySet<string>,
  pool: WindowPool,
  bareFor: (headers: IncomingHttpHeaders) => BareHandler | undefined,
  laneHandlers: ReadonlyMap<string, LaneHandler>,
  onSessionError: (error: Error) => void,
  traits: ServerTraits = {},
): ServerSessions {
  const open = new Set<ServerHttp2Session>()
  const sockets = new Set<Socket>()
  const fronts: Front[] = []
  for (const http2Server of http2ServersOf(server)) {
    const sessions = new WeakMap<object, SessionWindows>()
    http2Server.on('error', onSessionError)
    http2Server.on('sessionError', onSessionError)
    http2Server.on('session', (session) => {
      open.add(session)
      session.once('close', () => open.delete(session))
    })
    const budget = createPartialBudget(traits.unfinishedBytesMax, traits.unfinishedMs)
    const front = new Front(http2Server, laneHandlers, budget, onSessionError, traits)
    fronts.push(front)
    interceptStreams(http2Server, front, bareFor, budget, traits)
    http2Server.on('connection', (socket: Socket) => {
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
    })
    http2Server.on('stream', (stream, headers) => {
      const session = stream.session
      if (session === undefined || session.destroyed || front.connectionOf(session)?.refusal !== undefined) return
      let windows = sessions.get(session)
      if (windows === undefined) {
        windows = new SessionWindows(session as ServerHttp2Session, pool, front.connectionOf(session))
        sessions.set(session, windows)
      }
      const path = String(headers[':path'])
      const wantedBytes = bulkPaths.has(path) ? bulkBytes : path === messagesPath ? messagesBytes : 0
      windows.opened(stream as ServerHttp2Stream, wantedBytes)
    })
  }
  return {
    closeUnixSockets: () => Promise.all(fronts.map((front) => front.closeUnixSocket())),
    destroyAll: () => {
      for (const session of open) session.destroy()
      for (const front of fronts) front.destroyAll()
      // Node.js keeps a destroyed session's socket open until the peer has read the pending writes.
      setTimeout(() => {
        for (const socket of sockets) socket.destroy()
      }, lingerMs).unref()
    },
  }
}

/** Streams over all connections of a server. Each uses a measured 10 KiB, even when idle. */
const serverStreamsMax = 16_384

interface ServerCallInternals {
  sendStatus(status: FailedStatus): void
  readonly stream?: ServerHttp2Stream
}

/**
 * Ends a server stream with `status` at once, dropping queued messages, and resets it if the peer does not read that.
 * Emitting 'error', as grpc-js intends, would wait behind the queue forever if the peer has stopped reading.
 */
export function abortServerStream(stream: object, status: FailedStatus): void {
  const call = (stream as { call?: ServerCallInternals }).call
  if (call === undefined) throw new Error('grpc-js server streams no longer have `call`')
  call.sendStatus(status)
  const http2Stream = call.stream
  if (http2Stream === undefined || http2Stream.closed) return
  const timer = setTimeout(() => http2Stream.close(constants.NGHTTP2_CANCEL), resetDelayMs)
  timer.unref()
  http2Stream.once('close', () => clearTimeout(timer))
}
