/**
 * The frames of the lane: how one stream of bulk travels on a TCP connection of its own (docs/formats/lane.md).
 *
 * Why: gRPC passes each byte through protobuf, grpc-js and HTTP/2, which copy it and leave buffers for the collector; that
 * was most of what storing a chunk cost. Here a data frame is a head of 12 bytes and the bytes as they lie.
 *
 * This file reads frames. Sockets read into one buffer of the process, which stays in the processor's cache; only what has
 * to wait is copied out of it. A side that keeps what it receives (the client) reads large frames straight into memory of
 * their own. Invariants: frames keep their order; what is held for a peer is one frame and one read; nothing is delivered
 * while paused; bytes that are no frames break the stream with a clear error and are never believed as a length.
 */

import { pieceMemory } from '../../wire/byte-pool.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'

export const headBytes = 12

/** First byte of a frame. */
export const kinds = { message: 1, data: 2, end: 3, failure: 4, probe: 5 } as const

/** Most bytes in a data frame; the sender cuts what is longer. */
export const dataBytesMax = 1024 * 1024
/**
 * Most bytes of any other message, by who sends it. A request has at most a small chunk in it, and thousands of clients may each
 * have one under way.
 */
export const messageBytesMax = { client: limits.inlineBytesMax + 16 * 1024, server: 256 * 1024 } as const

/** One message: bytes of an operation, or an encoded message of the method. */
export interface LaneFrame {
  /** The operation that the bytes belong to; undefined for an encoded message. */
  readonly request: number | undefined
  readonly bytes: Uint8Array
  /** On the wire. */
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

/** What a reader makes of the bytes that arrive. */
export interface FrameEvents {
  frame(frame: LaneFrame): void
  /** The peer sent its last frame. */
  end(): void
  /** The peer ended the stream with this encoded ErrorDetail. */
  failure(detail: Uint8Array): void
  /** The peer has so many bytes of what was sent to it. */
  taken(bytes: number): void
  /** What came is not the lane's format. */
  broken(error: StoreError): void
}

/**
 * Every socket reads into this one, and what came is dealt with before the next read. Its size is also what a paused stream may
 * have to keep: no more than HTTP/2's own window. Larger reads were measured and bring nothing.
 */
const shared = Buffer.allocUnsafeSlow(64 * 1024)
/** After a large frame another one is likely: little more than its head is read here, the rest where it belongs. */
const sharedShort = shared.subarray(0, 4096)
/** Less than this is copied: a read of its own would cost more. */
const directBytesMin = 16 * 1024

export class FrameReader {
  readonly #events: FrameEvents
  /** The receiver keeps the bytes of data frames, so each frame gets memory of its own. */
  readonly #keeps: boolean
  readonly #head = Buffer.allocUnsafe(headBytes)
  #headFilled = 0
  /** Of the frame that is being received; 0 between frames. */
  #kind = 0
  #request = 0
  /** Bytes of it that have not come yet. */
  #left = 0
  /** Where it is gathered; undefined when its bytes are delivered as they come. */
  #target: Buffer | undefined
  #filled = 0
  /** The last `next` gave a part of the target. */
  #direct = false
  #afterLarge = false
  /** Came during a pause. */
  #held: Buffer | undefined
  #paused = false
  #delivering = false
  #over = false
  #arrivedBytes = 0

  constructor(events: FrameEvents, keeps: boolean) {
    this.#events = events
    this.#keeps = keeps
  }

  /** All that came, frames that are not whole yet too. */
  get arrivedBytes(): number {
    return this.#arrivedBytes
  }

  /** Where the socket shall read to. */
  next(): Buffer {
    const target = this.#held === undefined ? this.#target : undefined
    this.#direct = target !== undefined && this.#left >= directBytesMin
    if (target !== undefined && this.#direct) return target.subarray(this.#filled)
    return this.#afterLarge ? sharedShort : shared
  }

  /** The socket read `count` bytes to what `next` gave. */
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

  /** Bytes that were read elsewhere; they are not kept. */
  take(bytes: Buffer): void {
    this.#arrivedBytes += bytes.length
    if (this.#over) return
    if (this.#held !== undefined) this.#held = Buffer.concat([this.#held, bytes])
    else this.#parse(bytes, false)
  }

  pause(): void {
    this.#paused = true
  }

  /** Delivers what was held; may be paused again by that. */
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

  /** Nothing is delivered any more. */
  drop(): void {
    this.#over = true
    this.#held = undefined
    this.#target = undefined
  }

  /** `own`: the bytes stay as they are, so what has to wait need not be copied. */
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
    const max = kind === kinds.data ? dataBytesMax : messageBytesMax[this.#keeps ? 'server' : 'client']
    if (kind < kinds.message || kind > kinds.probe || length > max) {
      this.drop()
      const what = length > max ? `a frame of ${length} bytes where ${max} are the most` : `a frame of kind ${kind}`
      this.#events.broken(
        new StoreError('INVALID_ARGUMENT', `receive chunks: ${what}: the peer does not keep to the format`),
      )
      return
    }
    this.#kind = kind
    this.#left = length
    this.#request = head.readUInt32LE(at + 4) + head.readUInt32LE(at + 8) * 2 ** 32
    this.#filled = 0
    this.#afterLarge = this.#keeps && length >= directBytesMin
    this.#target = kind === kinds.data && !this.#keeps ? undefined : newTarget(length)
    if (length === 0) this.#whole()
  }

  #readBody(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#left)
    this.#left -= end - at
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

  /** The frame is gathered. */
  #whole(): void {
    const kind = this.#kind
    const bytes = plain(this.#target ?? Buffer.alloc(0))
    this.#kind = 0
    this.#target = undefined
    if (kind === kinds.data) this.#events.frame(laneFrame(this.#request, bytes))
    else if (kind === kinds.message) this.#events.frame(laneFrame(undefined, bytes))
    else if (kind === kinds.end) this.#events.end()
    else if (kind === kinds.failure) this.#events.failure(bytes)
    else if (this.#request > 0) this.#events.taken(this.#request) // an older node says nothing by its probes
  }
}

/** The same memory as a Uint8Array: `slice` of a Buffer copies nothing, and receivers rely on their copies here. */
function plain(bytes: Buffer): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

function newTarget(length: number): Buffer {
  if (length < directBytesMin) return Buffer.allocUnsafe(length)
  const { buffer, byteOffset } = pieceMemory.take(length)
  return Buffer.from(buffer, byteOffset, length)
}

/** How a connection of the lane begins. No HTTP request and no TLS record starts with a zero. */
const magic = Buffer.from('\0HFLANE\n', 'latin1')
const version = 1
const pathBytesMax = 255

/** What the client says first: magic, version u8, length of the path u8, path of the method. */
export function layHello(path: string): Buffer {
  const name = Buffer.from(path)
  return Buffer.concat([magic, Buffer.from([version, name.length]), name])
}

/** What the server answers: magic, version u8, 1 when it serves the method here, else 0. */
export function layWelcome(served: boolean): Buffer {
  return Buffer.concat([magic, Buffer.from([version, served ? 1 : 0])])
}

export const welcomeBytes: number = magic.length + 2
export const helloBytesMax: number = magic.length + 2 + pathBytesMax

/** True when `bytes` may be the start of a hello or a welcome. */
export function startsLane(bytes: Buffer): boolean {
  const shown = Math.min(bytes.length, magic.length)
  return bytes.compare(magic, 0, shown, 0, shown) === 0
}

/** The path that a hello names, and its length; undefined while more has to come. `path` is empty for another version. */
export function readHello(bytes: Buffer): { path: string; length: number } | undefined {
  if (bytes.length < welcomeBytes) return undefined
  const length = welcomeBytes + (bytes[magic.length + 1] as number)
  if (bytes.length < length) return undefined
  return { path: bytes[magic.length] === version ? bytes.toString('utf8', welcomeBytes, length) : '', length }
}

/** True when the welcome takes the stream. */
export function isWelcome(bytes: Buffer): boolean {
  return startsLane(bytes) && bytes[magic.length] === version && bytes[magic.length + 1] === 1
}
