/** One accepted connection of a node's port, from its first byte until it closes. */

import type { Socket } from 'node:net'
import type { StoreError } from '../../model/errors.ts'
import type { SecureConnection } from '../../ports/net.ts'
import type { Peer } from '../tls/peer.ts'

/** What a connection reports its use of the server to, until its caller is authenticated. */
export interface Allowance {
  /** Bytes have arrived. */
  received(): void
  /** A stream has opened (positive) or closed (negative). */
  streams(change: number): void
}

export class Connection {
  /** Or the Unix socket to which a lane has moved. */
  readonly tcp: Socket
  /** The socket that the protocol uses: `tcp`, or the TLS socket over it. */
  socket: Socket
  readonly host: string
  /** `host:port` */
  readonly peer: string
  /** Undefined until the first byte has arrived. */
  transport: 'plain' | 'tls' | 'unix' | undefined
  /** Set after the TLS handshake. */
  tls: SecureConnection | undefined
  /** The caller's verified certificate. */
  certificate: Peer | undefined
  /** If set, this is the answer to every call. */
  refusal: StoreError | undefined
  isAuthenticated = false
  /** Set while the limits for unauthenticated connections apply. */
  allowance: Allowance | undefined
  /** Lets running calls finish, and makes the caller open a new connection for further ones. */
  drain: () => void = () => undefined
  /** Called when the limits for unauthenticated connections stop applying to an open connection. */
  onUnlimited: () => void = () => undefined

  /** `origin` is the TLS connection from which the caller has moved to a Unix socket. It keeps that identity. */
  constructor(tcp: Socket, origin?: Connection) {
    this.tcp = tcp
    this.socket = tcp
    this.host = origin?.host ?? tcp.remoteAddress ?? 'unknown'
    this.peer = origin?.peer ?? `${this.host}:${tcp.remotePort}`
    if (origin === undefined) return
    this.transport = 'unix'
    this.tls = origin.tls
    this.certificate = origin.certificate
    this.refusal = origin.refusal
    this.isAuthenticated = origin.isAuthenticated
  }

  destroy(): void {
    // Deferred: a session that has to send while Node.js is closing one of its streams hangs forever.
    setImmediate(() => {
      this.socket.destroy()
      this.tcp.destroy()
    })
  }
}
