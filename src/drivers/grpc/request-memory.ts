/**
 * Limits the memory that peers can occupy on a gRPC server with partial or fragmented messages.
 *
 * HTTP/2 windows limit only unread bytes. Each stream can also buffer a partial message of up to 4 MiB, and Node
 * allocates about 200 bytes per DATA frame, even for one byte. So a message is collected in one growing buffer, small
 * frames are merged while a stream is paused, and partial messages share one limit.
 *
 * Above half of that limit, only the oldest messages are read, and flow control blocks the other senders. Resetting
 * their streams instead would make a thousand clients restart forever. A stream is reset only if it blocks others for
 * too long or holds too much.
 */

import { constants, type ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { ChurnMap } from '../../base/churn-map.ts'
import { limits } from '../../model/limits.ts'

const unfinishedBytesDefault = 128 * 1024 * 1024
/** 4 MiB takes half a minute on a slow link. */
const timeoutMsDefault = 30_000
/** Smaller amounts are not counted, because HTTP/2's default window allows them anyway. */
const countedBytesMin = 64 * 1024
/** Smaller frames are merged. For larger ones the overhead is negligible. */
const smallFrameBytes = 1024
/** Overhead in grpc-js per fragment, and per complete message that has not been read yet. */
const pieceBytes = 200
const messageBytes = 600
/** The gRPC message prefix: compression flag and length. */
const headBytes = 5

const nothing = Buffer.alloc(0)

/** A growing buffer, at most twice the size of its content. */
export class GrowingBuffer {
  #memory = nothing
  #length = 0

  get length(): number {
    return this.#length
  }

  /** `wantBytes` is the final size, if known. */
  add(piece: Uint8Array, wantBytes: number = Number.MAX_SAFE_INTEGER): void {
    const length = this.#length + piece.length
    if (length > this.#memory.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(length, Math.min(wantBytes, 2 * this.#memory.length)))
      larger.set(this.#memory.subarray(0, this.#length))
      this.#memory = larger
    }
    this.#memory.set(piece, this.#length)
    this.#length = length
  }

  /** Returns the content and empties the buffer. */
  take(): Buffer {
    const whole = this.#memory.subarray(0, this.#length)
    this.#memory = nothing
    this.#length = 0
    return whole
  }
}

/** An HTTP/2 stream, or the socket of a lane. */
type Source = ServerHttp2Stream | Socket

/** Pauses a stream regardless of its consumer. The returned function restores the consumer's latest choice. */
function throttle(stream: Readable): () => void {
  const { pause, resume } = stream
  let wanted = !stream.isPaused()
  pause.call(stream)
  stream.pause = () => {
    wanted = false
    return stream
  }
  stream.resume = () => {
    wanted = true
    return stream
  }
  return () => {
    stream.pause = pause
    stream.resume = resume
    if (wanted) stream.resume()
  }
}

interface Held {
  bytes: number
  /** When the stream was last allowed to continue. */
  sinceMs: number
  /** Set only while the stream is throttled. */
  release: (() => void) | undefined
}

/** True if the consumer has paused the stream, which then should not occupy a priority slot. */
function isIdle(stream: Source, { release: letGo }: Held): boolean {
  return letGo === undefined && stream.isPaused()
}

/** The partial messages of all streams of a server. */
class PartialMessages {
  readonly #bytesMax: number
  readonly #timeoutMs: number
  /** This many of the oldest messages always continue. At full size they use half of the limit. */
  readonly #first: number
  /** Oldest first. */
  readonly #held = new ChurnMap<Source, Held>()
  #bytes = 0
  #waiting = 0
  #timer: NodeJS.Timeout | undefined

  constructor(bytesMax: number = unfinishedBytesDefault, timeoutMs: number = timeoutMsDefault) {
    this.#bytesMax = bytesMax
    this.#timeoutMs = timeoutMs
    this.#first = Math.max(1, Math.floor(bytesMax / 2 / limits.messageBytesMax))
  }

  /** Records the buffered bytes of a stream's partial message; 0 if there is none or the stream has closed. */
  holds(stream: Source, bytes: number): void {
    const counted = bytes < countedBytesMin ? 0 : bytes
    let held = this.#held.get(stream)
    if (counted === 0) {
      if (held !== undefined) this.#forget(stream, held)
      return
    }
    if (held === undefined) {
      held = { bytes: 0, sinceMs: performance.now(), release: undefined }
      this.#held.set(stream, held)
    }
    this.#bytes += counted - held.bytes
    held.bytes = counted
    if (counted > this.#bytesMax / 8) this.#end(stream, held)
    else if (this.#bytes > this.#bytesMax / 2 && held.release === undefined && !this.#isFirst(stream)) {
      held.release = throttle(stream)
      this.#waiting++
      if (this.#timer === undefined) this.#scheduleCheck()
    }
  }

  #forget(stream: Source, held: Held): void {
    this.#held.delete(stream)
    this.#bytes -= held.bytes
    this.#release(held)
    if (this.#waiting > 0) this.#resumeThrottled()
  }

  #release(held: Held): void {
    if (held.release === undefined) return
    held.release()
    held.release = undefined
    held.sinceMs = performance.now()
    this.#waiting--
  }

  #isFirst(stream: Source): boolean {
    let place = 0
    for (const [one, held] of this.#held) {
      if (one === stream) return true
      if (!isIdle(one, held) && ++place === this.#first) return false
    }
    return false
  }

  /** Resumes throttled streams, oldest first, as far as the budget allows. */
  #resumeThrottled(): void {
    let room = this.#bytesMax / 2 - this.#bytes
    let place = 0
    for (const [stream, held] of this.#held) {
      if (place >= this.#first && room <= 0) return
      if (!isIdle(stream, held)) place++
      if (held.release === undefined) continue
      this.#release(held)
      room -= limits.messageBytesMax / 4
    }
  }

  /** Resets streams that were allowed to continue for the whole timeout while others waited. */
  #endSlow(): void {
    this.#timer = undefined
    if (this.#waiting === 0) return
    const before = performance.now() - this.#timeoutMs
    for (const [stream, held] of this.#held) {
      if (held.release === undefined && held.sinceMs < before) this.#end(stream, held)
    }
    if (this.#waiting > 0) this.#scheduleCheck()
  }

  #scheduleCheck(): void {
    this.#timer = setTimeout(() => this.#endSlow(), this.#timeoutMs / 4).unref()
  }

  #end(stream: Source, held: Held): void {
    this.#forget(stream, held)
    // Deferred: a session that has to send while Node.js is closing one of its streams hangs forever.
    setImmediate(() => ('close' in stream ? stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM) : stream.destroy()))
  }
}

/** Records the buffered bytes of a stream's partial message. `isLimited`: its caller is not authenticated yet. */
export type PartialBudget = (stream: Source, bytes: number, isLimited: boolean) => void

/** Unauthenticated callers have a separate limit, so that they cannot delay the messages of others. */
export function createPartialBudget(bytesMax?: number, timeoutMs?: number): PartialBudget {
  const authenticated = new PartialMessages(bytesMax, timeoutMs)
  const unauthenticated = new PartialMessages(bytesMax, timeoutMs)
  return (stream, bytes, isLimited) => {
    const [charged, other] = isLimited ? [unauthenticated, authenticated] : [authenticated, unauthenticated]
    other.holds(stream, 0)
    charged.holds(stream, bytes)
  }
}

/** Merges small frames that arrive while the stream is paused. */
export function joinWhilePaused(stream: ServerHttp2Stream): void {
  const push = stream.push.bind(stream)
  const read = stream.read.bind(stream)
  const joined = new GrowingBuffer()
  const handOver = (): void => {
    if (joined.length > 0) push(joined.take())
  }
  stream.push = (frame: Buffer | null) => {
    if (frame !== null && frame.length < smallFrameBytes && stream.isPaused()) {
      joined.add(frame)
      return false
    }
    handOver()
    return push(frame)
  }
  stream.read = (size?: number) => {
    // read(0) only triggers a refill.
    if (size !== 0) handOver()
    return read(size)
  }
}

/** Reports to `holds` the memory that grpc-js uses for a stream's partial and unread messages. */
export function watchPieces(stream: ServerHttp2Stream, holds: (bytes: number) => void): void {
  let headFilled = 0
  let left = 0
  let held = 0
  stream.on('data', (frame: Buffer) => {
    let messages = 0
    for (let at = 0; at < frame.length;) {
      if (headFilled < headBytes) {
        if (headFilled > 0) left = left * 256 + (frame[at] as number)
        headFilled++
        at++
      } else {
        const taken = Math.min(left, frame.length - at)
        left -= taken
        at += taken
        held += taken + pieceBytes
      }
      if (headFilled < headBytes || left > 0) continue
      headFilled = 0
      held = 0
      messages++
    }
    // grpc-js stops reading until all these messages are consumed.
    holds(held + Math.max(0, messages - 1) * messageBytes)
  })
}
