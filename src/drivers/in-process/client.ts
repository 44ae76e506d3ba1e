/**
 * The NetClient port for servers in the same process. Calls to any other address go to the network's client.
 *
 * Messages are still encoded, so that both sides apply the same defaults and limits as over a socket and share no object.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { CallOptions, Duplex, Method, NetClient } from '../../ports/net.ts'
import { detailOf, errorOfDetail } from '../grpc/status.ts'
import { clientLaneCodec } from '../lane/stream.ts'
import { DeferredDuplex } from '../net/deferred-duplex.ts'
import { createDuplex, failedDuplex } from '../net/duplex.ts'
import { peerTimeout } from '../system/clock.ts'
import { keyHeaders } from '../tls/dialer.ts'
import type { ClientSecurity } from '../tls/types.ts'
import { Callers } from './callers.ts'
import { PipeEnd } from './pipe.ts'
import type { Caller, InProcessServer, InProcessServers } from './server.ts'

/** A unary call is a stream with one message in each direction. */
function exchange<Out, In>(stream: Duplex<Out, In>, request: Out, options: CallOptions, doing: string): Promise<In> {
  return new Promise((resolve, reject) => {
    const { signal, timeoutMs } = options
    const timer = peerTimeout(timeoutMs, () =>
      stream.destroy(new StoreError('TIMEOUT', `${doing}: no answer within ${timeoutMs} ms`)),
    )
    const unlisten = signal && onAbort(signal, () => stream.destroy(new StoreError('CANCELLED', `${doing}: cancelled`)))
    stream.onMessage(resolve)
    stream.onClose((error) => {
      timer.cancel()
      unlisten?.()
      if (error !== undefined) reject(error)
    })
    try {
      stream.send(request)
    } catch (error) {
      stream.destroy()
      throw error
    }
  })
}

class InProcessClient implements NetClient {
  readonly #network: NetClient
  readonly #servers: InProcessServers
  readonly #security: ClientSecurity | undefined
  readonly #callers: Callers
  readonly #streams = new Set<{ destroy(): void }>()
  #closed = false

  constructor(network: NetClient, servers: InProcessServers, security: ClientSecurity | undefined) {
    this.#network = network
    this.#servers = servers
    this.#security = security
    this.#callers = new Callers(security)
  }

  async call<QI, RI, QO, RO>(
    address: string,
    method: Method<QI, RI, QO, RO>,
    request: QO,
    options: CallOptions,
  ): Promise<RI> {
    const server = this.#servers.get(address)
    const caller = server && (await this.#callers.identify(server, address, method.path))
    const stream =
      server && options.signal?.aborted !== true ? this.#connect(server, caller, address, method) : undefined
    if (stream === undefined) return this.#network.call(address, method, request, options)
    return exchange(stream, request, options, `${method.path} at ${address}`)
  }

  open<QI, RI, QO, RO>(address: string, method: Method<QI, RI, QO, RO>): Duplex<QO, RI> {
    const server = this.#servers.get(address)
    if (server === undefined) return this.#network.open(address, method)
    const open = (found: Caller | undefined): Duplex<QO, RI> =>
      this.#connect(server, found, address, method) ?? this.#network.open(address, method)
    const caller = this.#callers.identify(server, address, method.path)
    if (!(caller instanceof Promise)) return open(caller)
    const deferred = new DeferredDuplex<QO, RI>((message) => (method.bulk ? 0 : method.encodeRequest(message).length))
    this.#streams.add(deferred)
    deferred.onAbandon(() => this.#streams.delete(deferred))
    caller
      .then((found) => this.#streams.delete(deferred) && deferred.use(open(found)))
      .catch((error: unknown) => deferred.destroy(asStoreError(error, method.path)))
    return deferred
  }

  /** Undefined if the call must use the network, which also reports why it cannot be served. */
  #connect<QI, RI, QO, RO>(
    server: InProcessServer,
    caller: Caller | undefined,
    address: string,
    method: Method<QI, RI, QO, RO>,
  ): Duplex<QO, RI> | undefined {
    const handler = server.handlers.get(method.path)
    const isOpen = !this.#closed && this.#servers.get(address) === server
    if (!isOpen || handler === undefined || caller?.isTrusted() !== true) return undefined
    const end = new PipeEnd(method.bulk !== undefined)
    try {
      const metadata = this.#security && keyHeaders(this.#security, method.path)
      server.accept(handler, { end: end.peer, caller, metadata })
    } catch (error) {
      return failedDuplex(asStoreError(error, method.path))
    }
    const open = createDuplex(end, clientLaneCodec(method), {
      abort: (error) => {
        open.closed(error)
        end.abort(error)
      },
      receivedBytes: () => end.receivedBytes,
      takenBytes: () => end.takenBytes,
    })
    this.#streams.add(open.duplex)
    end.onClosed = (error) => {
      this.#streams.delete(open.duplex)
      // The caller learns only as much of the server's error as the network would carry.
      open.closed(error && (errorOfDetail(detailOf(error)) ?? error))
    }
    return open.duplex
  }

  certificateId(): string | undefined {
    return this.#network.certificateId?.()
  }

  close(): Promise<void> {
    this.#closed = true
    for (const stream of this.#streams) stream.destroy()
    return this.#network.close()
  }
}

/** `security` must be that of `network`. */
export function createInProcessClient(
  network: NetClient,
  servers: InProcessServers,
  security: ClientSecurity | undefined,
): NetClient {
  return new InProcessClient(network, servers, security)
}
