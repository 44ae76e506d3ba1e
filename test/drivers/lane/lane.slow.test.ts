/**
 * The lane protocol on the wire: malformed connections, peers without lane support, and the two Node behaviours that it
 * relies on. grpc.slow.test.ts tests its general stream behaviour.
 */

import { randomBytes } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { expect } from 'chai'
import { headBytes, kinds, laneFrame, encodeHello, encodeWelcome, putHead } from '../../../src/drivers/lane/frames.ts'
import { LaneStream } from '../../../src/drivers/lane/stream.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { bulkMethod, bytesMethod, createKit, type Kit, until } from '../grpc/kit.ts'
import { turn } from '../../support/turns.ts'

const pipe = bulkMethod('/holdfast.v1.Storage/Pipe')
const echo = bytesMethod('/holdfast.test.One/Echo', 'unary')

function framed(kind: number, bytes: Uint8Array, request = 0): Buffer {
  const head = Buffer.alloc(headBytes)
  putHead(head, 0, kind, bytes.length, request)
  return Buffer.concat([head, bytes])
}

describe('the lane', () => {
  let kit: Kit
  let sockets: Socket[]
  let strangers: Server[]
  beforeEach(() => {
    kit = createKit()
    sockets = []
    strangers = []
  })
  afterEach(async () => {
    for (const socket of sockets) socket.destroy()
    for (const stranger of strangers) stranger.close()
    await kit.stop()
  })

  const serveEcho = (): Promise<string> =>
    kit.start((server) => {
      server.unary(echo, async (request) => request)
      server.stream(pipe, (stream) => {
        stream.onMessage((bytes) => stream.send(Buffer.from(bytes)))
        stream.onEnd(() => stream.end())
      })
    })

  /** A raw connection to the node. */
  function dial(address: string): { socket: Socket; received: () => Buffer; closed: () => boolean } {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
    sockets.push(socket)
    const pieces: Buffer[] = []
    let closed = false
    socket.on('data', (piece: Buffer) => pieces.push(piece))
    socket.on('error', () => undefined)
    socket.on('close', () => {
      closed = true
    })
    return { socket, received: () => Buffer.concat(pieces), closed: () => closed }
  }

  it('takes frames in pieces of any size, from the hello on', async () => {
    let got = Buffer.alloc(0)
    const address = await kit.start((server) =>
      server.stream(pipe, (stream) => {
        stream.onMessage((bytes) => {
          got = Buffer.concat([got, bytes])
        })
        stream.onEnd(() => stream.end())
      }),
    )
    const large = randomBytes(5000)
    const frames = [framed(kinds.message, Buffer.from('ab')), framed(kinds.data, large, 2 ** 40 + 1)]
    const bytes = Buffer.concat([encodeHello(pipe.path), ...frames, framed(kinds.end, Buffer.alloc(0))])
    for (const size of [1, 7, 1000, 100_000]) {
      got = Buffer.alloc(0)
      const { socket, received, closed } = dial(address)
      socket.setNoDelay(true)
      for (let at = 0; at < bytes.length; at += size) {
        socket.write(bytes.subarray(at, at + size))
        await turn()
      }
      await until(closed, `the stream of pieces of ${size} ends`)
      expect(got.equals(Buffer.concat([Buffer.from('ab'), large])), `pieces of ${size}`).equal(true)
      const answer = received()
      expect(answer.subarray(0, encodeWelcome(true).length).equals(encodeWelcome(true))).equal(true)
      // The node may send progress reports in between.
      expect(answer.subarray(-headBytes).equals(framed(kinds.end, Buffer.alloc(0)))).equal(true)
    }
  })

  it('answers protocol violations, closes connections without a hello, and keeps serving', async () => {
    const address = await serveEcho()
    const absurd = Buffer.alloc(headBytes, 0xff)
    absurd[0] = kinds.data
    for (const bad of [
      absurd,
      framed(9, Buffer.alloc(1)),
      framed(kinds.message, Buffer.alloc(300_000)),
      randomBytes(65_536),
    ]) {
      const { socket, received, closed } = dial(address)
      socket.write(Buffer.concat([encodeHello(pipe.path), bad]))
      await until(closed, 'the broken stream is closed')
      expect(received().toString('latin1')).include('INVALID_ARGUMENT')
    }
    const garbage = dial(address)
    garbage.socket.write(Buffer.concat([Buffer.alloc(1), randomBytes(4096)]))
    await until(garbage.closed, 'a hello that is none is closed')
    expect(garbage.received().length).equal(0)
    const unknown = dial(address)
    unknown.socket.write(encodeHello('/no/such'))
    await until(unknown.closed, 'a stream that nobody serves is refused')
    expect(unknown.received().equals(encodeWelcome(false))).equal(true)
    // These stay open, and harm nobody.
    dial(address).socket.write(encodeHello(pipe.path).subarray(0, 5))
    dial(address).socket.write(encodeHello(pipe.path))
    dial(address)
    const stream = kit.client.open(address, pipe)
    const got = new Promise<Uint8Array>((resolve) => stream.onMessage(resolve))
    stream.send(Buffer.from('x'))
    expect(Buffer.from(await got).toString()).equal('x')
    expect((await kit.client.call(address, echo, Buffer.from('y'), { timeoutMs: 5000 })).length).equal(1)
  })

  it('delivers nothing while paused, not even what arrived in the same piece', async () => {
    const got: string[] = []
    let go = (): void => undefined
    const address = await kit.start((server) =>
      server.stream(pipe, (stream) => {
        stream.onMessage((message) => {
          got.push(Buffer.from(message).toString())
          stream.pause()
          go = () => stream.resume()
        })
      }),
    )
    const frames = ['a', 'b', 'c'].map((text) => framed(kinds.message, Buffer.from(text)))
    dial(address).socket.write(Buffer.concat([encodeHello(pipe.path), ...frames]))
    for (const seen of ['a', 'ab', 'abc']) {
      await until(() => got.join('') === seen, `${seen} was delivered`)
      await new Promise((resolve) => setTimeout(resolve, 10))
      expect(got.join('')).equal(seen)
      go()
    }
  })

  it('keeps the data of a paused stream while others continue', async () => {
    const streams: Duplex<Uint8Array, Uint8Array>[] = []
    const got: Buffer[] = []
    const address = await kit.start((server) =>
      server.stream(pipe, (stream) => {
        const at = streams.push(stream) - 1
        got.push(Buffer.alloc(0))
        stream.onMessage((bytes) => {
          if (at === 0 && got[0]?.length === 0) stream.pause()
          got[at] = Buffer.concat([got[at] as Buffer, bytes])
        })
      }),
    )
    const bodies = [randomBytes(150_000), randomBytes(150_000)]
    for (const [at, body] of bodies.entries()) {
      const frames = [framed(kinds.message, Buffer.from('a')), framed(kinds.data, body, 2 ** 40 + 1)]
      const { socket } = dial(address)
      socket.write(encodeHello(pipe.path))
      await until(() => streams.length === at + 1, 'the stream is there')
      socket.write(Buffer.concat(frames))
      await until(() => got[at]?.length === (at === 0 ? 1 : 150_001), 'what can be delivered is')
    }
    streams[0]?.resume()
    await until(() => got[0]?.length === 150_001, 'the rest is delivered')
    expect(got.map((bytes, at) => bytes.subarray(1).equals(bodies[at] as Buffer))).deep.equal([true, true])
  })

  it('reads into memory that all connections share: an upgrade of Node must not take that away', async () => {
    const memory = new Set<ArrayBufferLike>()
    let bytes = 0
    const address = await kit.start((server) =>
      server.stream(pipe, (stream) =>
        stream.onMessage((piece) => {
          memory.add(piece.buffer)
          bytes += piece.length
        }),
      ),
    )
    for (let i = 0; i < 3; i++) {
      const stream = kit.client.open(address, pipe)
      for (let j = 0; j < 8; j++) stream.send(Buffer.alloc(200_000, j))
    }
    await until(() => bytes === 3 * 8 * 200_000, 'all has come')
    expect(memory.size).equal(1)
  })

  it('sends the messages of one event-loop iteration in one write', async () => {
    const writes: number[] = []
    const ignored = () => undefined
    const write = (bytes: Uint8Array) => writes.push(bytes.length)
    const socket = Object.assign(new EventEmitter(), { write, cork: ignored, uncork: ignored })
    const stream = new LaneStream('server', { end: ignored, failure: ignored, broken: ignored, closed: ignored })
    stream.attach(socket as unknown as Socket)
    for (const request of [1, 2, 3]) setImmediate(() => stream.write(laneFrame(request, new Uint8Array(100)), ignored))
    await until(() => writes.length > 0, 'a write')
    socket.emit('close')
    expect(writes).deep.equal([3 * (headBytes + 100)])
  })

  it('queues at most one progress report for a client that does not read', async () => {
    const frames: number[] = []
    const socket = Object.assign(new EventEmitter(), {
      writableLength: 0,
      writableEnded: false,
      write: (bytes: Uint8Array) => frames.push(bytes.length),
    })
    const ignored = () => undefined
    const stream = new LaneStream('server', { end: ignored, failure: ignored, broken: ignored, closed: ignored })
    stream.attach(socket as unknown as Socket)
    for (let i = 0; i < 25; i++) {
      stream.reader.take(framed(kinds.probe, Buffer.alloc(0)))
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
    socket.emit('close')
    expect(frames).deep.equal([headBytes])
  })

  it('reports to the client how many bytes have arrived', async () => {
    const address = await kit.start((server) => server.stream(pipe, (stream) => stream.onMessage(() => undefined)))
    const stream = kit.client.open(address, pipe)
    stream.send(Buffer.alloc(300_000))
    stream.send(Buffer.alloc(10))
    await until(() => (stream.traffic().takenBytes ?? 0) > 0, 'the node says what it has')
    expect(stream.traffic().takenBytes).equal(300_010 + 2 * headBytes)
    expect(stream.traffic().sentBytes).equal(300_010 + 2 * headBytes)
    expect(stream.traffic().receivedBytes).equal(headBytes)
  })

  /** Starts a peer that answers every connection with `answer`, and returns the result that our client sees. */
  async function strange(answer: (socket: Socket) => void): Promise<StoreError | undefined> {
    const stranger = createServer((socket) => {
      sockets.push(socket)
      socket.on('error', () => undefined)
      socket.once('data', () => answer(socket))
    })
    strangers.push(stranger)
    await new Promise<void>((resolve) => stranger.listen(0, '127.0.0.1', resolve))
    const stream = kit.client.open(`127.0.0.1:${(stranger.address() as AddressInfo).port}`, pipe)
    return new Promise((resolve) => stream.onClose(resolve))
  }

  it('lets the node stop despite silent connections and those that asked for an unknown method', async () => {
    const address = await serveEcho()
    const silent = dial(address)
    const refused = connect({ port: Number(address.split(':')[1]), host: '127.0.0.1', allowHalfOpen: true })
    sockets.push(refused)
    refused.on('error', () => undefined)
    refused.write(encodeHello('/holdfast.v1.Storage/Nothing'))
    await new Promise((resolve) => refused.once('data', resolve))
    await kit.server.close(0)
    await until(() => silent.closed(), 'the silent one is closed')
  })

  it('turns the answers of a foreign server into errors', async () => {
    const http = await strange((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'))
    expect(http?.code).equal('UNAVAILABLE')
    expect((await strange((socket) => socket.destroy()))?.code).equal('UNAVAILABLE')
    const gone = await strange((socket) => socket.end(encodeWelcome(true)))
    expect(gone?.code).equal('UNAVAILABLE')
    const nonsense = await strange((socket) =>
      socket.write(Buffer.concat([encodeWelcome(true), Buffer.alloc(64, 0xee)])),
    )
    expect(nonsense?.code).equal('INVALID_ARGUMENT')
  })

  it('falls back to gRPC with an older node, and is not tried again', async () => {
    const older = createKit([pipe.path], false)
    const address = await older.start((server) =>
      server.stream(pipe, (stream) => {
        stream.onMessage((bytes) => stream.send(bytes))
        stream.onEnd(() => stream.end())
      }),
    )
    const broken = (): number =>
      Number(/holdfast_rpc_broken_connections_total (\d+)/.exec(older.metrics.render())?.[1] ?? 0)
    try {
      const body = randomBytes(100_000)
      for (let i = 0; i < 3; i++) {
        const stream = kit.client.open(address, pipe)
        const pieces: Uint8Array[] = []
        stream.onMessage((piece) => pieces.push(piece))
        const closed = new Promise<StoreError | undefined>((resolve) => stream.onClose(resolve))
        expect(stream.send(body)).equal(i > 0)
        stream.end()
        expect(await closed).equal(undefined)
        expect(Buffer.concat(pieces).equals(body)).equal(true)
      }
      expect(broken()).equal(1)
    } finally {
      await older.stop()
    }
  })
})
