/**
 * The NetServer port over @grpc/grpc-js. Streams, connections, message sizes and receive windows are limited. TLS is
 * terminated in drivers/front, so grpc-js always listens without credentials.
 *
 * Invariant: no input can crash the process. A failing handler fails its call, and non-HTTP/2 bytes close their
 * connection. Only an AssertionError propagates.
 */

import type { IncomingHttpHeaders } from 'node:http2'
import { logVerbosity, Server, ServerCredentials, setLogVerbosity } from '@grpc/grpc-js'
import { parseListenAddress, portTaken } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { CallContext, Duplex, Method, NetServer } from '../../ports/net.ts'
import type { FrontOptions } from '../front/front.ts'
import { InProcessServer, type InProcessServers } from '../in-process/server.ts'
import type { LaneHandler } from '../lane/server.ts'
import { isPlainCall } from './bare-server.ts'
import { bareHandler, inProcessHandler, laneHandler, streamHandler, unaryAsStream, unaryHandler } from './handlers.ts'
import { HealthService } from './health.ts'
import { addReflection } from './reflection.ts'
import { unreadBytesMax, UnreadReplies } from './unread-replies.ts'
import { attachWindows, type BareHandler, processWindows, type ServerSessions, type WindowPool } from './windows.ts'

/** Open streams per connection. A client queues further ones. */
const streamsPerConnection = 256
/** Ping interval of an idle connection. It also closes connections that never spoke HTTP/2. */
const keepaliveMs = 30_000
const keepaliveTimeoutMs = 10_000

/** A gRPC server: register methods, then listen. */
export interface GrpcServer extends NetServer {
  /** Binds `host:port` (port 0: any free one); resolves to the port. PORT_IN_USE, or USAGE for a bad address. */
  listen(address: string): Promise<number>
  /** `grpc.health.v1` reports SERVING while this is set and the `ready` option returns true. */
  setServing(serving: boolean): void
  /** Stops accepting calls, waits up to `graceMs` for running ones, then aborts the rest. */
  close(graceMs: number): Promise<void>
}

export interface GrpcServerOptions extends FrontOptions {
  readonly log: Log
  readonly metrics: Metrics
  /** False while the node should get no traffic, for `grpc.health.v1`; always true by default. */
  readonly ready?: () => boolean
  /** The server enters itself here while it listens, for the clients of its own process. */
  readonly inProcess?: InProcessServers | undefined
  /** Receive windows to grant from; the process's own by default. */
  readonly windows?: WindowPool
  /** Paths of streams that carry bulk data to this server. */
  readonly bulkPaths?: readonly string[]
  /** How long a client may take to answer a ping. */
  readonly pingTimeoutMs?: number
  /** Limit on the bytes of unread unary replies; for tests. */
  readonly unreadBytesMax?: number
  /** Limit on the bytes of partial messages; for tests. */
  readonly unfinishedBytesMax?: number
  /** How long a partial message may block others; for tests. */
  readonly unfinishedMs?: number
  /** Streams over all connections; for tests. */
  readonly streamsMax?: number
}

const defaultBulkPaths = ['/holdfast.v1.Storage/Chunks', '/holdfast.v1.Raft/Snapshot']
const identity = (bytes: Buffer): Buffer => bytes

function bindError(error: Error, address: string): StoreError {
  if (error.message.includes('EADDRINUSE')) {
    return new StoreError('PORT_IN_USE', `listen on ${address}: ${portTaken}; stop what uses it or choose another`, {
      cause: error,
    })
  }
  const reason = /listen ([A-Z]+)/.exec(error.message)?.[1] ?? error.message.split('\n')[0]
  return new StoreError('USAGE', `listen on ${address}: ${reason}; give an address of this machine`, { cause: error })
}

class GrpcServerDriver implements GrpcServer {
  readonly #server: Server
  readonly #options: GrpcServerOptions
  readonly #health: HealthService
  /** Full names, in the order they were bound. */
  readonly #services = new Set<string>()
  /** Handlers that bypass grpc-js, by path. */
  readonly #bare = new Map<string, BareHandler>()
  readonly #lanes = new Map<string, LaneHandler>()
  readonly #unread: UnreadReplies
  readonly #inProcess: InProcessServer | undefined
  #serving = false
  #sessions: ServerSessions | undefined

  constructor(options: GrpcServerOptions) {
    this.#options = options
    this.#unread = new UnreadReplies(options.unreadBytesMax ?? unreadBytesMax)
    this.#inProcess = options.inProcess && new InProcessServer(options.inProcess, options.security)
    // Silence grpc-js on stderr. Its failures are reported as our own errors and log lines.
    setLogVerbosity(logVerbosity.NONE)
    this.#server = new Server({
      'grpc.max_receive_message_length': limits.messageBytesMax,
      'grpc.max_send_message_length': limits.messageBytesMax,
      'grpc.max_concurrent_streams': streamsPerConnection,
      'grpc.keepalive_time_ms': keepaliveMs,
      'grpc.keepalive_timeout_ms': options.pingTimeoutMs ?? keepaliveTimeoutMs,
      'grpc.enable_channelz': 0,
    })
    const services = (): string[] => [...this.#services]
    const { ready = () => true } = options
    this.#health = new HealthService(this.#server, { services, serving: () => this.#serving && ready() })
    addReflection(this.#server, services)
  }

  unary<QI, RI, QO, RO>(
    method: Method<QI, RI, QO, RO>,
    handler: (request: QI, context: CallContext) => Promise<RO>,
  ): void {
    const failed = (error: StoreError): void => this.#failed(method.path, error)
    const wrapped = unaryHandler(method, handler, failed, this.#unread)
    this.#server.register(method.path, wrapped, identity, identity, 'unary')
    this.#inProcess?.handlers.set(method.path, inProcessHandler(method, unaryAsStream(method.path, handler), failed))
    this.#bound(method.path)
  }

  stream<QI, RI, QO, RO>(
    method: Method<QI, RI, QO, RO>,
    handler: (stream: Duplex<RO, QI>, context: CallContext) => void,
  ): void {
    const failed = (error: StoreError): void => this.#failed(method.path, error)
    this.#server.register(method.path, streamHandler(method, handler, failed), identity, identity, 'bidi')
    this.#bare.set(method.path, bareHandler(method, handler, failed))
    this.#inProcess?.handlers.set(method.path, inProcessHandler(method, handler, failed))
    const lane = this.#options.lane === false ? undefined : laneHandler(method, handler, failed)
    if (lane !== undefined) this.#lanes.set(method.path, lane)
    this.#bound(method.path)
  }

  /** Records the service name of a path `/package.Service/Method`. */
  #bound(path: string): void {
    this.#services.add(path.split('/')[1] ?? path)
  }

  #failed(path: string, error: StoreError): void {
    this.#options.metrics.count('holdfast_rpc_failures_total', 1, { method: path, code: error.code })
    if (error.code !== 'INTERNAL') return
    const cause = error.cause instanceof Error ? error.cause.stack : undefined
    this.#options.log.error('call failed by a bug', { path, reason: error.message, cause })
  }

  async listen(address: string): Promise<number> {
    const { host } = parseListenAddress(address)
    const port = await new Promise<number>((resolve, reject) => {
      this.#server.bindAsync(address, ServerCredentials.createInsecure(), (error, bound) => {
        if (error !== null) {
          reject(bindError(error, address))
          return
        }
        this.#takeOver()
        this.#inProcess?.listen(host, bound)
        resolve(bound)
      })
    })
    return port
  }

  #takeOver(): void {
    const { log, metrics, windows = processWindows, bulkPaths = defaultBulkPaths } = this.#options
    const bareFor = (headers: IncomingHttpHeaders): BareHandler | undefined =>
      isPlainCall(headers) ? this.#bare.get(String(headers[':path'])) : undefined
    const broke = (error: Error): void => {
      metrics.count('holdfast_rpc_broken_connections_total')
      log.debug('connection broke', { reason: error.message })
    }
    const bulk = new Set(bulkPaths)
    this.#sessions = attachWindows(this.#server, bulk, windows, bareFor, this.#lanes, broke, this.#options)
  }

  setServing(serving: boolean): void {
    this.#serving = serving
    this.#health.refresh()
  }

  async close(graceMs: number): Promise<void> {
    this.setServing(false)
    this.#health.close()
    const timer = setTimeout(() => this.#sessions?.destroyAll(), graceMs)
    await Promise.all([
      this.#inProcess?.close(graceMs),
      this.#sessions?.closeUnixSockets(),
      new Promise((resolve) => this.#server.tryShutdown(resolve)),
    ])
    clearTimeout(timer)
  }
}

/** A gRPC server with health and reflection, not yet listening. */
export function createGrpcServer(options: GrpcServerOptions): GrpcServer {
  return new GrpcServerDriver(options)
}
