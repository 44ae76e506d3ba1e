/**
 * The NetClient port. Unary calls use @grpc/grpc-js, and streams use bare.ts. Chunks, Meta sessions and Raft use the
 * lane (drivers/lane/client.ts) if the peer supports it.
 *
 * Bulk data (chunks, snapshots, backups) has separate connections, so that heartbeats never queue behind it. A dead
 * peer fails calls at once (no wait-for-ready). If a peer is silent for `openMs`, its connection is discarded.
 *
 * Invariants: every call settles once, within its timeout. Every stream's `onClose` is called once.
 */

import type { ServiceError } from '@grpc/grpc-js'
import { ConnectivityState } from '@grpc/grpc-js/build/src/connectivity-state.js'
import { Status } from '@grpc/grpc-js/build/src/constants.js'
import { Metadata } from '@grpc/grpc-js/build/src/metadata.js'
import { peerTimeout, processClock } from '../system/clock.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { AssertionError } from '../../base/assert.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { isAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Log } from '../../ports/log.ts'
import type { CallOptions, Duplex, Method, NetClient } from '../../ports/net.ts'
import { BareConnections, type Flow } from './bare-client.ts'
import { asBuffer, createDuplex, type DuplexCodec, failedDuplex } from '../net/duplex.ts'
import { isYoung } from '../net/connection-reuse.ts'
import { DeferredDuplex } from '../net/deferred-duplex.ts'
import { Dialer } from '../tls/dialer.ts'
import type { ClientSecurity } from '../tls/types.ts'
import type { ChannelPool } from './channels.ts'
import { errorOfDial, errorOfStatus } from './status.ts'
import { processWindows, type WindowPool } from './windows.ts'
import { createInProcessClient } from '../in-process/client.ts'
import type { InProcessServers } from '../in-process/server.ts'
import { connectLane, type LaneCall } from '../lane/client.ts'
import { clientLaneCodec } from '../lane/stream.ts'
import { TwoWayDuplex } from '../net/two-way-duplex.ts'

const openMsDefault = 5000
/** After a peer refuses the lane but accepts gRPC, the lane is not tried again for this long. */
const plainMs = 60_000
/** After a lane that was given up unanswered at this age, streams to its peer use gRPC for a while. */
const slowOpenMs = 700
const slowPlainMs = 10_000
const plainPeersMax = 4096

export interface GrpcClientOptions {
  readonly log: Log
  /** Without it, every connection is plain text. */
  readonly security?: ClientSecurity | undefined
  /** Receive windows to grant from; the process's own by default. */
  readonly windows?: WindowPool
  /** How long a peer may take to accept a stream; default 5 s. */
  readonly openMs?: number
  /** False: everything goes over gRPC; for tests and comparisons. */
  readonly lane?: boolean
  /** Where the nodes of this machine have their Unix sockets. */
  readonly socketDirectory?: string | undefined
  /** These servers are called without a socket. */
  readonly inProcess?: InProcessServers | undefined
}

/** The main direction of a stream. Chunk streams go both ways and are split by TwoWayDuplex. */
function flowOf(path: string): Flow {
  if (path === '/holdfast.v1.Raft/Snapshot') return 'up'
  if (path === '/holdfast.v1.Storage/Ping') return 'small'
  return path === '/holdfast.v1.Meta/Backup' || path.startsWith('/holdfast.v1.Storage/') ? 'down' : 'small'
}

const identity = (bytes: Buffer): Buffer => bytes

/** Addresses also come from peers, so an invalid one is UNAVAILABLE and must not crash the process. */
function checkPeer(address: string, path: string): void {
  if (isAddress(address)) return
  throw new StoreError('UNAVAILABLE', `${path}: ${quote(address)} is not host:port`, { outcome: 'definite' })
}

/** Converts a synchronous HTTP/2 error (invalid host name, closed connection) to UNAVAILABLE. */
function unreachable(error: unknown, doing: string): StoreError {
  if (error instanceof StoreError) return error
  const reason = error instanceof Error ? error.message : String(error)
  return new StoreError('UNAVAILABLE', `${doing}: ${reason}`, { cause: error, outcome: 'definite' })
}

/** Reports a synchronous error of `open` through the stream's `onClose`. */
function attempt<Out, In>(doing: string, open: () => Duplex<Out, In>): Duplex<Out, In> {
  try {
    return open()
  } catch (error) {
    if (error instanceof AssertionError) throw error
    return failedDuplex(unreachable(error, doing))
  }
}

function clientCodec<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>): DuplexCodec<QO, RI> {
  return { encode: (message) => asBuffer(method.encodeRequest(message)), decode: (bytes) => method.decodeReply(bytes) }
}

class GrpcClientDriver implements NetClient {
  readonly #dialer: Dialer | undefined
  /** Made for the first unary call. Most clients make none, and so never load grpc-js. */
  #pool: ChannelPool | undefined
  readonly #bare: BareConnections
  readonly #openMs: number
  readonly #lane: boolean
  /** By address: the time until which a peer is reached only through gRPC. */
  readonly #plainUntilMs = new Map<string, number>()
  readonly #streams = new Set<Duplex<never, never>>()
  #closed = false

  constructor(options: GrpcClientOptions) {
    this.#openMs = options.openMs ?? openMsDefault
    this.#dialer = options.security && new Dialer(options.security, this.#openMs, options.socketDirectory)
    this.#bare = new BareConnections(options.windows ?? processWindows, this.#dialer)
    this.#lane = options.lane ?? true
  }

  call<QI, RI, QO, RO>(
    address: string,
    method: Method<QI, RI, QO, RO>,
    request: QO,
    options: CallOptions,
  ): Promise<RI> {
    const pool = this.#pool
    if (pool === undefined) return this.#makePool().then(() => this.call(address, method, request, options))
    const doing = `${method.path} at ${address}`
    return new Promise<RI>((resolve, reject) => {
      if (options.signal?.aborted === true)
        throw new StoreError('CANCELLED', `${doing}: cancelled before it started`, { outcome: 'definite' })
      if (this.#closed) throw new StoreError('CANCELLED', `${doing}: the client is closed`, { outcome: 'definite' })
      checkPeer(address, method.path)
      const body = asBuffer(method.encodeRequest(request))
      const metadata = this.#metadataFor(method.path)
      const channel = pool.acquire(address, method)
      const unlisten = options.signal && onAbort(options.signal, () => call.cancel())
      const done = (error: ServiceError | null, reply?: Buffer): void => {
        unlisten?.()
        // When a silent peer returns, a new connection works long before TCP retransmits on this one.
        const isSilent = error?.code === Status.DEADLINE_EXCEEDED && !isYoung(channel.acceptedMs)
        if (isSilent) pool.retire(channel)
        pool.release(channel)
        if (error !== null) {
          // Still connecting at the deadline: the host is down, and the attempt would continue for minutes.
          const stuck = channel.client.getChannel().getConnectivityState(false) === ConnectivityState.CONNECTING
          if (isSilent && stuck) pool.discard(channel)
          const { tlsFailure } = channel
          const isUntrusted = tlsFailure !== undefined && error.code === Status.UNAVAILABLE
          // The next call dials again, where grpc-js would repeat this error until its backoff ends.
          if (isUntrusted) pool.discard(channel)
          reject(isUntrusted ? errorOfDial(tlsFailure, doing) : errorOfStatus(error, doing))
          return
        }
        try {
          resolve(method.decodeReply(reply ?? Buffer.alloc(0)))
        } catch (thrown) {
          reject(thrown)
        }
      }
      const deadline = Date.now() + options.timeoutMs + allowanceMs(processClock)
      const call = channel.client.makeUnaryRequest(method.path, identity, identity, body, metadata, { deadline }, done)
    })
  }

  async #makePool(): Promise<void> {
    const { ChannelPool } = await import('./channels.ts')
    this.#pool ??= new ChannelPool(this.#dialer)
  }

  #metadataFor(path: string): Metadata {
    const metadata = new Metadata()
    const key = this.#dialer?.keyHeaders(path)
    if (key !== undefined) for (const [name, value] of Object.entries(key)) metadata.set(name, value)
    return metadata
  }

  open<QI, RI, QO, RO>(address: string, method: Method<QI, RI, QO, RO>): Duplex<QO, RI> {
    const doing = `${method.path} at ${address}`
    return attempt(doing, () => {
      checkPeer(address, method.path)
      const usesLane = this.#lane && (method.bulk !== undefined || method.frequent === true) && !this.#isPlain(address)
      return usesLane ? this.#openLane(address, method, doing) : this.#openGrpc(address, method, doing)
    })
  }

  /** Opens a gRPC stream. `accepted` is called when the peer accepts it. */
  #openStream<QI, RI, QO, RO>(
    address: string,
    method: Method<QI, RI, QO, RO>,
    doing: string,
    flow: Flow,
    accepted: () => void = () => undefined,
  ): Duplex<QO, RI> {
    const bare = this.#bare.open(address, method, flow, doing, {
      accepted: () => {
        timer.cancel()
        accepted()
      },
      closed: (error) => {
        timer.cancel()
        this.#streams.delete(open.duplex as Duplex<never, never>)
        open.closed(error)
      },
    })
    const open = createDuplex<QO, RI>(bare.messages, clientCodec(method), bare)
    bare.messages.on('end', () => bare.drained())
    const timer = peerTimeout(this.#openMs, () => {
      open.closed(new StoreError('UNAVAILABLE', `${doing}: no answer within ${this.#openMs} ms`))
      bare.abandon()
    })
    if (this.#closed) open.duplex.destroy(new StoreError('CANCELLED', `${doing}: the client is closed`))
    this.#streams.add(open.duplex as Duplex<never, never>)
    return open.duplex
  }

  #openGrpc<QI, RI, QO, RO>(
    address: string,
    method: Method<QI, RI, QO, RO>,
    doing: string,
    accepted?: () => void,
  ): Duplex<QO, RI> {
    const open = (flow: Flow): Duplex<QO, RI> =>
      attempt(doing, () => this.#openStream(address, method, doing, flow, accepted))
    const { bulk } = method
    if (bulk === undefined) return open(flowOf(method.path))
    return bulk.brings === undefined ? open('down') : new TwoWayDuplex(open, (message) => bulk.brings?.(message))
  }

  #usePlain(address: string, forMs: number): void {
    if (this.#plainUntilMs.size >= plainPeersMax) this.#plainUntilMs.clear()
    this.#plainUntilMs.set(address, performance.now() + forMs)
  }

  #isPlain(address: string): boolean {
    return performance.now() < (this.#plainUntilMs.get(address) ?? 0)
  }

  /** Opens a stream on the lane, or over gRPC if the peer does not support the lane. */
  #openLane<QI, RI, QO, RO>(address: string, method: Method<QI, RI, QO, RO>, doing: string): Duplex<QO, RI> {
    const { path } = method
    const isBulk = method.bulk !== undefined
    const target = {
      path,
      reachesWitness: method.reachesWitness === true,
      isBulk,
      metadata: this.#dialer?.keyHeaders(path),
    }
    const deferred = new DeferredDuplex<QO, RI>((message) => (isBulk ? 0 : method.encodeRequest(message).length))
    const known = deferred as Duplex<QO, RI> as Duplex<never, never>
    const openedMs = performance.now()
    const forget = (): void => {
      this.#streams.delete(known)
      // A gRPC connection outlives its stream, so a caller whose timeout is shorter than the handshakes gets through.
      const isSlow =
        performance.now() - openedMs >= slowOpenMs + allowanceMs(processClock) && deferred.traffic().receivedBytes === 0
      if (isSlow && !isBulk && this.#dialer?.hasSpare(address) !== true) this.#usePlain(address, slowPlainMs)
    }
    this.#streams.add(known)
    const abandon = connectLane(address, target, doing, this.#dialer, {
      welcomed: (call) => deferred.use(this.#onLane(method, call, forget)),
      refused: () => {
        forget()
        deferred.use(this.#openGrpc(address, method, doing, () => this.#usePlain(address, plainMs)))
      },
      unreachable: (error) => {
        forget()
        deferred.use(failedDuplex(error))
      },
    })
    deferred.onAbandon(() => {
      abandon()
      forget()
    })
    if (this.#closed) deferred.destroy(new StoreError('CANCELLED', `${doing}: the client is closed`))
    return deferred
  }

  #onLane<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>, call: LaneCall, over: () => void): Duplex<QO, RI> {
    const open = createDuplex(call.stream, clientLaneCodec(method), {
      ...call,
      // The caller may open its next stream before the socket has closed.
      abort: (error) => {
        over()
        call.abort(error)
      },
    })
    call.onClosed((error) => {
      over()
      open.closed(error)
    })
    return open.duplex
  }

  certificateId(): string | undefined {
    return this.#dialer?.certificateId || this.#dialer?.accessKeyId
  }

  async close(): Promise<void> {
    this.#closed = true
    for (const stream of this.#streams) stream.destroy()
    this.#pool?.close()
    this.#bare.close()
    this.#dialer?.close()
  }
}

export function createGrpcClient(options: GrpcClientOptions): NetClient {
  const { inProcess, security } = options
  const network = new GrpcClientDriver(options)
  return inProcess === undefined ? network : createInProcessClient(network, inProcess, security)
}
