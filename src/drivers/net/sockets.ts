/**
 * Operations on sockets that Node offers only for some of them.
 *
 * `readInto` relies on undocumented Node behaviour, tested in test/drivers. If that changes, it uses 'data' events,
 * which cost one more copy.
 */

import { Socket, type SocketConstructorOpts } from 'node:net'

/** Closes a connection with a TCP reset. `tcp` is the socket under `socket`, because a TLS socket cannot send one. */
export function reset(socket: Socket, tcp: Socket): void {
  // libuv refuses a reset during a shutdown, and the descriptor would stay open.
  const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished
  // A Unix socket has no port and no reset.
  if (!isShuttingDown && !tcp.destroyed && tcp.localPort !== undefined) tcp.resetAndDestroy()
  socket.destroy()
}

/** Receives a socket's bytes in its own buffers. */
export interface SocketReader {
  /** The buffer for the next read. */
  next(): Buffer
  /** `count` bytes were read into that buffer. */
  got(count: number): void
  /** Bytes in any other buffer. */
  take(bytes: Buffer): void
}

interface Internals {
  _handle?: { useUserBuffer?(buffer: Buffer): void } | null
  [field: symbol]: unknown
}

/** Makes an open connection read into the buffers of `reader`. Returns the socket to use from now on. */
export function readInto(socket: Socket, reader: SocketReader): Socket {
  const onread = {
    buffer: () => reader.next(),
    callback: (count: number) => {
      reader.got(count)
      return true
    },
  }
  const direct = 'encrypted' in socket ? setOnread(socket, onread) : rebuild(socket, onread)
  if (direct === undefined) socket.on('data', (bytes: Buffer) => reader.take(bytes))
  return direct ?? socket
}

interface Onread {
  readonly buffer: () => Buffer
  readonly callback: (count: number) => boolean
}

/** `onread` is an option of the constructor, so this builds a new socket from the handle of the old one. */
function rebuild(old: Socket, onread: Onread): Socket | undefined {
  const internals = old as unknown as Internals
  const handle = internals._handle
  if (handle === undefined || handle === null) return undefined
  internals._handle = null
  const socket = new Socket({ handle, onread } as unknown as SocketConstructorOpts)
  // A server's connection count tracks the original socket.
  socket.once('close', () => old.destroy())
  old.once('close', () => socket.destroy())
  return socket
}

/** A TLS handle cannot move to another socket, so this sets the fields that the constructor would set. */
export function setOnread(socket: Socket, { buffer, callback }: Onread): Socket | undefined {
  const internals = socket as unknown as Internals
  const symbols = Object.getOwnPropertySymbols(socket)
  const [current, onRead, generator] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    symbols.find(({ description }) => description === name),
  )
  const handle = internals._handle
  if (!current || !onRead || !generator || handle?.useUserBuffer === undefined) return undefined
  const first = buffer()
  internals[current] = first
  internals[onRead] = callback
  internals[generator] = buffer
  handle.useUserBuffer(first)
  return socket
}
