/**
 * Fails if an upgrade of grpc-js or Node loses the large receive windows. Checks the advertised window, and how much
 * one stream really accepts while nobody reads.
 */

import {
  connect,
  constants,
  createServer,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ServerHttp2Session,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import { expect } from 'chai'
import { WindowPool } from '../../../src/drivers/grpc/windows.ts'
import { TcpProxy } from '../../../src/drivers/net/tcp-proxy.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { freePort } from '../../support/processes.ts'
import { bytesMethod, createKit, type Kit, until } from './kit.ts'

const MiB = 1024 * 1024
const bulk = bytesMethod('/holdfast.v1.Storage/Chunks', 'stream')
const control = bytesMethod('/holdfast.v1.Meta/Session', 'stream')
const raft = bytesMethod('/holdfast.v1.Raft/Messages', 'stream')
type Stream = Duplex<Uint8Array, Uint8Array>

describe('receive windows', () => {
  let kit: Kit
  let address: string
  let sessions: ClientHttp2Session[]
  let held: Stream[]
  let ended: number

  beforeEach(async () => {
    kit = createKit([bulk.path])
    sessions = []
    held = []
    ended = 0
    address = await kit.start((server) => {
      for (const method of [bulk, control, raft]) {
        server.stream(method, (stream) => {
          held.push(stream)
          stream.onClose(() => {
            ended += 1
          })
          stream.pause()
        })
      }
    })
  })
  afterEach(async () => {
    for (const session of sessions) session.destroy()
    await kit.stop()
  })

  function dial(to: string = address): ClientHttp2Session {
    const session = connect(`http://${to}`, { maxSessionMemory: 100 })
    session.on('error', () => undefined)
    sessions.push(session)
    return session
  }

  function request(session: ClientHttp2Session, path: string): ClientHttp2Stream {
    const stream = session.request({ ':path': path, ':method': 'POST', 'content-type': 'application/grpc' })
    stream.on('error', () => undefined)
    stream.resume()
    return stream
  }

  /** Bytes that the peer takes of `count` half-MiB gRPC messages while nobody reads them, at least `least`. */
  async function taken(
    session: ClientHttp2Session,
    stream: ClientHttp2Stream,
    count: number,
    least: number,
  ): Promise<number> {
    const message = Buffer.alloc(5 + MiB / 2)
    message.writeUInt32BE(MiB / 2, 1)
    for (let i = 0; i < count; i++) stream.write(message)
    let before = 0
    let stillSince = Date.now()
    await until(() => {
      const now = session.socket.bytesWritten
      if (now !== before) stillSince = Date.now()
      before = now
      return now > least && Date.now() - stillSince > 300
    }, 'the sender stands still')
    expect(stream.destroyed).equal(false)
    return before
  }

  it('grow for a bulk stream, as the peer is told', async () => {
    const session = dial()
    request(session, bulk.path)
    await until(() => session.remoteSettings.initialWindowSize === 16 * MiB, 'the window grows')
    await until(() => (session.state.remoteWindowSize ?? 0) >= 16 * MiB, "the connection's window grows too")
    expect(kit.serverWindows.left).equal(limits.windowBytesMax - 16 * MiB)
  })

  it('grow for a stream of Raft messages as far as one batch of entries needs', async () => {
    const session = dial()
    request(session, raft.path)
    await until(() => session.remoteSettings.initialWindowSize === 2 * MiB, 'the window grows')
    expect(kit.serverWindows.left).equal(limits.windowBytesMax - 2 * MiB)
    session.destroy()
    await until(() => kit.serverWindows.left === limits.windowBytesMax, 'the window is given back')
  })

  it('stay small for a control stream', async () => {
    const session = dial()
    request(session, control.path)
    await until(() => held.length === 1, 'the stream is there')
    expect(session.remoteSettings.initialWindowSize).equal(65_535)
    expect(kit.serverWindows.left).equal(limits.windowBytesMax)
  })

  it('let one bulk stream send far more than 64 KiB while nobody reads, and a control stream not', async () => {
    const wide = dial()
    const stream = request(wide, bulk.path)
    await until(() => wide.remoteSettings.initialWindowSize === 16 * MiB, 'the window grows')
    // grpc-js itself holds 16 messages for a handler that does not read; what follows can only be in the window.
    expect(await taken(wide, stream, 32, 16 * MiB)).greaterThan(16 * MiB)
    const narrow = dial()
    expect(await taken(narrow, request(narrow, control.path), 32, 32 * 1024)).lessThan(MiB)
  })

  it('are shared by the streams of a connection', async () => {
    const session = dial()
    for (let i = 0; i < 4; i++) request(session, bulk.path)
    await until(() => session.remoteSettings.initialWindowSize === 4 * MiB, 'each gets a quarter')
    expect(kit.serverWindows.left).equal(limits.windowBytesMax - 16 * MiB)
  })

  /** If this fails, the process hangs inside Node and no timeout ends the test. This happened to a storage node. */
  it('change as streams come and go, and a peer that learns of it late keeps its connection', async () => {
    const port = await freePort()
    const proxy = await TcpProxy.open(port, Number(address.split(':')[1]), () => 'peer')
    try {
      const session = dial(`127.0.0.1:${port}`)
      request(session, bulk.path)
      await until(() => session.remoteSettings.initialWindowSize === 16 * MiB, 'the window grows')
      proxy.set('peer', { holdBack: true })
      for (let round = 1; round <= 6; round++) {
        const others = Array.from({ length: 3 }, () => request(session, control.path))
        await until(() => held.length === 1 + 3 * round, 'the others are there')
        for (const stream of others) stream.close(constants.NGHTTP2_CANCEL)
        await until(() => ended === 3 * round, 'the others are gone')
      }
      request(session, control.path)
      await until(() => held.length === 20, 'one more is there')
      proxy.heal()
      await until(() => session.remoteSettings.initialWindowSize === 8 * MiB, 'the peer is told what holds now')
      expect(session.destroyed).equal(false)
    } finally {
      await proxy.close()
    }
  })

  it('are released when the stream closes and when the connection breaks', async () => {
    const first = dial()
    const stream = request(first, bulk.path)
    await until(() => kit.serverWindows.left < limits.windowBytesMax, 'granted')
    stream.close()
    await until(() => kit.serverWindows.left === limits.windowBytesMax, 'given back by the stream')
    const second = dial()
    request(second, bulk.path)
    await until(() => kit.serverWindows.left < limits.windowBytesMax, 'granted')
    second.destroy()
    await until(() => kit.serverWindows.left === limits.windowBytesMax, 'given back by the connection')
  })

  it('never exceed the limit, however many connections there are', async () => {
    for (let i = 0; i < 64; i++) request(dial(), bulk.path)
    await until(() => held.length === 64, 'all are there')
    expect(kit.serverWindows.left).greaterThan(0)
    const told = sessions.map((session) => session.remoteSettings.initialWindowSize ?? 0)
    const beyondDefault = told.reduce((sum, window) => sum + (window > 65_535 ? window : 0), 0)
    expect(beyondDefault).lessThan(limits.windowBytesMax)
    expect(kit.serverWindows.left).greaterThanOrEqual(limits.windowBytesMax - told.reduce((a, b) => a + b, 0))
  })

  it('of the client grow for bulk channels only, and are released when it closes', async () => {
    const stream = kit.client.open(address, control)
    stream.onClose(() => undefined)
    expect(kit.clientWindows.left).equal(limits.windowBytesMax)
    const wide = kit.client.open(address, bulk)
    wide.onClose(() => undefined)
    expect(kit.clientWindows.left).equal(limits.windowBytesMax - 16 * MiB)
    await until(() => held.length === 2, 'both are there')
    await kit.client.close()
    expect(kit.clientWindows.left).equal(limits.windowBytesMax)
  })

  it('of the client match what it advertises', async () => {
    const server = createServer()
    const told: ServerHttp2Session[] = []
    server.on('session', (session) => void told.push(session))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    kit.client.open(`127.0.0.1:${port}`, bulk).onClose(() => undefined)
    await until(() => told[0]?.remoteSettings.initialWindowSize === 16 * MiB, "a stream's window is large")
    await until(() => (told[0]?.state.remoteWindowSize ?? 0) >= 16 * MiB, "the connection's window is too")
    await kit.client.close()
    await new Promise((resolve) => server.close(resolve))
  })

  it('get at most a quarter of the remaining budget, and no small grants', () => {
    const pool = new WindowPool(8 * MiB)
    expect(pool.take(16 * MiB)).equal(2 * MiB)
    expect(pool.take(1 * MiB)).equal(1 * MiB)
    expect(new WindowPool(MiB / 2).take(MiB)).equal(0)
  })
})
