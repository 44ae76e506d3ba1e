/**
 * Server memory for peers that send partial messages, or one byte at a time. The frames are built by hand, because no
 * real client sends them.
 */

import { type ClientHttp2Session, connect as connectHttp2, constants } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
import { createGrpcServer, type GrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { bytesMethod, until } from './kit.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

const pipe = bytesMethod('/holdfast.test.One/Pipe', 'stream')
const paused = bytesMethod('/holdfast.test.One/Paused', 'stream')
const echo = bytesMethod('/holdfast.test.One/Echo', 'unary')
const crumbs = 50_000

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const out = Buffer.alloc(9 + payload.length)
  out.writeUIntBE(payload.length, 0, 3)
  out[3] = type
  out[4] = flags
  out.writeUInt32BE(stream, 5)
  out.set(payload, 9)
  return out
}

/** The beginning of a call of `path`, with a message of 100,000 bytes. */
function beginning(path: string): Buffer {
  const pseudo = { ':method': 'POST', ':scheme': 'http', ':path': path, ':authority': 'any' }
  const fields = { ...pseudo, 'content-type': 'application/grpc' }
  const text = (value: string): Buffer => Buffer.from([value.length, ...Buffer.from(value)])
  const headers = Object.entries(fields).flatMap(([name, value]) => [Buffer.alloc(1), text(name), text(value)])
  const head = Buffer.alloc(5)
  head.writeUInt32BE(2 * crumbs, 1)
  return Buffer.concat([
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    frame(4, 0, 0, new Uint8Array()),
    frame(1, 4, 1, Buffer.concat(headers)),
    frame(0, 0, 1, head),
  ])
}

/** Half of that message or `length` bytes of it, each byte in a frame of its own, and a ping. */
function half(length = crumbs): Buffer {
  const one = frame(0, 0, 1, new Uint8Array(1))
  return Buffer.concat([...Array.from({ length }, () => one), frame(6, 0, 0, Buffer.from('all came'))])
}

describe('gRPC servers and incomplete messages', () => {
  let server: GrpcServer
  let address: string
  const sockets: Socket[] = []

  async function serve(unfinishedBytesMax?: number, unfinishedMs?: number): Promise<void> {
    server = createGrpcServer({
      log: silentLog,
      metrics: createTextMetrics(),
      ...(unfinishedBytesMax === undefined ? {} : { unfinishedBytesMax }),
      ...(unfinishedMs === undefined ? {} : { unfinishedMs }),
    })
    server.unary(echo, async (request) => request)
    server.stream(pipe, (stream) => stream.onMessage((message) => stream.send(message)))
    server.stream(paused, (stream) => stream.pause())
    address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
  }

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await server.close(0)
  })

  /** Sends half a message in `bytes`. Resolves to the response so far, once the server has read it. */
  async function say(path: string, bytes: Buffer): Promise<() => Buffer> {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
    sockets.push(socket)
    let answer = Buffer.alloc(0)
    socket.on('data', (piece) => {
      answer = Buffer.concat([answer, piece as Buffer])
    })
    socket.write(beginning(path))
    await until(() => answer.length > 0, 'the server is there')
    await new Promise((resolve) => setTimeout(resolve, 100))
    socket.write(bytes)
    await until(() => answer.includes('all came'), 'the server has read it all', 60_000)
    return () => answer
  }

  for (const [what, { path }] of Object.entries({ 'is gathered': pipe, 'comes during a pause': paused })) {
    it(`hold little more than the bytes of what ${what}, whatever frames it comes in`, async () => {
      setFlagsFromString('--expose-gc')
      const collect = runInNewContext('gc') as () => void
      await serve()
      const bytes = half()
      collect()
      const before = process.memoryUsage().heapUsed
      await say(path, bytes)
      collect()
      expect(process.memoryUsage().heapUsed - before).below(2e6)
    })
  }

  it('count the pieces that grpc-js keeps, and end the stream when they are too many', async () => {
    // The whole message would fit. Few frames follow the reset, because nghttp2 on Node 24 closes a connection for many.
    await serve(110_000)
    const reset = frame(3, 0, 1, Buffer.from([0, 0, 0, constants.NGHTTP2_ENHANCE_YOUR_CALM]))
    const answer = await say(echo.path, half(1500))
    await until(() => answer().includes(reset), 'the stream is ended')
  })

  describe('when more arrives at once than the memory limit allows', () => {
    const bytesMax = 2_000_000
    const messageBytes = 240_000
    let session: ClientHttp2Session
    let ended: string[]

    beforeEach(() => {
      ended = []
    })

    afterEach(() => session.destroy())

    /** Sends part of a message. `got` is the response. */
    function open(name: string, sentBytes: number) {
      const headers = { ':method': 'POST', ':path': pipe.path, 'content-type': 'application/grpc', te: 'trailers' }
      const stream = session.request(headers)
      const one = { stream, got: 0 }
      stream.on('error', () => undefined)
      stream.on('close', () => ended.push(`${name} ${stream.rstCode}`))
      stream.on('data', (piece: Buffer) => {
        one.got += piece.length
      })
      const bytes = Buffer.alloc(5 + sentBytes)
      bytes.writeUInt32BE(messageBytes, 1)
      stream.write(bytes)
      return one
    }
    const isEchoed = ({ got }: { got: number }): boolean => got === messageBytes + 5

    it('receive the messages in turn, so that all complete', async () => {
      await serve(bytesMax)
      // All of them are buffered on the client side.
      session = connectHttp2(`http://${address}`, { maxSessionMemory: 100 })
      const all = Array.from({ length: 60 }, (_, i) => open(`message ${i}`, messageBytes))
      await until(() => all.every(isEchoed), 'all are answered')
      expect(ended).deep.equal([])
    })

    it('end messages that stay incomplete for long while others wait', async () => {
      await serve(bytesMax, 100)
      session = connectHttp2(`http://${address}`)
      const stalled = Array.from({ length: 5 }, (_, i) => open(`stalled ${i}`, messageBytes - 1))
      await until(() => session.state.outboundQueueSize === 0, 'they are sent')
      const whole = Array.from({ length: 5 }, (_, i) => open(`whole ${i}`, messageBytes))
      await until(() => whole.every(isEchoed), 'the others are answered')
      expect(ended).to.include(`stalled 0 ${constants.NGHTTP2_ENHANCE_YOUR_CALM}`)
      expect(ended.filter((one) => one.startsWith('whole'))).deep.equal([])
      expect(stalled.some(isEchoed)).equal(false)
    })
  })
})
