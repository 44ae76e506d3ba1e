/**
 * HTTP/2 receive windows, and every other place where we reach into grpc-js: the one file to look at when it is upgraded.
 *
 * Why: with HTTP/2's default window of 64 KiB a bulk stream moves 250-390 MB/s; with 16 MiB it moves over 1,100. grpc-js
 * has an option for clients only, so on servers the http2 sessions are reached through `Server.http2Servers`.
 *
 * Node gives the connection's window back as soon as bytes arrive, whether or not anybody reads them; so what a peer can make us
 * hold is (streams of the session) x (initial window). That product is what is bounded here, for the process: a session starts at
 * HTTP/2's default, grows when a stream of bulk or of Raft opens, only by what `WindowPool` grants, shares its grant among its
 * streams, and gives it back when the last such stream or itself closes. What is gathered of messages beyond that: request-memory.ts.
 *
 * What is relied on, and tested (test/drivers/grpc/windows.test.ts): `server.http2Servers` is a Map keyed by http2 servers
 * after bindAsync, and has one listener of 'stream' on each; a server stream has `call.sendStatus` and `call.stream`.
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
import { joinWhilePaused, Unfinished, watchPieces } from './request-memory.ts'
import type { FailedStatus } from './status.ts'
import { dropFarDeadline, explainRefusals } from './compat.ts'
import { acceptLanes, type LaneHandler, type Lanes } from '../lane/server.ts'

/** HTTP/2's own initial window; a stream never gets less. */
const smallestBytes = 65_535
/** Window of a bulk stream that is alone on its connection. More brings nothing (measured). */
const bulkBytes = 16 * 1024 * 1024
/**
 * Window of a connection of Raft messages: a batch of entries arrives whole. With HTTP/2's own window the sender would be
 * woken once for every 64 KiB of it.
 */
const messagesBytes = 2 * 1024 * 1024
const messagesPath = '/holdfast.v1.Raft/Messages'
/** A grant below this would not be worth a settings frame. */
const grantBytesMin = 256 * 1024
/** A broken stream whose peer does not take the status is reset after this. */
const resetDelayMs = 1000
/** A connection that is ended has told its peer by then, if the peer takes anything. */
export const lastWordsMs = 100

/** The receive windows of a process: grants in bytes, whose sum never exceeds the bound. */
export class WindowPool {
  #left: number

  constructor(totalBytes: number = limits.windowBytesMax) {
    this.#left = totalBytes
  }

  /** Bytes that may still be granted. */
  get left(): number {
    return this.#left
  }

  /**
   * Grants up to `wantedBytes`, at most a quarter of what is left so that late comers find something; 0 when too little
   * is left. What is granted must be given back.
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

/** Wanted window of a client's connection that bulk comes by, for `WindowPool.take`. */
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
  #grantBytes = 0
  #windowBytes = smallestBytes
  #streams = 0
  /** Open streams that want a large window. */
  #wideStreams = 0
  /** The peer has not acknowledged the last change yet. */
  #telling = false

  constructor(session: ServerHttp2Session, pool: WindowPool) {
    this.#session = session
    this.#pool = pool
    session.once('close', () => this.#release())
  }

  /** `wantedBytes`: 0 for a stream that does with HTTP/2's own window. */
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
    if (wide && this.#grantBytes === 0) this.#grantBytes = this.#pool.take(wantedBytes)
    this.#adjust()
  }

  #release(): void {
    this.#pool.giveBack(this.#grantBytes)
    this.#grantBytes = 0
  }

  /**
   * Tells the peer its window, one change at a time: Node breaks a session with more than ten that are not acknowledged, and a
   * distant or busy peer opens and closes more streams than that before it has read the first.
   */
  #adjust(): void {
    const windowBytes = windowFor(this.#grantBytes, this.#streams)
    if (this.#telling || windowBytes === this.#windowBytes || this.#session.destroyed || this.#session.closed) return
    const grown = windowBytes > this.#windowBytes
    this.#windowBytes = windowBytes
    this.#telling = true
    this.#session.settings({ initialWindowSize: windowBytes }, () => {
      this.#telling = false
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

/** The sessions of a server. */
export interface ServerSessions {
  /** Breaks every connection. grpc-js's forceShutdown does so only while its channelz bookkeeping is on. */
  destroyAll(): void
}

/** Takes a stream that grpc-js does not see, and tells `holds` how much it holds of a message that is not whole. */
export type BareHandler = (stream: ServerHttp2Stream, holds: (bytes: number) => void) => void

interface ServerTraits {
  /** What all streams may take together; for tests. */
  readonly streamsMax?: number
  readonly unfinishedBytesMax?: number
  readonly unfinishedMs?: number
  readonly httpPort?: number
  /** False: as a server that knows of no lane; for tests. */
  readonly lane?: boolean
}

/** Puts `bareFor` before grpc-js: a stream that it has a handler for never reaches grpc-js. None does above `streamsMax`. */
function interceptStreams(
  http2Server: Http2Server,
  bareFor: (headers: IncomingHttpHeaders) => BareHandler | undefined,
  { streamsMax = serverStreamsMax, unfinishedBytesMax, unfinishedMs }: ServerTraits,
): void {
  const listeners = http2Server.listeners('stream')
  if (listeners.length !== 1) throw new Error('grpc-js no longer takes its streams by one listener of "stream"')
  http2Server.removeAllListeners('stream')
  const unfinished = new Unfinished(unfinishedBytesMax, unfinishedMs)
  let streams = 0
  http2Server.on('stream', (stream, headers, flags) => {
    // Node tells of a stream a moment after it came: its caller may have reset it since, and whoever answers would throw.
    if (stream.closed || stream.destroyed) {
      stream.on('error', () => undefined)
      return
    }
    const holds = (bytes: number): void => unfinished.holds(stream, bytes)
    streams += 1
    stream.once('close', () => {
      streams -= 1
      holds(0)
    })
    if (streams > streamsMax) {
      stream.on('error', () => undefined) // Node tells this side, too, that it was refused
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return
    }
    joinWhilePaused(stream)
    dropFarDeadline(headers)
    const bare = bareFor(headers)
    if (bare !== undefined) {
      bare(stream, holds)
      return
    }
    explainRefusals(stream)
    for (const listener of listeners) listener.call(http2Server, stream, headers, flags)
    // After grpc-js has begun to read it: who listens first sets it going.
    watchPieces(stream, holds)
  })
}

/**
 * Takes over the sessions of a server that was just bound: windows grow for streams to `bulkPaths` and of Raft, streams that
 * `bareFor` has a handler for are given to it, connections that begin as a lane go to `laneHandlers`, session errors (bytes that
 * are not HTTP/2, peers that vanish) are counted by
 * `onSessionError` and end nothing but their session.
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
  const lanes: Lanes[] = []
  for (const http2Server of http2ServersOf(server)) {
    const sessions = new WeakMap<object, SessionWindows>()
    http2Server.maxConnections = connectionsMax
    http2Server.on('error', onSessionError)
    http2Server.on('sessionError', onSessionError)
    http2Server.on('session', (session) => {
      open.add(session)
      session.once('close', () => open.delete(session))
    })
    interceptStreams(http2Server, bareFor, traits)
    if (traits.lane !== false) lanes.push(acceptLanes(http2Server, laneHandlers, traits.httpPort))
    http2Server.on('connection', (socket: Socket) => {
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
    })
    http2Server.on('stream', (stream, headers) => {
      const session = stream.session
      if (session === undefined || session.destroyed) return
      let windows = sessions.get(session)
      if (windows === undefined) {
        windows = new SessionWindows(session as ServerHttp2Session, pool)
        sessions.set(session, windows)
      }
      const path = String(headers[':path'])
      windows.opened(stream, bulkPaths.has(path) ? bulkBytes : path === messagesPath ? messagesBytes : 0)
    })
  }
  return {
    destroyAll: () => {
      for (const session of open) session.destroy()
      for (const lane of lanes) lane.destroyAll()
      // Node.js keeps the socket of a session that is destroyed until the peer has taken what is being written.
      setTimeout(() => {
        for (const socket of sockets) socket.destroy()
      }, lastWordsMs).unref()
    },
  }
}

/** Connections of one server; more are closed at once by Node. */
const connectionsMax = 4096
/** Streams of one server over all its connections: each takes 10 KiB (measured), also while it says nothing. */
const serverStreamsMax = 16_384

interface ServerCallInternals {
  sendStatus(status: FailedStatus): void
  readonly stream?: ServerHttp2Stream
}

/**
 * Ends a server stream with `status` at once, dropping what is queued; resets it when the peer does not even take that.
 * grpc-js's own way (emitting 'error') would wait behind everything queued, for ever when the peer stopped reading.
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
