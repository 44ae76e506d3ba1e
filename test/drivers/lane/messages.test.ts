/** Lane streams without bulk data: Meta sessions and Raft. grpc.slow.test.ts and ../front test what all streams share. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { encodeHello, headBytes, kinds, putHead, readHello, welcomeBytes } from '../../../src/drivers/lane/frames.ts'
import { LaneStream } from '../../../src/drivers/lane/stream.ts'
import { DeferredDuplex } from '../../../src/drivers/net/deferred-duplex.ts'
import { limits } from '../../../src/model/limits.ts'
import { metaMethods, raftMethods } from '../../../src/wire/methods.ts'
import { closedSocket, echo, hold, methodOf, Network } from '../front/kit.ts'
import { createKit, until } from '../grpc/kit.ts'

const method = methodOf('frequent')

function head(kind: number, length: number): Buffer {
  const bytes = Buffer.alloc(headBytes)
  putHead(bytes, 0, kind, length)
  return bytes
}

describe('messages on the lane', () => {
  const network = new Network()
  afterEach(() => network.stop())

  async function send(address: string, ...pieces: Buffer[]): Promise<Socket> {
    const socket = await network.socket(address)
    socket.write(Buffer.concat([encodeHello(method.path), ...pieces]))
    return socket
  }

  it('carries Meta sessions and Raft', async () => {
    const kit = createKit()
    network.onStop(() => kit.stop())
    const address = await kit.start((server) => {
      server.stream(metaMethods.session, () => undefined)
      server.stream(raftMethods.messages, () => undefined)
    })
    const streams = [kit.client.open(address, metaMethods.session), kit.client.open(address, raftMethods.messages)]
    // Only the lane counts acknowledged bytes.
    await until(() => streams.every((stream) => stream.traffic().takenBytes !== undefined), 'both use the lane')
  })

  for (const lane of [true, false]) {
    it(`delivers the largest message whole to a node ${lane ? 'with' : 'without'} the lane`, async () => {
      const { address } = await network.serve({ lane })
      const bytes = randomBytes(limits.messageBytesMax)
      const stream = network.client().open(address, method)
      stream.send(bytes)
      assert.ok(bytes.equals(await new Promise<Uint8Array>((resolve) => stream.onMessage(resolve))))
    })
  }

  it('throws for a message that cannot be encoded while it connects, and stays usable', async () => {
    const { address } = await network.serve()
    const encodeRequest = (bytes: Uint8Array): Uint8Array => (bytes.length > 0 ? bytes : assert.fail('empty'))
    const held = hold(network.client(), address, { ...method, encodeRequest })
    assert.throws(() => held.stream.send(Buffer.alloc(0)), /empty/)
    await held.echo()
  })

  it('leaves the retry to gRPC after a stream that timed out unanswered', async () => {
    const kit = createKit()
    network.onStop(() => kit.stop())
    let opened = 0
    const address = await kit.start((server) => server.stream(metaMethods.session, () => void opened++))
    const first = kit.client.open(address, metaMethods.session)
    const dueMs = performance.now() + 800
    await until(() => opened === 1 && performance.now() > dueMs, 'the timeout of the caller')
    await new Promise((resolve) => {
      first.onClose(resolve)
      first.destroy()
    })
    assert.ok(!(kit.client.open(address, metaMethods.session) instanceof DeferredDuplex))
    await until(() => opened === 2, 'the retry arrives')
  })

  it('ends a stream with an oversized message or a data frame', async () => {
    const { address } = await network.serve()
    await closedSocket(await send(address, head(kinds.message, limits.messageBytesMax + 1)))
    await closedSocket(await send(address, head(kinds.data, 1)))
  })

  it('does not wait for oversized metadata', () => {
    assert.equal(readHello(encodeHello(method.path, { k: 'x'.repeat(12 * 1024) }).subarray(0, 100))?.path, '')
  })

  it('reports the progress of a partial message at once', async () => {
    const socket = await send((await network.serve()).address, head(kinds.message, 1000))
    await until(() => socket.bytesRead === welcomeBytes, 'the welcome')
    socket.write('x')
    await until(() => socket.bytesRead > welcomeBytes, 'a probe', 3000)
  })

  it('counts partial messages against the limit of the server', async () => {
    const { address } = await network.serve({ unfinishedBytesMax: 1_000_000 })
    await closedSocket(await send(address, head(kinds.message, 900_000), Buffer.alloc(500_000)))
    await echo(network.client(), address, method)
  })

  it('completes large messages that were throttled', async () => {
    const { address } = await network.serve({ unfinishedBytesMax: 8 * limits.messageBytesMax })
    const [client, bytes] = [network.client(), randomBytes(limits.messageBytesMax)]
    const replies = await Promise.all(Array.from({ length: 12 }, () => echo(client, address, method, bytes)))
    assert.ok(replies.every((reply) => reply.equals(bytes)))
  })

  it('keeps an idle stream open, and closes it when the peer falls silent', async () => {
    const ignored = (): void => undefined
    const ends = { end: ignored, failure: ignored, broken: ignored, closed: ignored }
    const stream = new LaneStream('client', ends, false)
    let isSilent = false
    let tick = ignored
    // The stream hears its own probes.
    const socket = new PassThrough().on('data', (bytes: Buffer) => {
      if (!isSilent) stream.reader.take(bytes)
    })
    stream.attach(socket as unknown as Socket, (_ms, handler) => {
      tick = handler
      return ignored
    })
    const pass = async (seconds: number): Promise<boolean> => {
      for (let i = 0; i < seconds; i++) await new Promise((resolve) => setImmediate(() => resolve(tick())))
      return socket.destroyed
    }
    assert.equal(await pass(61), false)
    isSilent = true
    assert.equal(await pass(15), true)
  })
})
