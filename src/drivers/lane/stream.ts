/**
 * One lane stream (see frames.ts), shared by client and server. The frames of one event-loop iteration leave in one
 * system call, after its input is processed. Headers and short messages are merged; long payloads are not copied.
 *
 * Invariants: frames stay in order. The end frame follows all written frames.
 */

import type { Socket } from 'node:net'
import type { StoreError } from '../../model/errors.ts'
import type { DuplexCodec, FrameStream } from '../net/duplex.ts'
import { limitTlsWrites } from '../net/tls-writes.ts'
import { limits } from '../../model/limits.ts'
import type { BulkCodec, Method } from '../../ports/net.ts'
import { every } from '../system/shared-timer.ts'
import {
  dataBytesMax,
  type FrameEvents,
  FrameReader,
  headBytes,
  kinds,
  type LaneFrame,
  laneFrame,
  messageBytesMax,
  oversized,
  putHead,
} from './frames.ts'

/** Payloads up to this size are copied next to their headers. Above it, another write segment is cheaper. */
const joinBytesMax = 8 * 1024
/**
 * Interval of empty probe frames. A paused side sends them, because TCP reveals a dead peer only on I/O. A node also
 * sends one after receiving data: on a slow link, that is an uploading client's only sign of progress.
 */
const probeMs = 1000
/** On a stream without bulk data, a side sends a probe after this many intervals without output. */
const keepaliveIntervals = { client: 10, server: 6 } as const
/** Intervals without input after which such a stream is closed. Unlike time, they do not pass while this process is paused. */
const silentIntervalsMax = { client: 15, server: 40 } as const

interface Queued {
  readonly frame: LaneFrame
  readonly callback: (error: Error | null | undefined) => void
}

/** Events that end a stream. */
export interface LaneEnds extends Omit<FrameEvents, 'frame' | 'taken'> {
  /** The connection is gone. */
  closed(): void
}

export class LaneStream implements FrameStream<LaneFrame> {
  readonly reader: FrameReader
  readonly #ends: LaneEnds
  readonly #isServer: boolean
  readonly #isBulk: boolean
  readonly #messageBytesMax: number
  readonly #scheduleFlush: () => void
  #socket: Socket | undefined
  #queue: Queued[] = []
  #ending = false
  #dropped = false
  /** The connection ended while paused. TLS reports that even before the frames that `reader` holds are delivered. */
  #isCloseDue = false
  #stopProbes: () => void = () => undefined
  #intervals = 0
  /** The number of intervals that had ended at the last output. */
  #sentInterval = 0
  /** The last interval with input, and the byte count at its end. */
  #heard = { interval: 0, bytes: 0 }
  /** The last probe is still unsent. This keeps probes from piling up for a peer that does not read. */
  #probing = false
  /** The byte count in the last probe. */
  #reportedBytes = 0
  #takenBytes: number | undefined
  #onData: (frame: LaneFrame) => void = () => undefined
  #onEnd: () => void = () => undefined

  /** The client keeps the bytes that it receives. The server sends the last frame and closes the connection. */
  constructor(side: 'client' | 'server', ends: LaneEnds, isBulk = true) {
    this.#isServer = side === 'server'
    this.#isBulk = isBulk
    this.#messageBytesMax = this.#isBulk ? messageBytesMax[side] : limits.messageBytesMax
    const flush = (): void => this.#flush()
    // Sessions and Raft batch their own messages. Waiting for more would cost them another iteration.
    this.#scheduleFlush = isBulk ? () => void setImmediate(flush) : () => process.nextTick(flush)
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
    this.reader = new FrameReader(events, !this.#isServer, this.#isBulk)
  }

  /** Bytes that the peer has acknowledged. Undefined before its first acknowledgement. */
  get takenBytes(): number | undefined {
    return this.#takenBytes
  }

  /** Attaches the socket, whose reads must go to `reader`. `repeat` is for tests. */
  attach(socket: Socket, repeat: typeof every = every): void {
    this.#socket = socket
    if (this.#isBulk) limitTlsWrites(socket)
    this.#stopProbes = repeat(probeMs, () => this.#onInterval(socket))
    socket.on('error', () => undefined) // 'close' follows
    socket.once('close', () => {
      this.#stopProbes()
      this.#isCloseDue = !this.#isServer && socket.readableEnded && this.reader.paused
      if (!this.#isCloseDue) this.#ends.closed()
    })
  }

  on(event: 'data' | 'end', listener: ((frame: LaneFrame) => void) & (() => void)): void {
    if (event === 'data') this.#onData = listener
    else this.#onEnd = listener
  }

  write(frame: LaneFrame, callback: (error: Error | null | undefined) => void): boolean {
    if (this.#dropped || this.#ending) return false
    const max = this.#messageBytesMax
    if (frame.request === undefined && frame.bytes.length > max) {
      this.#ends.broken(oversized(frame.bytes.length, max))
      return false
    }
    if (this.#queue.length === 0) this.#scheduleFlush()
    this.#queue.push({ frame, callback })
    this.#sentInterval = this.#intervals
    return true
  }

  #flush(): void {
    const socket = this.#socket
    const queue = this.#queue
    if (this.#dropped || socket === undefined) return
    this.#queue = []
    const pieces = encodeFrames(queue, this.#ending)
    const last = pieces.pop()
    if (pieces.length > 0) socket.cork()
    for (const piece of pieces) socket.write(piece)
    if (last !== undefined) {
      socket.write(last, (error) => {
        for (const { callback } of queue) callback(error)
      })
    }
    if (pieces.length > 0) socket.uncork()
    if (this.#ending && this.#isServer) socket.end()
  }

  end(): void {
    if (this.#ending) return
    this.#ending = true
    if (this.#queue.length === 0) this.#scheduleFlush()
  }

  /** Discards unsent frames and stops delivery. */
  drop(): void {
    this.#dropped = true
    this.#queue = []
    this.#stopProbes()
    this.reader.drop()
    this.#socket?.resume() // what still arrives is thrown away
    if (this.#isCloseDue) queueMicrotask(() => this.#closeIfRead())
  }

  pause(): void {
    if (this.#dropped || this.reader.paused) return
    this.reader.pause()
    this.#socket?.pause()
  }

  #onInterval(socket: Socket): void {
    const { arrivedBytes, paused } = this.reader
    const interval = ++this.#intervals
    const isDue = this.#isBulk
      ? this.#isServer && arrivedBytes !== this.#reportedBytes
      : interval - this.#sentInterval >= keepaliveIntervals[this.#isServer ? 'server' : 'client']
    // Pending writes already detect a dead peer.
    if (isDue || (paused && socket.writableLength === 0)) this.probe()
    if (this.#isBulk) return
    if (arrivedBytes !== this.#heard.bytes || socket.isPaused()) this.#heard = { interval, bytes: arrivedBytes }
    else if (interval - this.#heard.interval >= silentIntervalsMax[this.#isServer ? 'server' : 'client']) {
      socket.destroy(new Error('the peer does not answer'))
    }
  }

  /** Tells the peer how many bytes have arrived. */
  probe(): void {
    const socket = this.#socket
    if (this.#probing || socket === undefined || socket.writableEnded) return
    const { arrivedBytes } = this.reader
    this.#reportedBytes = arrivedBytes
    this.#sentInterval = this.#intervals
    const frame = Buffer.allocUnsafe(headBytes)
    putHead(frame, 0, kinds.probe, 0, arrivedBytes)
    this.#probing = true
    socket.write(frame, () => {
      this.#probing = false
    })
  }

  resume(): void {
    this.reader.resume()
    if (this.reader.paused) return
    if (this.#isCloseDue) queueMicrotask(() => this.#closeIfRead())
    else this.#socket?.resume()
  }

  /** Runs outside of any delivery, because a handler may resume the stream while frames are still held. */
  #closeIfRead(): void {
    if (!this.#isCloseDue || (this.reader.paused && !this.#dropped)) return
    this.#isCloseDue = false
    this.#ends.closed()
  }
}

/** Encodes frames into write segments: short ones merged, long payloads uncopied. */
function encodeFrames(queue: readonly Queued[], ending: boolean): Uint8Array[] {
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
    const partBytes = kind === kinds.data ? dataBytesMax : bytes.length
    for (let start = 0; start < bytes.length; start += partBytes) {
      const part = bytes.subarray(start, start + partBytes)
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
  if (at > from) pieces.push(at - from === joinedBytes ? joined : joined.subarray(from, at))
  return pieces
}

/** Builds the lane codec from a method's codecs. */
function laneCodec<Out, In>(
  out: BulkCodec<unknown, Out> | undefined,
  encode: (message: Out) => Uint8Array,
  into: BulkCodec<In, never> | undefined,
  decode: (bytes: Uint8Array) => In,
): DuplexCodec<Out, In, LaneFrame> {
  return {
    encode: (message) => {
      const data = out?.split(message)
      return data === undefined ? laneFrame(undefined, encode(message)) : laneFrame(data.request, data.bytes)
    },
    decode: ({ request, bytes }) =>
      request === undefined || into === undefined ? decode(bytes) : into.join({ request, bytes }),
  }
}

export function clientLaneCodec<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>): DuplexCodec<QO, RI, LaneFrame> {
  const encode = (message: QO): Uint8Array => method.encodeRequest(message)
  return laneCodec(method.bulk?.request, encode, method.bulk?.reply, (bytes) => method.decodeReply(bytes))
}

export function serverLaneCodec<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>): DuplexCodec<RO, QI, LaneFrame> {
  const encode = (message: RO): Uint8Array => method.encodeReply(message)
  return laneCodec(method.bulk?.reply, encode, method.bulk?.request, (bytes) => method.decodeRequest(bytes))
}
