/**
 * Terminates TLS for a node's port, and applies the security mode and the trusted CAs to its connections.
 *
 * A handshake succeeds even with a bad client certificate. A TLS alert would reach most clients as a reset, which they
 * retry, so each call of such a connection is refused with the cause instead.
 */

import { constants } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls'
import { StoreError } from '../../model/errors.ts'
import { every } from '../system/shared-timer.ts'
import { Peer, recheckMs } from '../tls/peer.ts'
import type { ServerSecurity, TlsMaterial } from '../tls/types.ts'
import type { Connection } from './connection.ts'
import { Unauthenticated, type UnauthenticatedLimits } from './unauthenticated.ts'

/** A handshake takes about a millisecond of CPU. Other work runs between batches, so a flood cannot stall it. */
const handshakesPerTurn = 4

export interface TlsFrontOptions {
  readonly security: ServerSecurity
  /** ALPN names, the preferred one first. */
  readonly protocols: readonly string[]
  readonly limits: UnauthenticatedLimits
  /** Told why a connection failed or was closed. */
  readonly onBroken: (error: Error) => void
  readonly onRefused: ((peer: string, error: StoreError) => void) | undefined
}

function contextOptions({ ca, own }: TlsMaterial): SecureContextOptions {
  // Without tickets no session is resumed, so every connection's certificate is verified.
  const secureOptions = constants.SSL_OP_NO_TICKET
  // An empty list, because an undefined one would trust the system's CAs.
  return { minVersion: 'TLSv1.3', ca: ca ?? [], cert: own?.chain, key: own?.key, secureOptions }
}

export class TlsFront {
  readonly #options: TlsFrontOptions
  readonly #security: ServerSecurity
  readonly #unauthenticated: Unauthenticated
  readonly #connections = new Set<Connection>()
  /** Connections whose handshake has not started, oldest first. */
  readonly #queue = new Set<Connection>()
  /** What to do after the handshake, by TCP socket. */
  readonly #handshakes = new WeakMap<object, (socket: TLSSocket) => void>()
  #server: { readonly tls: Server; material: TlsMaterial } | undefined
  #isScheduled = false
  readonly #stopRechecks: () => void
  readonly #unlisten: () => void

  constructor(options: TlsFrontOptions) {
    this.#options = options
    this.#security = options.security
    this.#unauthenticated = new Unauthenticated(options.limits, (reason) => options.onBroken(new Error(reason)))
    this.#stopRechecks = every(recheckMs, () => this.#recheck())
    this.#unlisten = options.security.onChange(() => this.#recheck())
  }

  get speaksTls(): boolean {
    return this.#security.mode() !== 'off' && this.#security.material().own !== undefined
  }

  get isRequired(): boolean {
    return this.#security.mode() === 'required'
  }

  accepted(connection: Connection): void {
    this.#connections.add(connection)
    connection.tcp.once('close', () => {
      this.#connections.delete(connection)
      this.#queue.delete(connection)
      this.#unauthenticated.remove(connection)
    })
    if (this.isRequired && !connection.isAuthenticated) this.#unauthenticated.add(connection)
  }

  /** The connection does not start with a TLS handshake. */
  plain(connection: Connection): void {
    connection.transport = 'plain'
    if (!this.isRequired) return
    const advice = "give a client the cluster's CA (--ca or HOLDFAST_CA) and an access key, or a node its certificate"
    this.#refuse(connection, `this node requires TLS, but the caller has no CA: ${advice}`)
  }

  #refuse(connection: Connection, reason: string): void {
    connection.refusal = new StoreError('UNAUTHENTICATED', reason)
    this.#options.onRefused?.(connection.peer, connection.refusal)
  }

  /** Runs the handshake, whose first bytes were put back into the socket. Calls `secured` if it succeeds. */
  secure(connection: Connection, secured: (socket: TLSSocket) => void): void {
    connection.transport = 'tls'
    this.#unauthenticated.add(connection)
    this.#handshakes.set(connection.tcp, (socket) => {
      connection.socket = socket
      this.#identify(connection, socket)
      secured(socket)
    })
    this.#queue.add(connection)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.size === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      let started = 0
      for (const connection of this.#queue) {
        this.#queue.delete(connection)
        if (!connection.tcp.destroyed) this.#start(connection)
        if (++started === handshakesPerTurn) break
      }
      this.#schedule()
    })
  }

  #start(connection: Connection): void {
    const material = this.#security.material()
    this.#server ??= { tls: this.#createServer(material), material }
    if (this.#server.material !== material) {
      this.#server.tls.setSecureContext(contextOptions(material))
      this.#server.material = material
    }
    this.#server.tls.emit('connection', connection.tcp)
  }

  #createServer(material: TlsMaterial): Server {
    const server = createServer({
      ...contextOptions(material),
      ALPNProtocols: [...this.#options.protocols],
      requestCert: true,
      rejectUnauthorized: false,
    })
    server.on('secureConnection', (socket) => {
      socket.on('error', () => socket.destroy())
      // Node has no public way from a TLS socket to the socket that it wraps.
      const secured = this.#handshakes.get((socket as unknown as { _parent: Socket })._parent)
      if (secured === undefined) socket.destroy()
      else secured(socket)
    })
    server.on('tlsClientError', (error, socket) => {
      socket.destroy()
      this.#options.onBroken(error)
    })
    return server
  }

  #identify(connection: Connection, socket: TLSSocket): void {
    const material = this.#security.material()
    const peer = Peer.of(socket)
    const problem = peer?.problem(material, 'the node')
    if (problem === undefined) connection.certificate = peer
    else this.#refuse(connection, `the client's certificate ${problem}`)
    const node = connection.certificate?.nodeOfCluster(material)
    const authenticated = (): void => {
      if (connection.isAuthenticated) return
      connection.isAuthenticated = true
      this.#lift(connection)
    }
    connection.tls = { node, authenticated }
    if (node !== undefined) authenticated()
    // The CAs may have changed during the handshake.
    this.#apply(connection, material)
  }

  #recheck(): void {
    const material = this.#security.material()
    for (const connection of this.#connections) this.#apply(connection, material)
  }

  /** Closes or limits a connection as the current mode, CAs and time demand. */
  #apply(connection: Connection, material: TlsMaterial): void {
    if (connection.refusal !== undefined) return
    if (connection.certificate?.isStillTrusted(material) === false) {
      this.#close(connection, 'its certificate has expired, or its CA is no longer trusted')
    } else if (!this.isRequired) {
      if (connection.transport === 'plain' || connection.tls !== undefined) this.#lift(connection)
    } else if (connection.transport === 'plain') this.#close(connection, 'this node now requires TLS')
    else if (!connection.isAuthenticated) this.#unauthenticated.add(connection)
  }

  #lift(connection: Connection): void {
    if (connection.allowance === undefined) return
    this.#unauthenticated.remove(connection)
    connection.onUnlimited()
  }

  #close(connection: Connection, why: string): void {
    const reason = `closed the connection from ${connection.peer}: ${why}`
    connection.refusal = new StoreError('UNAVAILABLE', reason)
    connection.destroy()
    this.#options.onBroken(new Error(reason))
  }

  close(): void {
    this.#stopRechecks()
    this.#unlisten()
  }
}
