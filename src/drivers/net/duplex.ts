/**
 * The Duplex port over a frame stream (grpc-js, HTTP/2 or the lane), for both client and server. `send` returns false
 * above `sendBytesMark`, and `onDrain` fires at half of it.
 *
 * Invariants: a malformed message fails only its stream, with INVALID_ARGUMENT. A throwing handler fails its stream,
 * but an AssertionError ends the process. `onClose` is called exactly once, and last.
 */

import { AssertionError } from '../../base/assert.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Duplex, Traffic } from '../../ports/net.ts'

/** High-water mark of the send queue. Two large frames keep the socket busy. */
const sendBytesMark = 2 * 1024 * 1024
const drainBytesMark = sendBytesMark / 2

/** An encoded message with a size in bytes. */
export interface Sized {
  readonly length: number
}

/** The stream methods used here, common to grpc-js's client and server streams. */
export interface FrameStream<Frame extends Sized = Buffer> {
  write(frame: Frame, callback: (error: Error | null | undefined) => void): boolean
  end(): unknown
  pause(): unknown
  resume(): unknown
  on(event: 'data', listener: (frame: Frame) => void): unknown
  on(event: 'end', listener: () => void): unknown
}

export interface DuplexCodec<Out, In, Frame extends Sized = Buffer> {
  encode(message: Out): Frame
  decode(frame: Frame): In
}

/** The parts that differ between transports and sides. */
export interface DuplexEnd {
  abort(error: StoreError): void
  /** Received bytes, including partial messages. By default only complete messages are counted. */
  receivedBytes?(): number
  /** Bytes that the peer has acknowledged, if the transport reports that. */
  takenBytes?(): number | undefined
}

/** A Duplex, and the callback through which its transport reports the close. */
export interface OpenDuplex<Out, In> {
  readonly duplex: Duplex<Out, In>
  /** True once `end` was called here. */
  ended(): boolean
  /** Idempotent; the first call decides. */
  closed(error: StoreError | undefined): void
}

/** A Buffer over the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

class StreamDuplex<Out, In, Frame extends Sized> implements Duplex<Out, In> {
  readonly #stream: FrameStream<Frame>
  readonly #codec: DuplexCodec<Out, In, Frame>
  readonly #side: DuplexEnd
  #queuedBytes = 0
  #receivedBytes = 0
  #sentBytes = 0
  #wantsDrain = false
  #ended = false
  #closed = false
  #closeReason: StoreError | undefined
  #messageHandler: ((message: In) => void) | undefined
  #drainHandler: (() => void) | undefined
  #endHandler: (() => void) | undefined
  #closeHandler: ((error: StoreError | undefined) => void) | undefined

  constructor(stream: FrameStream<Frame>, codec: DuplexCodec<Out, In, Frame>, side: DuplexEnd) {
    this.#stream = stream
    this.#codec = codec
    this.#side = side
    // Always read: the end of a stream is only seen by reading it.
    stream.on('data', (frame) => this.#receive(frame))
    stream.on('end', () => {
      if (!this.#closed) this.#guarded(() => this.#endHandler?.())
    })
  }

  get hasEnded(): boolean {
    return this.#ended
  }

  send(message: Out, sent?: () => void): boolean {
    if (this.#closed || this.#ended) return true
    const frame = this.#codec.encode(message)
    this.#queuedBytes += frame.length
    this.#sentBytes += frame.length
    this.#stream.write(frame, () => {
      sent?.()
      this.#sent(frame.length)
    })
    if (this.#queuedBytes < sendBytesMark) return true
    this.#wantsDrain = true
    return false
  }

  #sent(lengthBytes: number): void {
    this.#queuedBytes -= lengthBytes
    if (!this.#wantsDrain || this.#queuedBytes > drainBytesMark || this.#closed) return
    this.#wantsDrain = false
    this.#guarded(() => this.#drainHandler?.())
  }

  end(): void {
    if (this.#closed || this.#ended) return
    this.#ended = true
    this.#stream.end()
  }

  destroy(error?: StoreError): void {
    if (this.#closed) return
    const reason = error ?? new StoreError('CANCELLED', 'stream: aborted locally')
    this.#side.abort(reason)
    this.close(reason)
  }

  pause(): void {
    if (!this.#closed) this.#stream.pause()
  }

  resume(): void {
    if (!this.#closed) this.#stream.resume()
  }

  traffic(): Traffic {
    return {
      receivedBytes: this.#side.receivedBytes?.() ?? this.#receivedBytes,
      queuedBytes: this.#queuedBytes,
      sentBytes: this.#sentBytes,
      takenBytes: this.#side.takenBytes?.(),
    }
  }

  onMessage(handler: (message: In) => void): void {
    this.#messageHandler = handler
  }

  #receive(frame: Frame): void {
    this.#receivedBytes += frame.length
    if (this.#closed || this.#messageHandler === undefined) return
    this.#guarded(() => this.#messageHandler?.(this.#codec.decode(frame)))
  }

  onDrain(handler: () => void): void {
    this.#drainHandler = handler
  }

  onEnd(handler: () => void): void {
    this.#endHandler = handler
  }

  onClose(handler: (error: StoreError | undefined) => void): void {
    this.#closeHandler = handler
  }

  #guarded(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.destroy(asStoreError(error, 'handle a message of a stream'))
    }
  }

  /** Notifies the owner in a microtask, so that `destroy` never re-enters its caller. */
  close(error: StoreError | undefined): void {
    if (this.#closed) return
    this.#closed = true
    this.#closeReason = error
    queueMicrotask(() => this.#closeHandler?.(this.#closeReason))
  }
}

/** The transport must call `closed` when the stream ends. */
export function createDuplex<Out, In, Frame extends Sized = Buffer>(
  stream: FrameStream<Frame>,
  codec: DuplexCodec<Out, In, Frame>,
  side: DuplexEnd,
): OpenDuplex<Out, In> {
  const duplex = new StreamDuplex(stream, codec, side)
  return { duplex, ended: () => duplex.hasEnded, closed: (error) => duplex.close(error) }
}

/** A stream that failed to open. It closes with `error` in a microtask, after its owner has set `onClose`. */
export function failedDuplex<Out, In>(error: StoreError): Duplex<Out, In> {
  const nothing = { write: () => true, end: () => undefined, pause: () => undefined, resume: () => undefined }
  const codec: DuplexCodec<Out, In> = {
    encode: () => Buffer.alloc(0),
    decode: () => {
      throw error
    },
  }
  const open = createDuplex<Out, In>({ ...nothing, on: () => undefined }, codec, { abort: () => undefined })
  open.closed(error)
  return open.duplex
}
