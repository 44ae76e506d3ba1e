/**
 * The server side of the lane (see frames.ts), on the gRPC port. A lane connection starts with a zero byte. All other
 * connections are passed to grpc-js and have no further overhead.
 *
 * This relies on two undocumented Node behaviours, tested in test/drivers/lane/lane.slow.test.ts. An http2 server
 * accepts a socket after `unshift`. A socket can be built from another one's `_handle`, which is the only way to use
 * `onread` on an accepted connection. Without `_handle`, bytes are copied once more.
 */

import type { Http2Server } from 'node:http2'
import { Socket, type SocketConstructorOpts } from 'node:net'
import { StoreError } from '../../model/errors.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { detailOf } from '../grpc/status.ts'
import { answerToHttp1 } from '../grpc/compat.ts'
import { headBytes, helloBytesMax, kinds, encodeWelcome, putHead, readHello, startsLane } from './frames.ts'
import { LaneStream } from './stream.ts'

/** A connection that has not identified its protocol by then is closed. */
const helloMs = 10_000
/** An aborted stream is reset after this time if the peer does not read the error. */
const resetDelayMs = 1000
const keepaliveMs = 10_000

export interface LaneServerCall extends DuplexEnd {
  readonly stream: LaneStream
  readonly peer: string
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

export interface Lanes {
  destroyAll(): void
}

/** Intercepts the http2 server's connections to detect lanes. HTTP/1.1 clients are referred to `httpPort`. */
export function acceptLanes(
  http2Server: Http2Server,
  handlers: ReadonlyMap<string, LaneHandler>,
  httpPort: number | undefined,
): Lanes {
  const open = new Set<Socket>()
  const listeners = http2Server.listeners('connection')
  http2Server.removeAllListeners('connection')
  http2Server.on('connection', (socket: Socket) => {
    // Track unidentified connections too: the server cannot close while any is open.
    open.add(socket)
    socket.once('close', () => open.delete(socket))
    const gone = (): void => void socket.destroy()
    socket.setTimeout(helloMs, gone)
    socket.on('error', gone)
    let seen: Buffer = Buffer.alloc(0)
    const sniff = (): void => {
      const more = socket.read() as Buffer | null
      if (more === null) return // its end, or nothing yet
      seen = Buffer.concat([seen, more])
      if (seen[0] === 0) {
        takeHello(socket, seen, handlers, open, sniff)
        return
      }
      socket.off('readable', sniff)
      const refusal = answerToHttp1(seen, httpPort)
      if (refusal !== undefined) {
        socket.end(refusal)
        socket.resume()
        return // closed by its timeout when the peer does not
      }
      socket.off('error', gone)
      socket.setTimeout(0)
      socket.off('timeout', gone)
      open.delete(socket)
      socket.unshift(seen)
      for (const listener of listeners) listener.call(http2Server, socket)
    }
    socket.on('readable', sniff)
  })
  return {
    destroyAll: () => {
      for (const socket of open) socket.destroy()
    },
  }
}

function takeHello(
  socket: Socket,
  bytes: Buffer,
  handlers: ReadonlyMap<string, LaneHandler>,
  open: Set<Socket>,
  sniff: () => void,
): void {
  const hello = readHello(bytes)
  if (!startsLane(bytes) || (hello === undefined && bytes.length > helloBytesMax)) {
    socket.destroy()
    return
  }
  if (hello === undefined) return // more has to come
  socket.off('readable', sniff)
  const handler = handlers.get(hello.path)
  if (handler === undefined) {
    socket.end(encodeWelcome(false))
    socket.resume()
    return // closed by its timeout when the peer does not
  }
  socket.setTimeout(0)
  handler((events) => startCall(socket, bytes.subarray(hello.length), events, open))
}

function startCall(accepted: Socket, early: Buffer, events: LaneCallEvents, open: Set<Socket>): LaneServerCall {
  const peer = `${accepted.remoteAddress}:${accepted.remotePort}`
  let finished = false
  const stream = new LaneStream('server', {
    end: () => undefined,
    failure: () => socket.destroy(),
    broken: (error) => events.broken(error),
    closed: () => {
      open.delete(socket)
      events.closed()
    },
  })
  const socket = readInto(accepted, stream)
  open.delete(accepted)
  open.add(socket)
  stream.attach(socket)
  socket.once('finish', () => {
    finished = true
  })
  socket.setNoDelay(true)
  socket.setKeepAlive(true, keepaliveMs)
  socket.write(encodeWelcome(true))
  // Deferred until the handler has registered its listeners.
  process.nextTick(() => {
    if (early.length > 0) stream.reader.take(early)
    if (!stream.reader.paused) socket.resume()
  })
  return {
    stream,
    peer,
    finished: () => finished,
    receivedBytes: () => stream.reader.arrivedBytes,
    abort: (error) => {
      stream.drop()
      if (socket.destroyed || socket.writableEnded) return
      const detail = detailOf(error)
      const frame = Buffer.alloc(headBytes)
      putHead(frame, 0, kinds.failure, detail.length)
      socket.end(Buffer.concat([frame, detail]))
      const timer = setTimeout(() => socket.resetAndDestroy(), resetDelayMs)
      timer.unref()
      socket.once('close', () => clearTimeout(timer))
    },
  }
}

/** Returns a socket for the same connection that reads directly into the reader's buffers. */
function readInto(accepted: Socket, stream: LaneStream): Socket {
  const { reader } = stream
  const holder = accepted as unknown as { _handle?: object | null }
  const handle = holder._handle
  if (handle === undefined || handle === null) {
    accepted.on('data', (bytes: Buffer) => reader.take(bytes))
    return accepted
  }
  holder._handle = null
  const onread = {
    buffer: () => reader.next(),
    callback: (count: number) => {
      reader.got(count)
      return true
    },
  }
  const socket = new Socket({ handle, onread } as SocketConstructorOpts)
  // The server's connection count tracks the original socket.
  socket.once('close', () => accepted.destroy())
  return socket
}
