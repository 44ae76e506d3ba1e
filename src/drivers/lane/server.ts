/** The server side of the lane (see frames.ts). drivers/front reads the hello and starts the stream here. */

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

/** Serves one method. Must call `accept` synchronously. */
export type LaneHandler = (accept: (events: LaneCallEvents) => LaneServerCall) => void

/** Reports each read to the limits of an unauthenticated connection. */
function metered(reader: SocketReader, connection: Connection): SocketReader {
  return {
    next: () => reader.next(),
    got: (count) => {
      reader.got(count)
      connection.allowance?.received()
    },
    take: (bytes) => {
      reader.take(bytes)
      connection.allowance?.received()
    },
  }
}

/** Accepts a lane whose hello was read. `early` are the bytes that followed it. */
export function startLane(connection: Connection, early: Buffer, events: LaneCallEvents): LaneServerCall {
  let finished = false
  const stream = new LaneStream('server', {
    end: () => undefined,
    failure: () => socket.destroy(),
    broken: (error) => events.broken(error),
    closed: () => events.closed(),
  })
  const { allowance, tls } = connection
  const socket = readInto(connection.socket, allowance ? metered(stream.reader, connection) : stream.reader)
  const tcp = tls === undefined ? socket : connection.tcp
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
