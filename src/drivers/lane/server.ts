/** The server side of the lane (see frames.ts). drivers/front reads the hello and starts the stream here. */

import type { Socket } from 'node:net'
import type { StoreError } from '../../model/errors.ts'
import type { Connection } from '../front/connection.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { readInto, reset, type SocketReader } from '../net/sockets.ts'
import { detailOf } from '../grpc/status.ts'
import { headBytes, kinds, encodeWelcome, putHead } from './frames.ts'
import { LaneStream } from './stream.ts'

/** An aborted stream is reset after this time if the peer does not read the error. */
const resetDelayMs = 1000
const keepaliveMs = 10_000
/** Interval of probes while a large message arrives. A caller gives up on a node after 400 ms of silence. */
const progressMs = 50

export interface LaneServerCall extends DuplexEnd {
  readonly stream: LaneStream
  readonly connection: Connection
  /** True once all frames, including the end frame, were passed to the socket. */
  finished(): boolean
}

/** `closed` is called once. */
export interface LaneCallEvents {
  broken(error: StoreError): void
  closed(): void
}

/** Serves one method. Must call `accept` synchronously. `metadata` is that of the hello. */
export type LaneHandler = (
  accept: (events: LaneCallEvents, isBulk: boolean) => LaneServerCall,
  metadata: URLSearchParams,
) => void

/** A connection whose hello was read. */
interface Greeted {
  readonly connection: Connection
  /** The bytes that followed the hello. */
  readonly early: Buffer
  /** Gets the buffered bytes of a partial message, and may throttle or close the socket. */
  readonly holds: (socket: Socket, bytes: number) => void
}

function observed(reader: SocketReader, afterRead: () => void): SocketReader {
  return {
    next: () => reader.next(),
    got: (count) => {
      reader.got(count)
      afterRead()
    },
    take: (bytes) => {
      reader.take(bytes)
      afterRead()
    },
  }
}

export function startLane(
  { connection, early, holds }: Greeted,
  events: LaneCallEvents,
  isBulk: boolean,
): LaneServerCall {
  let finished = false
  let heldBytes = 0
  let probedMs = 0
  const ends = {
    end: () => undefined,
    failure: () => socket.destroy(),
    broken: (error: StoreError) => events.broken(error),
    closed: () => {
      holds(socket, 0)
      events.closed()
    },
  }
  const stream = new LaneStream('server', ends, isBulk)
  const afterRead = (): void => {
    connection.allowance?.received()
    const { partialBytes } = stream.reader
    if (partialBytes === heldBytes) return
    heldBytes = partialBytes
    holds(socket, partialBytes)
    if (performance.now() - probedMs < progressMs) return
    probedMs = performance.now()
    stream.probe()
  }
  const { allowance, transport } = connection
  const socket: Socket = readInto(connection.socket, observed(stream.reader, afterRead))
  const tcp = transport === 'tls' ? connection.tcp : socket
  connection.socket = socket
  allowance?.streams(1)
  stream.attach(socket)
  socket.once('finish', () => {
    finished = true
  })
  tcp.setNoDelay(true)
  tcp.setKeepAlive(true, keepaliveMs)
  socket.write(encodeWelcome(true))
  // Deferred until the handler has registered its listeners.
  process.nextTick(() => {
    if (early.length > 0) stream.reader.take(early)
    if (!stream.reader.paused) socket.resume()
  })
  return {
    stream,
    connection,
    finished: () => finished,
    receivedBytes: () => stream.reader.arrivedBytes,
    abort: (error) => {
      stream.drop()
      if (socket.destroyed || socket.writableEnded) return
      const detail = detailOf(error)
      const frame = Buffer.alloc(headBytes)
      putHead(frame, 0, kinds.failure, detail.length)
      socket.end(Buffer.concat([frame, detail]))
      const timer = setTimeout(() => reset(socket, tcp), resetDelayMs)
      timer.unref()
      socket.once('close', () => clearTimeout(timer))
    },
  }
}
