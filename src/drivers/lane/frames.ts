/**
 * Frames of the lane, which carries one stream on its own TCP connection (docs/formats/lane.md). Copies and
 * garbage in protobuf, grpc-js and HTTP/2 were most of the cost of storing a chunk. A data frame here is a 12-byte
 * header plus the raw bytes.
 *
 * All sockets read into one shared buffer, which stays in the CPU cache. Only bytes that must wait are copied out. The
 * client keeps what it receives, so it reads large frames directly into their own memory.
 *
 * Invariants: frames stay in order. At most one frame and one read are buffered per peer. Nothing is delivered while
 * paused. An invalid header fails the stream, and its length is never trusted.
 */

import { pieceMemory } from '../../wire/byte-pool.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { GrowingBuffer } from '../grpc/request-memory.ts'

export const headBytes = 12

/** First byte of a frame. */
export const kinds = { message: 1, data: 2, end: 3, failure: 4, probe: 5 } as const

/** Payload limit of a data frame. The sender splits longer data. */
export const dataBytesMax = 1024 * 1024
/** Limit of a bulk stream's messages, by sender. A request holds at most a small chunk; thousands may be buffered. */
export const messageBytesMax = { client: limits.inlineBytesMax + 16 * 1024, server: 256 * 1024 } as const

export function oversized(length: number, max: number): StoreError {
  return new StoreError('INVALID_ARGUMENT', `send a message of ${length} bytes: larger than the limit of ${max}`)
}

/** One message: bytes of an operation, or an encoded message of the method. */
export interface LaneFrame {
  /** The operation that the bytes belong to; undefined for an encoded message. */
  readonly request: number | undefined
  readonly bytes: Uint8Array
  /** Size on the wire. */
  readonly length: number
}

export function laneFrame(request: number | undefined, bytes: Uint8Array): LaneFrame {
  return { request, bytes, length: headBytes + bytes.length }
}

/** Writes a head at `at`: kind u8, length u24le, request u64le. */
export function putHead(out: Buffer, at: number, kind: number, length: number, request = 0): void {
  out.writeUInt32LE(kind + length * 256, at)
  out.writeUInt32LE(request >>> 0, at + 4)
  out.writeUInt32LE(Math.floor(request / 2 ** 32) >>> 0, at + 8)
}

export interface FrameEvents {
  frame(frame: LaneFrame): void
  /** The peer sent its last frame. */
  end(): void
  /** The peer ended the stream with this encoded ErrorDetail. */
  failure(detail: Uint8Array): void
  /** The peer acknowledges this many bytes in total. */
  taken(bytes: number): void
  /** The input violates the lane format. */
  broken(error: StoreError): void
}

/**
 * The shared read buffer; each read is processed before the next. Its size is also the most that a paused stream
 * buffers, and equals HTTP/2's default window. Larger reads measured no faster.
 */
const shared = Buffer.allocUnsafeSlow(64 * 1024)
/** A large frame is usually followed by another, so read little more than its header here and the rest directly. */
const sharedShort = shared.subarray(0, 4096)
/** Smaller remainders are copied, because a separate read would cost more. */
const directBytesMin = 16 * 1024

export class FrameReader {
  readonly #events: FrameEvents
  /** The receiver keeps the bytes of data frames, so each frame gets memory of its own. */
  readonly #keeps: boolean
  /** Set on a stream without bulk data. Its messages may be large, so their memory grows only as they arrive. */
  readonly #partial: GrowingBuffer | undefined
  readonly #head = Buffer.allocUnsafe(headBytes)
  #headFilled = 0
  /** Kind of the current frame; 0 between frames. */
  #kind = 0
  #request = 0
  /** Bytes of the current frame that are still missing. */
  #left = 0
  /** Buffer for the current frame. Undefined if its bytes are delivered as they arrive. */
  #target: Buffer | undefined
  #filled = 0
  /** True if the last `next` returned a part of the target. */
  #direct = false
  #afterLarge = false
  /** Bytes that arrived while paused. */
  #held: Buffer | undefined
  #paused = false
  #delivering = false
  #over = false
  #arrivedBytes = 0

  constructor(events: FrameEvents, keeps: boolean, isBulk = true) {
    this.#events = events
    this.#keeps = keeps
    this.#partial = isBulk ? undefined : new GrowingBuffer()
  }

  /** The buffered bytes of an incomplete message, on a stream without bulk data. */
  get partialBytes(): number {
    return this.#partial?.length ?? 0
  }

  /** All received bytes, including partial frames. */
  get arrivedBytes(): number {
    return this.#arrivedBytes
  }

  /** The buffer for the socket's next read. */
  next(): Buffer {
    const target = this.#held === undefined ? this.#target : undefined
    this.#direct = target !== undefined && this.#left >= directBytesMin
    if (target !== undefined && this.#direct) return target.subarray(this.#filled)
    return this.#afterLarge ? sharedShort : shared
  }

  /** Call after the socket has read `count` bytes into the buffer from `next`. */
  got(count: number): void {
    if (!this.#direct || this.#over) {
      this.take(shared.subarray(0, count))
      return
    }
    this.#arrivedBytes += count
    this.#filled += count
    this.#left -= count
    if (this.#left > 0) return
    this.#delivering = true
    try {
      this.#whole()
    } finally {
      this.#delivering = false
    }
  }

  /** Processes bytes from any buffer. The caller may reuse the buffer afterwards. */
  take(bytes: Buffer): void {
    this.#arrivedBytes += bytes.length
    if (this.#over) return
    if (this.#held !== undefined) this.#held = Buffer.concat([this.#held, bytes])
    else this.#parse(bytes, false)
  }

  pause(): void {
    this.#paused = true
  }

  /** Delivers buffered bytes. A handler may pause the reader again. */
  resume(): void {
    this.#paused = false
    const held = this.#held
    if (this.#delivering || held === undefined) return
    this.#held = undefined
    this.#parse(held, true)
  }

  get paused(): boolean {
    return this.#paused
  }

  drop(): void {
    this.#over = true
    this.#held = undefined
    this.#target = undefined
    this.#partial?.take()
  }

  /** `own` means that `bytes` will not be overwritten, so a remainder need not be copied. */
  #parse(bytes: Buffer, own: boolean): void {
    let at = 0
    this.#delivering = true
    try {
      while (at < bytes.length && !this.#over) {
        if (this.#paused) {
          const rest = bytes.subarray(at)
          this.#held = own ? rest : Buffer.from(rest)
          return
        }
        at = this.#kind === 0 ? this.#readHead(bytes, at) : this.#readBody(bytes, at)
      }
    } finally {
      this.#delivering = false
    }
  }

  #readHead(bytes: Buffer, at: number): number {
    if (this.#headFilled === 0 && bytes.length - at >= headBytes) {
      this.#begin(bytes, at)
      return at + headBytes
    }
    const end = Math.min(bytes.length, at + headBytes - this.#headFilled)
    this.#headFilled += bytes.copy(this.#head, this.#headFilled, at, end)
    if (this.#headFilled === headBytes) {
      this.#headFilled = 0
      this.#begin(this.#head, 0)
    }
    return end
  }

  #begin(head: Buffer, at: number): void {
    const first = head.readUInt32LE(at)
    const kind = first % 256
    const length = (first - kind) / 256
    const isBulk = this.#partial === undefined
    const bulkMax = kind === kinds.data ? dataBytesMax : messageBytesMax[this.#keeps ? 'server' : 'client']
    const max = isBulk ? bulkMax : limits.messageBytesMax
    if (kind < kinds.message || kind > kinds.probe || length > max || (kind === kinds.data && !isBulk)) {
      this.drop()
      const what = length > max ? `a frame of ${length} bytes exceeds the limit of ${max}` : `a frame of kind ${kind}`
      this.#events.broken(
        new StoreError('INVALID_ARGUMENT', `receive a message: ${what}: the peer violates the lane protocol`),
      )
      return
    }
    this.#kind = kind
    this.#left = length
    this.#request = head.readUInt32LE(at + 4) + head.readUInt32LE(at + 8) * 2 ** 32
    this.#filled = 0
    this.#afterLarge = isBulk && this.#keeps && length >= directBytesMin
    this.#target = !isBulk || (kind === kinds.data && !this.#keeps) ? undefined : newTarget(length)
    if (length === 0) this.#whole()
  }

  #readBody(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#left)
    this.#left -= end - at
    if (this.#partial !== undefined) {
      this.#gather(this.#partial, bytes.subarray(at, end))
      return end
    }
    const target = this.#target
    if (target === undefined) {
      const request = this.#request
      if (this.#left === 0) this.#kind = 0
      this.#events.frame(laneFrame(request, plain(bytes.subarray(at, end))))
      return end
    }
    this.#filled += bytes.copy(target, this.#filled, at, end)
    if (this.#left === 0) this.#whole()
    return end
  }

  #gather(partial: GrowingBuffer, piece: Buffer): void {
    if (this.#left === 0 && partial.length === 0) {
      const copy = Buffer.allocUnsafe(piece.length)
      copy.set(piece)
      this.#whole(copy)
      return
    }
    partial.add(piece, partial.length + piece.length + this.#left)
    if (this.#left === 0) this.#whole(partial.take())
  }

  /** Delivers the completed frame. */
  #whole(bytes: Uint8Array = plain(this.#target ?? Buffer.alloc(0))): void {
    const kind = this.#kind
    this.#kind = 0
    this.#target = undefined
    if (kind === kinds.data) this.#events.frame(laneFrame(this.#request, bytes))
    else if (kind === kinds.message) this.#events.frame(laneFrame(undefined, bytes))
    else if (kind === kinds.end) this.#events.end()
    else if (kind === kinds.failure) this.#events.failure(bytes)
    else if (this.#request > 0) this.#events.taken(this.#request) // probes of older nodes carry no byte count
  }
}

/** A Uint8Array view. Receivers rely on `slice` to copy, which it does not on a Buffer. */
export function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Memory for a received frame. */
export function newTarget(length: number): Buffer {
  if (length < directBytesMin) return Buffer.allocUnsafe(length)
  const { buffer, byteOffset } = pieceMemory.take(length)
  return Buffer.from(buffer, byteOffset, length)
}

/** The first bytes of a lane connection. No HTTP request or TLS record starts with a zero. */
const magic = Buffer.from('\0HFLANE\n', 'latin1')
const version = 1
/** A hello of this version has metadata after the path. */
const metadataVersion = 2
/** Room for an access key and a relayed client of the greatest length, with every character escaped, and a session token. */
const metadataBytesMax = 12 * 1024

export interface Hello {
  /** Empty for a hello that this node cannot read. */
  readonly path: string
  /** What gRPC would carry in headers, URL-encoded. */
  readonly metadata: string
  /** Size on the wire. */
  readonly length: number
}

/** What the client says first: magic, version u8, length u8 and path of the method, then length u16le and any metadata. */
export function encodeHello(path: string, metadata?: Readonly<Record<string, string>>): Buffer {
  const name = Buffer.from(path)
  const start = [magic, Buffer.from([metadata === undefined ? version : metadataVersion, name.length]), name]
  if (metadata === undefined) return Buffer.concat(start)
  const text = Buffer.from(new URLSearchParams(metadata).toString())
  return Buffer.concat([...start, Buffer.from([text.length % 256, text.length >> 8]), text])
}

/** What the server answers: magic, version u8, 1 when it serves the method here, else 0. */
export function encodeWelcome(served: boolean): Buffer {
  return Buffer.concat([magic, Buffer.from([version, served ? 1 : 0])])
}

export const welcomeBytes: number = magic.length + 2

/** True when `bytes` may be the start of a hello or a welcome. */
export function startsLane(bytes: Buffer): boolean {
  const shown = Math.min(bytes.length, magic.length)
  return bytes.compare(magic, 0, shown, 0, shown) === 0
}

/** Parses a hello. Undefined if it is incomplete. */
export function readHello(bytes: Buffer): Hello | undefined {
  if (bytes.length < welcomeBytes) return undefined
  const pathEnd = welcomeBytes + (bytes[magic.length + 1] as number)
  if (bytes.length < pathEnd) return undefined
  const path = bytes.toString('utf8', welcomeBytes, pathEnd)
  const unreadable = { path: '', metadata: '', length: pathEnd }
  if (bytes[magic.length] === version) return { path, metadata: '', length: pathEnd }
  if (bytes[magic.length] !== metadataVersion) return unreadable
  if (bytes.length < pathEnd + 2) return undefined
  const metadataBytes = bytes.readUInt16LE(pathEnd)
  if (metadataBytes > metadataBytesMax) return unreadable
  const length = pathEnd + 2 + metadataBytes
  return bytes.length < length ? undefined : { path, metadata: bytes.toString('latin1', pathEnd + 2, length), length }
}

/** True if the server accepted the stream. */
export function isWelcome(bytes: Buffer): boolean {
  return startsLane(bytes) && bytes[magic.length] === version && bytes[magic.length + 1] === 1
}
