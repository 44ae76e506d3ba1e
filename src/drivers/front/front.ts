/**
 * The entrance of a node's port. It takes each connection before the HTTP/2 server does, removes TLS if there is any,
 * and passes the connection to HTTP/2 or to the lane. It adds no cost to later bytes.
 *
 * This relies on undocumented Node behaviour, tested in test/drivers: HTTP/2 and TLS servers accept a socket after
 * `unshift`, and an HTTP/2 server emits 'session' while it takes a connection.
 */

import type { Http2Server, Http2Session } from 'node:http2'
import type { AddressInfo, Socket } from 'node:net'
import { peerTimeout } from '../system/clock.ts'
import type { StoreError } from '../../model/errors.ts'
import { answerToHttp1 } from '../grpc/compat.ts'
import type { PartialBudget } from '../grpc/request-memory.ts'
import { encodeWelcome } from '../lane/frames.ts'
import { type LaneHandler, startLane } from '../lane/server.ts'
import { UnixListener, type UnixSocketOptions } from '../lane/unix-socket.ts'
import { alpn } from '../tls/peer.ts'
import type { ServerSecurity } from '../tls/types.ts'
import { Connection } from './connection.ts'
import { type Protocol, sniff } from './sniffer.ts'
import { TlsFront } from './tls-front.ts'
import { type UnauthenticatedLimits, unauthenticatedLimits } from './unauthenticated.ts'

/** Connections of one server, besides the unauthenticated ones. Node closes further ones at once. */
const connectionsMax = 4096

export interface FrontOptions {
  /** Without it the port speaks only plain text. */
  readonly security?: ServerSecurity | undefined
  /** Called once for each connection that is refused for plain text or a bad certificate. No handler sees its calls. */
  readonly onRefused?: ((peer: string, error: StoreError) => void) | undefined
  /** The node's HTTP port, which is suggested to HTTP/1.1 clients of this port. */
  readonly httpPort?: number
  /** False: streams come by gRPC only; for tests and comparisons. */
  readonly lane?: boolean
  /** Lets the nodes and services of this machine move their lanes from TLS to a Unix socket. */
  readonly unixSocket?: UnixSocketOptions | undefined
  /** Other limits for unauthenticated connections; for tests. */
  readonly unauthenticated?: Partial<UnauthenticatedLimits>
}

export class Front {
  readonly #server: Http2Server
  readonly #lanes: ReadonlyMap<string, LaneHandler>
  readonly #budget: PartialBudget
  readonly #httpPort: number | undefined
  readonly #handshakeMs: number
  readonly #tls: TlsFront | undefined
  readonly #unix: UnixListener | undefined
  /** The HTTP/2 server's own listeners of 'connection'. */
  readonly #listeners: ReturnType<Http2Server['listeners']>
  /** Connections that HTTP/2 does not know. The server cannot close while any is open. */
  readonly #own = new Set<Connection>()
  readonly #bySession = new WeakMap<Http2Session, Connection>()

  constructor(
    server: Http2Server,
    lanes: ReadonlyMap<string, LaneHandler>,
    budget: PartialBudget,
    onBroken: (error: Error) => void,
    { security, onRefused, httpPort, lane, unixSocket, unauthenticated }: FrontOptions,
  ) {
    const limits = { ...unauthenticatedLimits, ...unauthenticated }
    const protocols = lane === false ? [alpn.http2] : [alpn.lane, alpn.http2]
    this.#server = server
    this.#lanes = lanes
    this.#budget = budget
    this.#httpPort = httpPort
    this.#handshakeMs = limits.handshakeMs
    this.#tls = security && new TlsFront({ security, protocols, limits, onBroken, onRefused })
    const { port } = server.address() as AddressInfo
    this.#unix = security && unixSocket && new UnixListener(unixSocket, port, connectionsMax)
    this.#listeners = server.listeners('connection')
    server.maxConnections = connectionsMax + (security === undefined ? 0 : limits.connections)
    if (security === undefined && lane === false) return
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => this.#accept(socket))
    server.once('close', () => this.#tls?.close())
  }

  /** Undefined on a port without security. */
  connectionOf(session: Http2Session | undefined): Connection | undefined {
    return session && this.#bySession.get(session)
  }

  #accept(tcp: Socket, origin?: Connection): void {
    const connection = new Connection(tcp, origin)
    // Not an idle timeout, which a trickle of bytes would extend.
    const timer = peerTimeout(this.#handshakeMs, () => connection.destroy())
    this.#own.add(connection)
    tcp.on('error', () => tcp.destroy())
    tcp.once('close', () => {
      timer.cancel()
      this.#own.delete(connection)
    })
    const route = (protocol: Protocol, bytes: Buffer): void => {
      if (this.#route(connection, protocol, bytes)) timer.cancel()
    }
    this.#tls?.accepted(connection)
    sniff(tcp, (protocol, bytes) => {
      if (origin !== undefined) return route(protocol.name === 'lane' ? protocol : { name: 'invalid' }, bytes)
      if (protocol.name === 'tls' && this.#tls?.speaksTls === true) {
        tcp.unshift(bytes)
        this.#tls.secure(connection, (socket) => {
          // Other callers stay where the limits for unauthenticated connections apply.
          if (connection.tls?.node !== undefined) this.#unix?.expect(socket, (unix) => this.#accept(unix, connection))
          sniff(socket, route)
        })
        return
      }
      this.#tls?.plain(connection)
      route(protocol, bytes)
    })
  }

  /** False if the connection was turned away. Its timer then closes it, unless the peer does. */
  #route(connection: Connection, protocol: Protocol, bytes: Buffer): boolean {
    const { socket } = connection
    const turnAway = (answer: string | Buffer): false => {
      socket.end(answer)
      socket.resume()
      return false
    }
    switch (protocol.name) {
      case 'invalid':
        socket.destroy()
        return false
      case 'http1':
        return turnAway(answerToHttp1(this.#httpPort, this.#tls?.isRequired === true || connection.tls !== undefined))
      case 'lane': {
        // A refused client tries gRPC next, and learns the reason there.
        const handler = connection.refusal === undefined ? this.#lanes.get(protocol.path) : undefined
        if (handler === undefined) return turnAway(encodeWelcome(false))
        const holds = (lane: Socket, held: number): void => this.#budget(lane, held, connection.allowance !== undefined)
        const greeted = { connection, early: bytes.subarray(protocol.length), holds }
        handler((events, isBulk) => startLane(greeted, events, isBulk), new URLSearchParams(protocol.metadata))
        return true
      }
      // HTTP/2 answers a TLS handshake with a frame, from which the client learns that this port speaks plain text.
      case 'tls':
      case 'http2':
        socket.unshift(bytes)
        return this.#startHttp2(connection)
    }
  }

  #startHttp2(connection: Connection): boolean {
    let started = false
    const adopt = (session: Http2Session): void => {
      started = true
      this.#own.delete(connection)
      if (this.#tls === undefined) return
      this.#bySession.set(session, connection)
      connection.drain = () => session.close()
    }
    this.#server.once('session', adopt)
    for (const listener of this.#listeners) listener.call(this.#server, connection.socket)
    // There is no session for a TLS client that did not ask for h2.
    this.#server.off('session', adopt)
    return started
  }

  /** Resolves when the lanes on the Unix socket have ended. */
  async closeUnixSocket(): Promise<void> {
    await this.#unix?.close()
  }

  /** Breaks the connections that are not HTTP/2 sessions. */
  destroyAll(): void {
    for (const { socket, tcp } of this.#own) {
      socket.destroy()
      tcp.destroy()
    }
  }
}
