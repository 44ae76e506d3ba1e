/**
 * Opens the TLS connections of a client, for unary calls, bare streams and the lane.
 *
 * Invariants: the caller gets a TLS socket only after the chain, the host name and the server's role are verified. It
 * gets a plain socket only if the client allows that and the peer answered the handshake with something other than
 * TLS. It gets a Unix socket only to a peer that was verified over TLS.
 * Nothing about a peer is remembered. A connection is closed when it would no longer be opened.
 */

import type { X509Certificate } from 'node:crypto'
import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect as connectTls, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { isKeyText, keyTextRule, loginSecret } from '../../model/access/rules.ts'
import { processClock } from '../system/clock.ts'
import { splitAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import {
  accessKeyHeader,
  encodeKeyHeader,
  formatRelayed,
  type NodeRole,
  nodeRoleOf,
  relayedHeader,
  secretKeyHeader,
  sessionTokenHeader,
} from '../../model/access/security.ts'
import type { Method } from '../../ports/net.ts'
import { every } from '../system/shared-timer.ts'
import { dialUnixSocket } from '../lane/unix-socket.ts'
import { reset } from '../net/sockets.ts'
import { DialAttempts } from './dial-attempts.ts'
import { dnsName, hostsOf, namesHost } from './identity.ts'
import { Peer, printable, recheckMs } from './peer.ts'
import type { ClientSecurity, TlsMaterial } from './types.ts'

const roleOfService: Readonly<Record<string, NodeRole>> = {
  'holdfast.v1.Enrollment': 'meta',
  'holdfast.v1.Meta': 'meta',
  'holdfast.v1.NodeControl': 'meta',
  'holdfast.v1.Raft': 'meta',
  'holdfast.v1.Storage': 'storage',
}

export type DialedCall = Pick<Method<unknown, unknown>, 'path' | 'reachesWitness'>
type ServerRole = NodeRole | 'meta or witness'

/** The role that a server needs to receive the call. Undefined if any node may. */
export function roleFor({ path, reachesWitness }: DialedCall): ServerRole | undefined {
  if (reachesWitness === true) return 'meta or witness'
  return roleOfService[path.slice(1, path.lastIndexOf('/'))]
}

export interface DialTarget {
  readonly address: string
  readonly role: ServerRole | undefined
  /** ALPN names. */
  readonly protocols: readonly string[]
}

export interface Dialed {
  /** A TLSSocket, or `tcp` itself after a fallback to plain text. Both are the Unix socket of a lane that has moved. */
  readonly socket: Socket
  readonly tcp: Socket
  /** The ALPN name that the peer chose. */
  readonly protocol?: string | undefined
}

/** Exactly one method is called, after `dial` has returned, unless the attempt is cancelled. */
export interface DialOutcome {
  connected(dialed: Dialed): void
  /** A StoreError is TLS_FAILED and lacks the name of the call. Any other error means that the peer is unreachable. */
  failed(error: NodeJS.ErrnoException): void
}

/** How OpenSSL's versions report a first record that is not TLS. */
const notTls = /wrong.version.number|packet.length.too.long|unknown.protocol/i

function tlsFailed(reason: string): StoreError {
  return new StoreError('TLS_FAILED', reason)
}

const plainTextPeer =
  'the node speaks plain text, not TLS; start it with certificates, or connect without a CA, an access key and a certificate'

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code })
}

/** Waits for `event`. Destroys the socket and rejects if it fails or closes first, or if `signal` aborts. */
function ready(socket: Socket, event: 'connect' | 'secureConnect', signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      signal.removeEventListener('abort', aborted)
      socket.off('error', fail).off('close', closed)
    }
    const fail = (error: Error): void => {
      stop()
      socket.destroy()
      reject(error)
    }
    const aborted = (): void => fail(signal.reason as Error)
    const closed = (): void => fail(systemError('ECONNRESET'))
    socket.on('error', () => undefined) // 'close' follows, also before the caller has its own listener
    socket.on('error', fail).on('close', closed)
    socket.once(event, () => {
      stop()
      resolve(socket)
    })
    if (signal.aborted) aborted()
    else signal.addEventListener('abort', aborted)
  })
}

function handshakeFailure(error: NodeJS.ErrnoException): Error {
  const reason = /SSL routines:[^:]*:([^:]+)/.exec(error.message)?.[1]
  if (reason === undefined) return error
  return tlsFailed(`the TLS handshake failed (${reason}); the peer must be a Holdfast node, which speaks TLS 1.3`)
}

function nameProblem(leaf: X509Certificate, host: string): string | undefined {
  if (namesHost(leaf, host)) return undefined
  const names = hostsOf(leaf)
  const listed = names.length === 0 ? 'no host' : printable(names.join(', '))
  return `is not valid for the name ${host} (it names ${listed}); connect by a name that it has, or issue it again with this one`
}

function roleProblem(peer: Peer, role: ServerRole | undefined, material: TlsMaterial): string | undefined {
  const identity = peer.identity()
  if (identity === undefined) return 'names no Holdfast node: it needs the URI spiffe://CLUSTER/ROLE/NODE'
  const cluster = material.own?.identity.cluster ?? identity.cluster
  if (identity.cluster !== cluster) return `belongs to cluster ${identity.cluster}, not to ${cluster}`
  const [needed, found] = role === 'meta or witness' ? ['meta', nodeRoleOf(identity.role)] : [role, identity.role]
  if (needed === undefined || found === needed) return undefined
  return `has the role ${identity.role} (node ${identity.node}), but this call needs a ${needed} node; check the address`
}

/** Throws TLS_FAILED unless the peer may receive the calls of `target`. */
export function verifyServer(socket: TLSSocket, { address, role }: DialTarget, material: TlsMaterial): Peer {
  const peer = Peer.of(socket)
  if (peer === undefined) throw tlsFailed('the node sent no certificate')
  const problem =
    peer.problem(material, 'this client') ??
    nameProblem(peer.leaf, splitAddress(address).host) ??
    roleProblem(peer, role, material)
  if (problem !== undefined) throw tlsFailed(`the node's certificate ${problem}`)
  return peer
}

/** The metadata with the access key for a call of `path`. Throws UNAUTHENTICATED if no header can hold the key. */
export function keyHeaders(security: ClientSecurity, path: string): Readonly<Record<string, string>> | undefined {
  const { credentials, relayed } = security
  if (credentials === undefined || !path.startsWith('/holdfast.v1.Meta/')) return undefined
  const { accessKeyId, secretAccessKey, sessionToken } = credentials
  if (!isKeyText(accessKeyId) || !isKeyText(loginSecret(secretAccessKey))) {
    const rule = `its id and its secret are each ${keyTextRule}`
    throw new StoreError('UNAUTHENTICATED', `the access key is malformed: ${rule}`)
  }
  return {
    [accessKeyHeader]: encodeKeyHeader(accessKeyId),
    [secretKeyHeader]: encodeKeyHeader(loginSecret(secretAccessKey)),
    ...(sessionToken && { [sessionTokenHeader]: sessionToken }),
    ...(relayed && { [relayedHeader]: formatRelayed(relayed) }),
  }
}

export class Dialer {
  readonly #security: ClientSecurity
  readonly #socketDirectory: string | undefined
  #context: { readonly material: TlsMaterial; readonly context: SecureContext } | undefined
  readonly #attempts: DialAttempts<Dialed>
  /** The peer is undefined for plain text. */
  readonly #open = new Map<Socket, Peer | undefined>()
  #stopRechecks: (() => void) | undefined

  /** `timeoutMs` limits a whole attempt. */
  constructor(security: ClientSecurity, timeoutMs: number, socketDirectory?: string) {
    this.#socketDirectory = socketDirectory
    this.#security = security
    this.#attempts = new DialAttempts(timeoutMs)
  }

  /**
   * Changes when the own certificate is replaced. Pools include it in their keys, because a connection keeps the
   * certificate of its handshake, which the cluster may have revoked.
   */
  get certificateId(): string {
    const identity = this.#security.material().own?.identity
    return identity === undefined ? '' : `${identity.notBeforeMs}-${identity.notAfterMs}`
  }

  get accessKeyId(): string | undefined {
    return this.#security.credentials?.accessKeyId
  }

  keyHeaders(path: string): Readonly<Record<string, string>> | undefined {
    return keyHeaders(this.#security, path)
  }

  /** A client with a key never uses plain text, so its key cannot travel over it. */
  #allowsPlainText(): boolean {
    return this.#security.credentials === undefined && this.#security.allowsPlainText()
  }

  #contextFor(material: TlsMaterial): SecureContext {
    if (this.#context?.material !== material) {
      const { ca, own } = material
      const context = createSecureContext({ minVersion: 'TLSv1.3', ca, cert: own?.chain, key: own?.key })
      this.#context = { material, context }
    }
    return this.#context.context
  }

  /** Connects to `target`, over `connected` if that is given. Returns a function that withdraws the caller. */
  dial(target: DialTarget, outcome: DialOutcome, connected?: Socket): () => void {
    const key = `${target.address} ${target.role} ${target.protocols.join()} ${this.certificateId}`
    return this.#attempts.dial(connected === undefined ? key : undefined, outcome, (signal, accepted) =>
      this.#connect(target, signal, accepted, connected),
    )
  }

  /** True if a handshake with `address` continues without a caller. */
  hasSpare(address: string): boolean {
    return this.#attempts.spareKeys.some((key) => key.startsWith(`${address} `))
  }

  async #connect(target: DialTarget, signal: AbortSignal, accepted: () => void, connected?: Socket): Promise<Dialed> {
    const { host, port } = splitAddress(target.address)
    const tcp = connected ?? (await ready(connectTcp({ host, port, noDelay: true }), 'connect', signal))
    accepted()
    const { remoteAddress = host } = tcp
    try {
      return await this.#secure(tcp, target, signal)
    } catch (error) {
      tcp.destroy()
      if (error instanceof StoreError || !(error instanceof Error)) throw error
      if (!notTls.test(error.message)) throw handshakeFailure(error)
      if (!this.#allowsPlainText()) throw tlsFailed(plainTextPeer)
    }
    const plain = await ready(connectTcp({ host: remoteAddress, port, noDelay: true }), 'connect', signal)
    this.#watch(plain, undefined)
    return { socket: plain, tcp: plain }
  }

  async #secure(tcp: Socket, target: DialTarget, signal: AbortSignal): Promise<Dialed> {
    const { host } = splitAddress(target.address)
    const material = this.#security.material()
    const socket = connectTls({
      socket: tcp,
      secureContext: this.#contextFor(material),
      ALPNProtocols: [...target.protocols],
      ...(isIP(host) === 0 && { servername: dnsName(host) }),
      // `verifyServer` makes both checks before anything is sent. It needs the certificate to name the cause of a failure.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    })
    const sentMs = performance.now()
    await ready(socket, 'secureConnect', signal)
    processClock.observed?.observe(performance.now() - sentMs)
    const peer = verifyServer(socket, target, material)
    const protocol = socket.alpnProtocol || undefined
    this.#watch(socket, peer)
    const directory = material.own && this.#socketDirectory
    const unix = directory === undefined ? undefined : await dialUnixSocket(directory, socket)
    if (unix === undefined) {
      if (socket.destroyed) throw systemError('ECONNRESET')
      return { socket, tcp, protocol }
    }
    this.#watch(unix, peer)
    reset(socket, tcp)
    return { socket: unix, tcp: unix, protocol }
  }

  #watch(socket: Socket, peer: Peer | undefined): void {
    this.#open.set(socket, peer)
    this.#stopRechecks ??= every(recheckMs, () => this.#recheck())
    socket.once('close', () => {
      this.#open.delete(socket)
      if (this.#open.size > 0) return
      this.#stopRechecks?.()
      this.#stopRechecks = undefined
    })
  }

  #recheck(): void {
    const material = this.#security.material()
    for (const [socket, peer] of this.#open) {
      if (!(peer?.isStillTrusted(material) ?? this.#allowsPlainText())) socket.destroy()
    }
  }

  /** Cancels all attempts. Open connections belong to their callers. */
  close(): void {
    this.#attempts.close()
  }
}
