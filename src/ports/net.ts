/**
 * Calls between processes: gRPC in production, encoded bytes over a faulty virtual network in the simulator.
 *
 * Messages arrive unchanged (TCP and gRPC check them; the data path adds end-to-end checksums) and in order per stream.
 * They may be lost, or duplicated by retries, and a failure does not show whether the peer acted.
 * Errors are StoreErrors: UNAVAILABLE for an unreachable peer or broken connection, TIMEOUT at the deadline, CANCELLED
 * by the signal, TLS_FAILED for a peer that is not trusted, or whatever the peer threw.
 */

import type { StoreError } from '../model/errors.ts'
import type { Credentials, RelayedClient, NodeIdentity } from '../model/access/security.ts'

/** Bytes of one operation on a stream. */
export interface BulkData {
  readonly request: number
  readonly bytes: Uint8Array
}

/** Identifies messages that carry only bulk bytes, so that a driver can send the bytes without copying. */
export interface BulkCodec<In, Out = In> {
  /** What the message carries; undefined when it is another kind of message. */
  split(message: Out): BulkData | undefined
  join(data: BulkData): In
}

/**
 * One remote procedure: its gRPC path and codecs. Made by `src/wire/methods.ts`.
 * `In` types are what decoding gives (every field there); `Out` types are what may be sent (unset fields are defaults).
 */
export interface Method<RequestIn, ReplyIn, RequestOut = RequestIn, ReplyOut = ReplyIn> {
  /** `/holdfast.v1.Service/Name` */
  readonly path: string
  readonly kind: 'unary' | 'stream'
  encodeRequest(value: RequestOut): Uint8Array
  /** Throws INVALID_ARGUMENT on bytes that are not such a message. Byte fields are views on `bytes`. */
  decodeRequest(bytes: Uint8Array): RequestIn
  encodeReply(value: ReplyOut): Uint8Array
  decodeReply(bytes: Uint8Array): ReplyIn
  /** True for streams without bulk data whose messages are frequent enough to be worth a connection of their own. */
  readonly frequent?: boolean
  /** The server may have the certificate of a witness. Only for calls that carry neither metadata nor a secret. */
  readonly reachesWitness?: boolean
  /**
   * Set for streams with bulk data. Data messages may arrive split into smaller ones. Their bytes are not copied and
   * must not change until sent. Bytes passed to a server handler are valid until it returns. A client owns the bytes it
   * receives, and may return them to `pieceMemory`.
   */
  readonly bulk?: {
    readonly request: BulkCodec<RequestIn, RequestOut>
    readonly reply: BulkCodec<ReplyIn, ReplyOut>
    /**
     * True if the request belongs to an upload, false for a download, undefined for either. A driver may use a separate
     * connection for each direction, and then keeps order only within one.
     */
    brings?(request: RequestOut): boolean | undefined
  }
}

export interface CallOptions {
  /** On a quiet host. The driver adds the allowance for observed delay. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** Byte counters of a stream. */
export interface Traffic {
  /** Includes incomplete messages, if the driver can tell. */
  readonly receivedBytes: number
  /** Waiting locally to be sent. */
  readonly queuedBytes: number
  /** Passed to `send` so far. */
  readonly sentBytes?: number
  /** Acknowledged by the peer, about once a second; undefined if the peer does not acknowledge. */
  readonly takenBytes?: number | undefined
}

/** One end of a bidirectional stream. Handlers are set synchronously after it is obtained. */
export interface Duplex<Out, In> {
  /**
   * Queues a message; ignored once closed. Returns false if the send buffer is full: wait for `onDrain`. `sent` is
   * called when the message's memory can be reused, and never if the stream breaks or the driver cannot tell. If
   * encoding throws, nothing was sent and the stream stays usable.
   */
  send(message: Out, sent?: () => void): boolean
  /** No more messages from this side. */
  end(): void
  /** Breaks the stream at once, both ways; the other end sees CANCELLED or the error. */
  destroy(error?: StoreError): void
  /** Stops and continues delivery of messages; while stopped, the peer runs out of window and waits. */
  pause(): void
  resume(): void
  traffic(): Traffic
  onMessage(handler: (message: In) => void): void
  onDrain(handler: () => void): void
  /** The peer sent its last message (half close). */
  onEnd(handler: () => void): void
  /** Called once, when both directions are closed. There is no error if both sides ended cleanly. */
  onClose(handler: (error: StoreError | undefined) => void): void
}

export interface NetClient {
  call<RequestIn, ReplyIn, RequestOut, ReplyOut>(
    address: string,
    method: Method<RequestIn, ReplyIn, RequestOut, ReplyOut>,
    request: RequestOut,
    options: CallOptions,
  ): Promise<ReplyIn>
  /** Opens at once; a peer that cannot be reached shows as `onClose` with UNAVAILABLE. */
  open<RequestIn, ReplyIn, RequestOut, ReplyOut>(
    address: string,
    method: Method<RequestIn, ReplyIn, RequestOut, ReplyOut>,
  ): Duplex<RequestOut, ReplyIn>
  /** Changes when this client's certificate or key is replaced. An open stream keeps the one that it was opened with. */
  certificateId?(): string | undefined
  close(): Promise<void>
}

/** A TLS connection that a server accepted. */
export interface SecureConnection {
  /** From the caller's verified certificate, if that names a node of this cluster. */
  readonly node: NodeIdentity | undefined
  /**
   * Reports that the caller has shown a valid key or capability. Until then a connection without a node certificate is
   * limited in time and bytes.
   */
  authenticated(): void
}

export interface CallContext {
  /** Aborts when the caller went away or the deadline passed. */
  readonly signal: AbortSignal
  /** The caller's address, `host:port`. */
  readonly peer: string
  /** Undefined for a call in plain text. */
  readonly tls?: SecureConnection | undefined
  /** The access key in the call's metadata. It is not checked yet. */
  readonly credentials?: Credentials | undefined
  /** Whom the caller says that it calls for. */
  readonly relayed?: RelayedClient | undefined
}

/** What a service offers. The driver binds it to a port. */
export interface NetServer {
  unary<RequestIn, ReplyIn, RequestOut, ReplyOut>(
    method: Method<RequestIn, ReplyIn, RequestOut, ReplyOut>,
    handler: (request: RequestIn, context: CallContext) => Promise<ReplyOut>,
  ): void
  stream<RequestIn, ReplyIn, RequestOut, ReplyOut>(
    method: Method<RequestIn, ReplyIn, RequestOut, ReplyOut>,
    handler: (stream: Duplex<ReplyOut, RequestIn>, context: CallContext) => void,
  ): void
}
