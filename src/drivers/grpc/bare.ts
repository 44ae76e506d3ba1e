/**
 * gRPC framing on plain HTTP/2, shared by client and server. Meta sessions, Raft, node control and bulk streams use it.
 *
 * grpc-js passes each message through a dozen objects, promises and events, which costs several times the message
 * itself. Here the messages of one event-loop iteration share a write, and incoming ones are parsed in place. The wire
 * format is standard gRPC, so the peer may use any library.
 *
 * Invariants: messages stay in order. An oversized, compressed or truncated message fails the stream with a clear
 * error. While paused, nothing is delivered and the peer runs out of window.
 */

import type { Http2Stream } from 'node:http2'
import { type Outcome, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { FrameStream } from '../net/duplex.ts'
import { GrowingBuffer } from './request-memory.ts'

const headBytes = 5
/** Queued messages are copied into one buffer up to this size. Above it, copying costs more than another write. */
const joinBytesMax = 64 * 1024

/** `length` is 0 if unknown. `outcome` applies to the whole call. */
export function messageTooLong(length: number, doing: 'send' | 'receive', outcome: Outcome): StoreError {
  const what = length === 0 ? 'a message' : `a message of ${length} bytes`
  const limit = `larger than the limit of ${limits.messageBytesMax}`
  const advice = `split it into several messages, and send chunk data in frames of at most ${limits.unaryChunkBytesMax}`
  return new StoreError('INVALID_ARGUMENT', `${doing} ${what}: ${limit}; ${advice}`, { outcome })
}

interface Queued {
  readonly bytes: Buffer
  readonly callback: (error: Error | null | undefined) => void
}

function putHead(out: Buffer, at: number, length: number): void {
  out[at] = 0
  out.writeUInt32BE(length, at + 1)
}

function writeEach(stream: Http2Stream, queue: readonly Queued[]): void {
  stream.cork()
  for (const { bytes, callback } of queue) {
    const head = Buffer.allocUnsafe(headBytes)
    putHead(head, 0, bytes.length)
    stream.write(head)
    stream.write(bytes, callback)
  }
  stream.uncork()
}

/** Messages over one HTTP/2 stream. */
export class MessageStream implements FrameStream {
  /** Undefined until `attach`. Messages queue meanwhile. */
  #stream: Http2Stream | undefined
  readonly #onBroken: (error: StoreError) => void
  readonly #holds: (bytes: number) => void
  #queue: Queued[] = []
  #queuedBytes = 0
  #ending = false
  #dropped = false
  /** Received bytes that are not yet parsed or delivered. */
  #received: Buffer | undefined
  /** A partial message or header, until it has `#wantBytes`. */
  readonly #gathered = new GrowingBuffer()
  #wantBytes = 0
  #arrivedBytes = 0
  #paused = false
  #delivering = false
  #ended = false
  #onData: (bytes: Buffer) => void = () => undefined
  #onEnd: (() => void)[] = []

  /** `onBroken` gets framing errors and must end the stream. `holds` gets the buffered bytes of a partial message. */
  constructor(
    stream: Http2Stream | undefined,
    onBroken: (error: StoreError) => void,
    holds: (bytes: number) => void = () => undefined,
  ) {
    this.#onBroken = onBroken
    this.#holds = holds
    if (stream !== undefined) this.attach(stream)
  }

  /** Supplies the stream, if the constructor got none. */
  attach(stream: Http2Stream): void {
    this.#stream = stream
    stream.on('data', (chunk: Buffer) => this.#arrived(chunk))
    stream.on('end', () => {
      this.#ended = true
      this.#deliver()
    })
    if (this.#paused) stream.pause()
    if (this.#queue.length > 0) this.#flush()
    else if (this.#ending) stream.end()
  }

  on(event: 'data' | 'end', listener: ((bytes: Buffer) => void) & (() => void)): void {
    if (event === 'data') this.#onData = listener
    else this.#onEnd.push(listener)
  }

  write(bytes: Buffer, callback: (error: Error | null | undefined) => void): boolean {
    if (this.#dropped || this.#ending) return false
    if (bytes.length > limits.messageBytesMax) {
      this.#onBroken(messageTooLong(bytes.length, 'send', 'unknown'))
      return false
    }
    if (this.#queue.length === 0) process.nextTick(() => this.#flush())
    this.#queue.push({ bytes, callback })
    this.#queuedBytes += headBytes + bytes.length
    return true
  }

  #flush(): void {
    const stream = this.#stream
    if (this.#dropped || this.#queue.length === 0 || stream === undefined) return
    const queue = this.#queue
    const total = this.#queuedBytes
    this.#queue = []
    this.#queuedBytes = 0
    if (total > joinBytesMax) writeEach(stream, queue)
    else {
      const joined = Buffer.allocUnsafe(total)
      let at = 0
      for (const { bytes } of queue) {
        putHead(joined, at, bytes.length)
        joined.set(bytes, at + headBytes)
        at += headBytes + bytes.length
      }
      stream.write(joined, (error) => {
        for (const { callback } of queue) callback(error)
      })
    }
    if (this.#ending) stream.end()
  }

  end(): void {
    this.#ending = true
    if (this.#queue.length === 0 && !this.#dropped) this.#stream?.end()
  }

  /** Discards unsent messages and stops delivery. */
  drop(): void {
    this.#dropped = true
    this.#queue = []
    this.#received = undefined
    this.#gathered.take()
    this.#stream?.resume() // what still arrives is thrown away
  }

  pause(): void {
    this.#paused = true
    if (!this.#dropped) this.#stream?.pause()
  }

  resume(): void {
    this.#paused = false
    if (!this.#delivering) this.#deliver()
    if (!this.#paused) this.#stream?.resume()
  }

  /**
   * The peer has sent everything. Takes what HTTP/2 still buffers, at most one receive window, so that a paused reader gets
   * it even if the connection closes first.
   */
  complete(): void {
    // Without a size, Node.js 26 returns one piece at a time, and `#arrived` would copy all earlier ones for each.
    while ((this.#stream?.read(this.#stream.readableLength || undefined) ?? null) !== null) {
      // Each read emits 'data'.
    }
    this.#ended = true
    this.#deliver()
  }

  get arrivedBytes(): number {
    return this.#arrivedBytes
  }

  #arrived(chunk: Buffer): void {
    this.#arrivedBytes += chunk.length
    if (this.#dropped) return
    if (this.#wantBytes > 0) {
      this.#gathered.add(chunk, this.#wantBytes)
      const isWhole = this.#gathered.length >= this.#wantBytes
      this.#holds(isWhole ? 0 : this.#gathered.length)
      if (!isWhole) return
      this.#received = this.#gathered.take()
      this.#wantBytes = 0
    } else {
      this.#received = this.#received === undefined ? chunk : Buffer.concat([this.#received, chunk])
    }
    if (!this.#delivering) this.#deliver()
  }

  /** Delivers complete messages unless paused, and then the end of the stream. */
  #deliver(): void {
    this.#delivering = true
    try {
      for (let bytes = this.#received; bytes !== undefined && !this.#paused && !this.#dropped; bytes = this.#received) {
        const message = this.#next(bytes)
        if (message === undefined) break
        this.#onData(message)
      }
    } finally {
      this.#delivering = false
    }
    if (!this.#ended || this.#paused || this.#dropped) return
    if (this.#received !== undefined || this.#wantBytes > 0) {
      this.#onBroken(new StoreError('UNAVAILABLE', 'receive a message: the stream ended in the middle of it'))
      return
    }
    for (const tell of this.#onEnd.splice(0)) tell()
  }

  /** Removes and returns the first complete message of `bytes`, if there is one. */
  #next(bytes: Buffer): Buffer | undefined {
    if (bytes.length < headBytes) return this.#gather(bytes, headBytes)
    const length = bytes.readUInt32BE(1)
    if (bytes[0] !== 0) {
      this.#onBroken(
        new StoreError('INVALID_ARGUMENT', 'receive a message: it is compressed, which was not negotiated'),
      )
      return undefined
    }
    if (length > limits.messageBytesMax) {
      this.#onBroken(messageTooLong(length, 'receive', 'unknown'))
      return undefined
    }
    const end = headBytes + length
    if (bytes.length < end) return this.#gather(bytes, end)
    this.#received = bytes.length === end ? undefined : bytes.subarray(end)
    return bytes.subarray(headBytes, end)
  }

  /** Copies the bytes, because a slice would keep the whole network buffer alive. */
  #gather(bytes: Buffer, wantBytes: number): undefined {
    this.#received = undefined
    this.#wantBytes = wantBytes
    this.#gathered.add(bytes)
    this.#holds(bytes.length)
  }
}
