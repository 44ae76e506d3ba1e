/**
 * The server's end of the lane, on the port of the gRPC server (why: frames.ts).
 *
 * A connection's first byte says what it is: a lane begins with a zero, which no HTTP does. All others go on to grpc-js
 * with the bytes that were looked at, and cost nothing from there on.
 *
 * Two things of Node's are relied on here that it does not document, and tested (test/drivers/lane/lane.slow.test.ts): an http2 server
 * takes a socket with bytes that were put back; and a socket can be made of another one's `_handle`, which is the only way
 * for an accepted connection to read into memory of ours (`onread`). Without `_handle` bytes are copied once more.
 */

import type { Http2Server } from 'node:http2'
import { Socket, type SocketConstructorOpts } from 'node:net'
import { StoreError } from '../../model/errors.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { detailOf } from '../grpc/status.ts'
import { answerToHttp1 } from '../grpc/compat.ts'
import { headBytes, helloBytesMax, kinds, layWelcome, putHead, readHello, startsLane } from './frames.ts'
import { LaneStream } from './stream.ts'

/** A connection that has not said what it is after this is closed. */
const helloMs = 10_000
/** A broken stream whose peer does not take the reason is reset after this. */
const resetDelayMs = 1000
const keepaliveMs = 10_000

/** One accepted stream. */
export interface LaneServerCall extends DuplexEnd {
  readonly stream: LaneStream
  readonly peer: string
  /** True once everything that was sent, the end too, was handed over. */
  finished(): boolean
}

/** Told by a call; `closed` once. */
export interface LaneCallEvents {
  broken(error: StoreError): void
  closed(): void
}

/** Serves one method: makes the call by `accept` at once. */
export type LaneHandler = (accept: (events: LaneCallEvents) => LaneServerCall) => void

/** The lanes of a server. */
export interface Lanes {
  destroyAll(): void
}

/** Puts lanes before the http2 server's own taking of connections. `httpPort`: where HTTP/1.1 is served, which is told who tries it here. */
export function acceptLanes(
  http2Server: Http2Server,
  handlers: ReadonlyMap<string, LaneHandler>,
  httpPort: number | undefined,
): Lanes {
  const open = new Set<Socket>()
  const listeners = http2Server.listeners('connection')
  http2Server.removeAllListeners('connection')
  http2Server.on('connection', (socket: Socket) => {
    // Also while it is neither a lane nor HTTP/2: the server does not close before its last connection has.
    open.add(socket)
    socket.once('close', () => open.delete(socket))
    const gone = (): void => void socket.destroy()
    socket.setTimeout(helloMs, gone)
    socket.on('error', gone)
    let seen: Buffer = Buffer.alloc(0)
    const look = (): void => {
      const more = socket.read() as Buffer | null
      if (more === null) return // its end, or nothing yet
      seen = Buffer.concat([seen, more])
      if (seen[0] === 0) {
        takeHello(socket, seen, handlers, open, look)
        return
      }
      socket.off('readable', look)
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
    socket.on('readable', look)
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
  look: () => void,
): void {
  const hello = readHello(bytes)
  if (!startsLane(bytes) || (hello === undefined && bytes.length > helloBytesMax)) {
    socket.destroy()
    return
  }
  if (hello === undefined) return // more has to come
  socket.off('readable', look)
  const handler = handlers.get(hello.path)
  if (handler === undefined) {
    socket.end(layWelcome(false))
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
  socket.write(layWelcome(true))
  // Not before the handler has set its own handlers.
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

/** The connection of `accepted`, read to where the stream's reader says. */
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
  // The server counts the one that it accepted.
  socket.once('close', () => accepted.destroy())
  return socket
}
