/**
 * One stream on a TCP connection of its own, for drivers/net/duplex.ts: what both ends of the lane share (why: frames.ts).
 *
 * What is sent in one turn of the event loop leaves in one system call, after all that has come in it was dealt with: heads and short
 * messages joined, long payloads as they lie. Invariants: frames keep their order; `end` comes after everything that was written.
 */

import type { Socket } from 'node:net'
import { StoreError } from '../../model/errors.ts'
import type { DuplexCodec, FrameStream } from '../net/duplex.ts'
import type { BulkCodec } from '../../ports/net.ts'
import {
  dataBytesMax,
  type FrameEvents,
  FrameReader,
  headBytes,
  kinds,
  type LaneFrame,
  laneFrame,
  messageBytesMax,
  putHead,
} from './frames.ts'

/** Payloads up to here are copied next to their heads; beyond, one more piece costs less than the copy. */
const joinBytesMax = 8 * 1024
/**
 * TCP tells of a peer's death only to who reads or writes: a paused side writes an empty frame so often. A node also writes one
 * when more has come to it: on a slow line that is the only sign of life that a client with megabytes on their way gets.
 */
const probeMs = 1000

interface Queued {
  readonly frame: LaneFrame
  readonly callback: (error: Error | null | undefined) => void
}

/** What ends a stream from outside; `frame` and pauses are dealt with here. */
export interface LaneEnds extends Omit<FrameEvents, 'frame' | 'taken'> {
  /** The connection is gone. */
  closed(): void
}

export class LaneStream implements FrameStream<LaneFrame> {
  readonly reader: FrameReader
  readonly #ends: LaneEnds
  readonly #isServer: boolean
  #socket: Socket | undefined
  #queue: Queued[] = []
  #ending = false
  #dropped = false
  #probes: NodeJS.Timeout | undefined
  /** The last probe has not left yet: one who reads nothing would have more and more of them wait here. */
  #probing = false
  /** Bytes that the peer was told to have come. */
  #toldBytes = 0
  #takenBytes: number | undefined
  #onData: (frame: LaneFrame) => void = () => undefined
  #onEnd: () => void = () => undefined

  /** The client keeps the bytes that it is given; the server has the last word, and closes the connection after it. */
  constructor(side: 'client' | 'server', ends: LaneEnds) {
    this.#isServer = side === 'server'
    this.#ends = ends
    const events = {
      frame: (frame: LaneFrame) => this.#onData(frame),
      end: () => {
        this.#onEnd()
        ends.end()
      },
      failure: (detail: Uint8Array) => ends.failure(detail),
      taken: (bytes: number) => {
        this.#takenBytes = bytes
      },
      broken: (error: StoreError) => ends.broken(error),
    }
    this.reader = new FrameReader(events, !this.#isServer)
  }

  /** Of the frames that were sent, what the peer said that it has; undefined when it has said nothing. */
  get takenBytes(): number | undefined {
    return this.#takenBytes
  }

  /** The connection, whose reads go to `reader`. */
  attach(socket: Socket): void {
    this.#socket = socket
    this.#probes = setInterval(() => this.#probe(socket), probeMs)
    this.#probes.unref()
    socket.on('error', () => undefined) // 'close' follows
    socket.once('close', () => {
      clearInterval(this.#probes)
      this.#ends.closed()
    })
  }

  on(event: 'data' | 'end', listener: ((frame: LaneFrame) => void) & (() => void)): void {
    if (event === 'data') this.#onData = listener
    else this.#onEnd = listener
  }

  write(frame: LaneFrame, callback: (error: Error | null | undefined) => void): boolean {
    if (this.#dropped || this.#ending) return false
    const max = messageBytesMax[this.#isServer ? 'server' : 'client']
    if (frame.request === undefined && frame.bytes.length > max) {
      const message = `send a message of ${frame.bytes.length} bytes: larger than ${max}, the most there is`
      this.#ends.broken(new StoreError('INVALID_ARGUMENT', message))
      return false
    }
    if (this.#queue.length === 0) setImmediate(() => this.#flush())
    this.#queue.push({ frame, callback })
    return true
  }

  #flush(): void {
    const socket = this.#socket
    const queue = this.#queue
    if (this.#dropped || socket === undefined) return
    this.#queue = []
    const pieces = layFrames(queue, this.#ending)
    const last = pieces.pop()
    socket.cork()
    for (const piece of pieces) socket.write(piece)
    if (last !== undefined) {
      socket.write(last, (error) => {
        for (const { callback } of queue) callback(error)
      })
    }
    socket.uncork()
    if (this.#ending && this.#isServer) socket.end()
  }

  end(): void {
    if (this.#ending) return
    this.#ending = true
    if (this.#queue.length === 0) setImmediate(() => this.#flush())
  }

  /** Forgets what was not handed to the socket yet, and delivers nothing any more. */
  drop(): void {
    this.#dropped = true
    this.#queue = []
    clearInterval(this.#probes)
    this.reader.drop()
    this.#socket?.resume() // what still arrives is thrown away
  }

  pause(): void {
    if (this.#dropped || this.reader.paused) return
    this.reader.pause()
    this.#socket?.pause()
  }

  #probe(socket: Socket): void {
    const { arrivedBytes, paused } = this.reader
    const hasNews = this.#isServer && arrivedBytes !== this.#toldBytes
    // What waits to be sent asks whether the peer is there, too.
    const asks = paused && socket.writableLength === 0
    if (this.#probing || socket.writableEnded || !(hasNews || asks)) return
    this.#toldBytes = arrivedBytes
    const frame = Buffer.allocUnsafe(headBytes)
    putHead(frame, 0, kinds.probe, 0, arrivedBytes)
    this.#probing = true
    socket.write(frame, () => {
      this.#probing = false
    })
  }

  resume(): void {
    this.reader.resume()
    if (!this.reader.paused) this.#socket?.resume()
  }
}

/** The pieces to write: short ones joined, long payloads as they are. */
function layFrames(queue: readonly Queued[], ending: boolean): Uint8Array[] {
  let joinedBytes = ending ? headBytes : 0
  for (const { frame } of queue) {
    const { length } = frame.bytes
    joinedBytes += length > joinBytesMax ? headBytes * Math.ceil(length / dataBytesMax) : headBytes + length
  }
  const joined = Buffer.allocUnsafe(joinedBytes)
  const pieces: Uint8Array[] = []
  let from = 0
  let at = 0
  for (const { frame } of queue) {
    const { bytes, request } = frame
    const kind = request === undefined ? kinds.message : kinds.data
    if (bytes.length <= joinBytesMax) {
      putHead(joined, at, kind, bytes.length, request)
      joined.set(bytes, at + headBytes)
      at += headBytes + bytes.length
      continue
    }
    for (let start = 0; start < bytes.length; start += dataBytesMax) {
      const part = bytes.subarray(start, start + dataBytesMax)
      putHead(joined, at, kind, part.length, request)
      at += headBytes
      pieces.push(joined.subarray(from, at), part)
      from = at
    }
  }
  if (ending) {
    putHead(joined, at, kinds.end, 0)
    at += headBytes
  }
  if (at > from) pieces.push(joined.subarray(from, at))
  return pieces
}

/** Frames of one direction each way, from the codecs of a method. */
export function laneCodec<Out, In>(
  out: BulkCodec<unknown, Out>,
  encode: (message: Out) => Uint8Array,
  into: BulkCodec<In, never>,
  decode: (bytes: Uint8Array) => In,
): DuplexCodec<Out, In, LaneFrame> {
  return {
    encode: (message) => {
      const data = out.split(message)
      return data === undefined ? laneFrame(undefined, encode(message)) : laneFrame(data.request, data.bytes)
    },
    decode: ({ request, bytes }) => (request === undefined ? decode(bytes) : into.join({ request, bytes })),
  }
}
