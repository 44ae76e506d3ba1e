/**
 * Adapts the handlers of the NetServer port to grpc-js, bare HTTP/2, the lane and in-process calls. Messages are decoded
 * here and not by grpc-js, so that a malformed request gets INVALID_ARGUMENT with our error detail.
 */

import type { ServerHttp2Stream } from 'node:http2'
import { Metadata, type sendUnaryData, type ServerDuplexStream, type ServerUnaryCall } from '@grpc/grpc-js'
import { AssertionError } from '../../base/assert.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { type Credentials, parseRelayed, type RelayedClient, relayedHeader } from '../../model/access/security.ts'
import type { CallContext, Duplex, Method, SecureConnection } from '../../ports/net.ts'
import type { Connection } from '../front/connection.ts'
import type { InProcessHandler } from '../in-process/server.ts'
import type { LaneCallEvents, LaneHandler } from '../lane/server.ts'
import { serverLaneCodec } from '../lane/stream.ts'
import { asBuffer, createDuplex, type DuplexCodec } from '../net/duplex.ts'
import { connectionOf, credentialsOf } from './admission.ts'
import { acceptBare } from './bare-server.ts'
import { statusOf } from './status.ts'
import type { UnreadReplies } from './unread-replies.ts'
import { abortServerStream, type BareHandler } from './windows.ts'

/** Computes its fields on demand, because most handlers use few of them. */
class LazyContext implements CallContext {
  readonly tls: SecureConnection | undefined
  readonly #peer: () => string
  readonly #header: (name: string) => unknown
  #controller: AbortController | undefined
  #aborted = false
  /** The guard asks for the key on every request of a session. */
  #key: { readonly credentials: Credentials | undefined } | undefined

  constructor(
    connection: Pick<Connection, 'tls' | 'peer'> | undefined,
    peer: () => string,
    header: (name: string) => unknown,
  ) {
    this.tls = connection?.tls
    this.#peer = connection === undefined ? peer : () => connection.peer
    this.#header = header
  }

  get peer(): string {
    return this.#peer()
  }

  get credentials(): Credentials | undefined {
    this.#key ??= { credentials: credentialsOf(this.#header) }
    return this.#key.credentials
  }

  get relayed(): RelayedClient | undefined {
    return parseRelayed(this.#header(relayedHeader))
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#aborted) this.#controller.abort()
    }
    return this.#controller.signal
  }

  abort(): void {
    this.#aborted = true
    this.#controller?.abort()
  }
}

type UnaryCall = ServerUnaryCall<Buffer, Buffer>
type StreamCall = ServerDuplexStream<Buffer, Buffer>

function contextOf(call: UnaryCall | StreamCall): LazyContext {
  // The HTTP/2 stream is not in the types of grpc-js (see windows.ts).
  const stream = (call as unknown as { call?: { stream?: ServerHttp2Stream } }).call?.stream
  return new LazyContext(
    connectionOf(stream),
    () => call.getPeer(),
    (name) => call.metadata.get(name)[0],
  )
}

export function unaryHandler<QI, RI, QO, RO>(
  method: Method<QI, RI, QO, RO>,
  handler: (request: QI, context: CallContext) => Promise<RO>,
  onFailure: (error: StoreError) => void,
  unread: UnreadReplies,
): (call: UnaryCall, respond: sendUnaryData<Buffer>) => void {
  return (call, respond) => {
    const context = contextOf(call)
    let answered = false
    call.on('cancelled', () => {
      if (!answered) context.abort()
    })
    const run = async (): Promise<Buffer> => {
      const reply = await handler(method.decodeRequest(call.request), context)
      return asBuffer(method.encodeReply(reply))
    }
    run().then(
      (reply) => {
        answered = true
        if (!call.cancelled) unread.add(call, reply.length)
        respond(null, reply)
      },
      (thrown: unknown) => {
        answered = true
        if (thrown instanceof AssertionError) throw thrown
        const error = asStoreError(thrown, method.path)
        onFailure(error)
        respond(statusOf(error))
      },
    )
  }
}

function serverCodec<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>): DuplexCodec<RO, QI> {
  return { encode: (message) => asBuffer(method.encodeReply(message)), decode: (bytes) => method.decodeRequest(bytes) }
}

/** Hands a new stream to its handler; a handler that throws breaks its stream. */
function startHandler<Out, In>(
  handler: (stream: Duplex<Out, In>, context: CallContext) => void,
  duplex: Duplex<Out, In>,
  context: CallContext,
  path: string,
): void {
  try {
    handler(duplex, context)
  } catch (thrown) {
    if (thrown instanceof AssertionError) throw thrown
    duplex.destroy(asStoreError(thrown, path))
  }
}

const brokenByPeer = (path: string): StoreError => new StoreError('CANCELLED', `${path}: the peer broke the stream`)

export function streamHandler<QI, RI, QO, RO>(
  method: Method<QI, RI, QO, RO>,
  handler: (stream: Duplex<RO, QI>, context: CallContext) => void,
  onFailure: (error: StoreError) => void,
): (call: StreamCall) => void {
  return (call) => {
    const context = contextOf(call)
    const open = createDuplex<RO, QI>(call, serverCodec(method), {
      abort: (error) => {
        if (error.code === 'INTERNAL') onFailure(error)
        abortServerStream(call, statusOf(error))
        call.destroy()
      },
    })
    let finished = false
    call.on('finish', () => {
      finished = true
    })
    call.on('close', () => {
      context.abort()
      const inOrder = open.ended() && finished
      open.closed(inOrder ? undefined : brokenByPeer(method.path))
    })
    // Send headers at once, so that the caller knows that the stream was accepted.
    call.sendMetadata(new Metadata())
    startHandler(handler, open.duplex, context, method.path)
  }
}

/** Like `streamHandler`, for a stream that bypasses grpc-js (bare.ts). */
export function bareHandler<QI, RI, QO, RO>(
  method: Method<QI, RI, QO, RO>,
  handler: (stream: Duplex<RO, QI>, context: CallContext) => void,
  onFailure: (error: StoreError) => void,
): BareHandler {
  return (stream, headers, holds) => {
    const call = acceptBare(
      stream,
      (error) => open.duplex.destroy(error),
      () => {
        context.abort()
        const inOrder = open.ended() && call.finished()
        open.closed(inOrder ? undefined : brokenByPeer(method.path))
      },
      holds,
    )
    const context = new LazyContext(
      connectionOf(stream),
      () => call.peer,
      (name) => headers[name],
    )
    const open = createDuplex<RO, QI>(call.messages, serverCodec(method), {
      abort: (error) => {
        if (error.code === 'INTERNAL') onFailure(error)
        call.abort(statusOf(error))
      },
    })
    startHandler(handler, open.duplex, context, method.path)
  }
}

/** Like `streamHandler`, for the lane (drivers/lane/server.ts). Undefined for a method that does not use it. */
export function laneHandler<QI, RI, QO, RO>(
  method: Method<QI, RI, QO, RO>,
  handler: (stream: Duplex<RO, QI>, context: CallContext) => void,
  onFailure: (error: StoreError) => void,
): LaneHandler | undefined {
  const { bulk, frequent } = method
  if (bulk === undefined && frequent !== true) return undefined
  const codec = serverLaneCodec(method)
  return (accept, metadata) => {
    const events: LaneCallEvents = {
      broken: (error) => open.duplex.destroy(error),
      closed: () => {
        context.abort()
        const inOrder = open.ended() && call.finished()
        open.closed(inOrder ? undefined : brokenByPeer(method.path))
      },
    }
    const call = accept(events, bulk !== undefined)
    const context = new LazyContext(
      call.connection,
      () => call.connection.peer,
      (name) => metadata.get(name) ?? undefined,
    )
    const abort = (error: StoreError): void => {
      if (error.code === 'INTERNAL') onFailure(error)
      call.abort(error)
    }
    const open = createDuplex(call.stream, codec, { abort, receivedBytes: () => call.stream.reader.arrivedBytes })
    startHandler(handler, open.duplex, context, method.path)
  }
}

/** Like `streamHandler`, for a caller in the same process (drivers/in-process). */
export function inProcessHandler<QI, RI, QO, RO>(
  method: Method<QI, RI, QO, RO>,
  handler: (stream: Duplex<RO, QI>, context: CallContext) => void,
  onFailure: (error: StoreError) => void,
): InProcessHandler {
  const codec = serverLaneCodec(method)
  const isUnary = method.kind === 'unary'
  return ({ end, caller, metadata }, over) => {
    const context = new LazyContext(
      caller,
      () => caller.peer,
      (name) => metadata?.[name],
    )
    let isRefused = false
    const abort = (error: StoreError): void => {
      if (isUnary || error.code === 'INTERNAL') onFailure(error)
      isRefused = true
      open.closed(error)
      end.abort(error)
    }
    const open = createDuplex(end, codec, { abort, receivedBytes: () => end.receivedBytes })
    end.onClosed = (error) => {
      over()
      const isAnswered = isUnary && (isRefused || open.ended())
      // Deferred, so that `destroy` never re-enters its caller.
      if (!isAnswered) queueMicrotask(() => context.abort())
      open.closed(error && brokenByPeer(method.path))
    }
    startHandler(handler, open.duplex, context, method.path)
  }
}

/** Serves a unary method as a stream with one message in each direction. */
export function unaryAsStream<In, Out>(
  path: string,
  handler: (request: In, context: CallContext) => Promise<Out>,
): (stream: Duplex<Out, In>, context: CallContext) => void {
  return (stream, context) =>
    stream.onMessage((request) => {
      handler(request, context)
        .then((reply) => {
          stream.send(reply)
          stream.end()
        })
        .catch((thrown: unknown) => {
          if (thrown instanceof AssertionError) throw thrown
          stream.destroy(asStoreError(thrown, path))
        })
    })
}
