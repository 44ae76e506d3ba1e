/**
 * The two transports of the data path baseline: plain TCP, and one long stream of bare gRPC messages with the same
 * receive windows as the data path.
 */

import { connect, createServer, type AddressInfo } from 'node:net'
import { Client, credentials, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js'
import { attachWindows, WindowPool } from '../../src/drivers/grpc/windows.ts'

export type Transport = 'tcp' | 'grpc'

/** One end of a connection as the other sees it. */
export interface Peer {
  /** Resolves when the bytes may be changed again. */
  send(bytes: Uint8Array): Promise<void>
  pause(): void
  resume(): void
}

interface Writable {
  write(bytes: Uint8Array, done: () => void): unknown
  pause(): unknown
  resume(): unknown
}

type OpenSession = (peer: Peer) => { take(piece: Uint8Array): void }

const path = '/floor/Copy'
const messageBytesMax = 512 * 1024
const receiveBufferBytes = 1 << 20
const windowBytes = 16 << 20
const identity = (bytes: Buffer): Buffer => bytes

function peerOf(stream: Writable): Peer {
  return {
    send: (bytes) =>
      new Promise((done) => stream.write(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), () => done())),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
  }
}

/** Listens on a free port and returns it. */
export function serveTcp(open: OpenSession): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) => {
    const session = open(peerOf(socket))
    socket.on('data', (piece) => session.take(piece as Buffer))
    socket.on('error', () => socket.destroy()) // the client is done
  })
  return new Promise((done) => {
    server.listen(0, '127.0.0.1', () => done((server.address() as AddressInfo).port))
  })
}

/** The same for gRPC. */
export async function serveGrpc(open: OpenSession): Promise<number> {
  const server = new Server({ 'grpc.max_receive_message_length': -1 })
  const copy = {
    path,
    requestStream: true,
    responseStream: true,
    requestSerialize: identity,
    requestDeserialize: identity,
    responseSerialize: identity,
    responseDeserialize: identity,
  }
  server.addService({ copy } as never, {
    copy: (call: ServerDuplexStream<Buffer, Buffer>) => {
      const session = open(peerOf(call))
      call.on('data', (piece: Buffer) => session.take(piece))
      call.on('error', () => undefined) // the client is done
      call.on('end', () => call.end())
    },
  })
  const port = await new Promise<number>((done, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? done(bound) : reject(error),
    )
  })
  const none = (): undefined => undefined
  attachWindows(server, new Set([path]), new WindowPool(), none, new Map(), none)
  return port
}

/** A client's connection. `received` is called with the length of incoming data. */
export interface Link {
  send(bytes: Buffer): void
  close(): void
}

export function connectTcp(port: number, received: (length: number) => void): Promise<Link> {
  const buffer = Buffer.alloc(receiveBufferBytes)
  const callback = (length: number): boolean => {
    received(length)
    return true
  }
  return new Promise((done, reject) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true, onread: { buffer, callback } })
    socket.once('error', reject)
    socket.once('connect', () => done({ send: (bytes) => socket.write(bytes), close: () => socket.destroy() }))
  })
}

export function connectGrpc(port: number, received: (length: number) => void): Promise<Link> {
  const options = { 'grpc-node.flow_control_window': windowBytes, 'grpc.max_receive_message_length': -1 }
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), options)
  const call = client.makeBidiStreamRequest(path, identity, identity)
  call.on('data', (piece: Buffer) => received(piece.length))
  let closed = false
  call.on('error', (error) => {
    if (!closed) throw error
  })
  const send = (bytes: Buffer): void => {
    for (let at = 0; at < bytes.length; at += messageBytesMax) {
      call.write(bytes.subarray(at, at + messageBytesMax))
    }
  }
  const close = (): void => {
    closed = true
    call.cancel()
    client.close()
  }
  return Promise.resolve({ send, close })
}
