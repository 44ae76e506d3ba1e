/** Servers and clients of the real drivers with TLS on loopback, and one echo for each way that a call can take. */

import { connect, type Socket } from 'node:net'
import { createGrpcClient, type GrpcClientOptions } from '../../../src/drivers/grpc/client.ts'
import { createGrpcServer, type GrpcServer, type GrpcServerOptions } from '../../../src/drivers/grpc/server.ts'
import { WindowPool } from '../../../src/drivers/grpc/windows.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import type { ServerSecurity, TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { splitAddress } from '../../../src/model/address.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Credentials, SecurityMode } from '../../../src/model/access/security.ts'
import type { BulkCodec, CallContext, Duplex, Method, NetClient } from '../../../src/ports/net.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { bytesMethod, type Route } from '../grpc/kit.ts'

export const ways = ['unary', 'bare', 'lane', 'frequent'] as const
export type Way = (typeof ways)[number]
const services = ['Meta', 'Storage', 'Raft', 'NodeControl'] as const
type Service = (typeof services)[number]

const bulk: BulkCodec<Uint8Array> = {
  split: (bytes) => (bytes.length < 1024 ? undefined : { request: 1, bytes }),
  join: ({ bytes }) => bytes,
}

export function methodOf(way: Way, service: Service = 'Meta'): Method<Uint8Array, Uint8Array> {
  const path = `/holdfast.v1.${service}/${way}`
  const method = bytesMethod(path, way === 'unary' ? 'unary' : 'stream')
  if (way === 'frequent') return { ...method, frequent: true }
  return way === 'lane' ? { ...method, bulk: { request: bulk, reply: bulk } } : method
}

export class TestSecurity implements ServerSecurity {
  #material: TlsMaterial
  #mode: SecurityMode
  readonly #listeners = new Set<() => void>()

  constructor(material: TlsMaterial, mode: SecurityMode = 'required') {
    this.#material = material
    this.#mode = mode
  }

  material(): TlsMaterial {
    return this.#material
  }

  mode(): SecurityMode {
    return this.#mode
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  change({ material = this.#material, mode = this.#mode }: { material?: TlsMaterial; mode?: SecurityMode }): void {
    this.#material = material
    this.#mode = mode
    for (const listener of this.#listeners) listener()
  }
}

export interface TestServer {
  readonly server: GrpcServer
  readonly address: string
  /** The context of each call, in order. */
  readonly calls: CallContext[]
  readonly windows: WindowPool
}

export interface ClientTraits extends Partial<GrpcClientOptions> {
  readonly credentials?: Credentials
  readonly allowsPlainText?: boolean
}

/** An open stream that echoes. */
export interface HeldStream {
  readonly stream: Duplex<Uint8Array, Uint8Array>
  /** Sends `bytes`, and resolves to as many from the server. Rejects if the stream closes. */
  echo(bytes?: Uint8Array): Promise<Buffer>
  readonly closed: Promise<StoreError | undefined>
}

const hello = Buffer.from('hello')

export function hold(client: NetClient, address: string, method: Method<Uint8Array, Uint8Array>): HeldStream {
  const stream = client.open(address, method)
  const closed = new Promise<StoreError | undefined>((resolve) => stream.onClose(resolve))
  let received: (bytes: Uint8Array) => void = () => undefined
  stream.onMessage((bytes) => received(bytes))
  const echo = (bytes: Uint8Array = hello): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      const pieces: Uint8Array[] = []
      let length = 0
      received = (piece) => {
        pieces.push(piece)
        length += piece.length
        if (length >= bytes.length) resolve(Buffer.concat(pieces))
      }
      closed.then((error) => reject(error ?? new Error('the stream ended')), reject)
      stream.send(bytes)
    })
  return { stream, echo, closed }
}

/** One call that sends `bytes` and resolves to the reply. */
export async function echo(
  client: NetClient,
  address: string,
  method: Method<Uint8Array, Uint8Array>,
  bytes: Uint8Array = hello,
): Promise<Buffer> {
  if (method.kind === 'unary') return Buffer.from(await client.call(address, method, bytes, { timeoutMs: 20_000 }))
  const held = hold(client, address, method)
  const reply = await held.echo(bytes)
  held.stream.destroy()
  return reply
}

export async function failureOf(call: Promise<unknown>): Promise<StoreError> {
  const outcome = await call.then(
    () => 'success',
    (error: unknown) => error,
  )
  if (outcome instanceof StoreError) return outcome
  throw new Error(`expected a StoreError, but got ${String(outcome)}`)
}

export function closedSocket(socket: Socket): Promise<void> {
  return new Promise((resolve) => (socket.closed ? resolve() : socket.once('close', () => resolve())))
}

/** Closes everything that it has made in `stop`. */
export class Network {
  readonly #closers: (() => unknown)[] = []
  readonly #route: Route

  constructor(route: Route = {}) {
    this.#route = route
  }

  /** Echoes on every way. A call with the secret `good`, and a stream that starts with `login`, is authenticated. */
  async serve(options: Partial<GrpcServerOptions> = {}, address = '127.0.0.1:0'): Promise<TestServer> {
    const windows = new WindowPool()
    const server = createGrpcServer({
      log: silentLog,
      metrics: createTextMetrics(),
      windows,
      ...this.#route,
      ...options,
    })
    const calls: CallContext[] = []
    const check = (bytes: Uint8Array, { tls, credentials }: CallContext): void => {
      const isLogin = Buffer.from(bytes.subarray(0, 5)).toString() === 'login'
      if (isLogin || credentials?.secretAccessKey === 'good') tls?.authenticated()
    }
    for (const service of services) {
      server.unary(methodOf('unary', service), async (request, context) => {
        calls.push(context)
        check(request, context)
        return request
      })
      for (const way of ['bare', 'lane', 'frequent'] as const) {
        server.stream(methodOf(way, service), (stream, context) => {
          calls.push(context)
          stream.onMessage((bytes) => {
            check(bytes, context)
            stream.send(Uint8Array.from(bytes))
          })
          stream.onEnd(() => stream.end())
        })
      }
    }
    this.onStop(() => server.close(0))
    return { server, calls, windows, address: `127.0.0.1:${await server.listen(address)}` }
  }

  /** Without `material`, the client speaks plain text. */
  client(material?: TlsMaterial, { credentials, allowsPlainText = false, ...options }: ClientTraits = {}): NetClient {
    const security = material && { material: () => material, allowsPlainText: () => allowsPlainText, credentials }
    const client = createGrpcClient({ log: silentLog, windows: new WindowPool(), ...this.#route, security, ...options })
    this.onStop(() => client.close())
    return client
  }

  /** A connected TCP socket that discards what it receives. */
  async socket(address: string, localAddress?: string): Promise<Socket> {
    const socket = this.own(connect({ ...splitAddress(address), noDelay: true, ...(localAddress && { localAddress }) }))
    await new Promise((resolve, reject) => socket.once('connect', resolve).once('error', reject))
    return socket.resume()
  }

  own<S extends Socket>(socket: S): S {
    socket.on('error', () => undefined)
    this.onStop(() => socket.destroy())
    return socket
  }

  onStop(close: () => unknown): void {
    this.#closers.push(close)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#closers.splice(0).map(async (close) => close()))
  }
}
