/**
 * Chunks over gRPC in both directions at once. Two Node.js peers deadlock if both send more on one connection than the
 * kernel buffers hold, and then keep their sockets after close.
 */

import { connect } from 'node:http2'
import { expect } from 'chai'
import { TcpProxy } from '../../../src/drivers/net/tcp-proxy.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { freePort } from '../../support/processes.ts'
import { bulkMethod, createKit, type Kit, until } from '../grpc/kit.ts'

const MiB = 1024 * 1024
type Stream = Duplex<Uint8Array, Uint8Array>

/** The first byte of a message gives its kind. */
const kinds = { put: 1, get: 2, cancel: 3 }
const chunks = bulkMethod('/holdfast.v1.Storage/Chunks', ([kind]) =>
  kind === kinds.cancel ? undefined : kind === kinds.put,
)

function message(kind: number, length = 1): Uint8Array {
  return new Uint8Array(length).fill(kind)
}

describe('chunks over gRPC', () => {
  let kit: Kit
  let address: string
  let accepted: Stream[]
  let received: number[][]

  beforeEach(async () => {
    kit = createKit([chunks.path], false)
    accepted = []
    received = []
    address = await kit.start((server) =>
      server.stream(chunks, (stream) => {
        const kindsHere: number[] = []
        accepted.push(stream)
        received.push(kindsHere)
        stream.onMessage((bytes) => {
          kindsHere.push(bytes[0] as number)
          if (bytes[0] === kinds.get) for (let i = 0; i < 32; i++) stream.send(message(kinds.get, MiB))
        })
        stream.onEnd(() => stream.end())
      }),
    )
  })
  afterEach(() => kit.stop())

  it('flow in both directions at once, and close cleanly', async () => {
    const stream = kit.client.open(address, chunks)
    let got = 0
    stream.onMessage((bytes) => {
      got += bytes.length
    })
    let closed: StoreError | undefined | 'open' = 'open'
    stream.onClose((error) => {
      closed = error
    })
    stream.send(message(kinds.get))
    for (let i = 0; i < 32; i++) stream.send(message(kinds.put, MiB))
    stream.end()
    await until(() => closed !== 'open', 'all has arrived')
    expect(closed).equal(undefined)
    expect(got).equal(32 * MiB)
    expect(received.map(({ length }) => length)).members([1, 32])
  })

  it('have one connection until something is put, and cancel on both', async () => {
    const stream = kit.client.open(address, chunks)
    for (const kind of [kinds.cancel, kinds.put, kinds.cancel]) stream.send(message(kind))
    await until(() => received.flat().length === 4, 'all has arrived')
    expect(received).deep.members([
      [kinds.put, kinds.cancel],
      [kinds.cancel, kinds.cancel],
    ])
  })

  it('break together', async () => {
    const stream = kit.client.open(address, chunks)
    const over = new Promise<StoreError | undefined>((resolve) => stream.onClose(resolve))
    let ended = 0
    stream.send(message(kinds.put))
    await until(() => accepted.length === 2, 'both are there')
    for (const one of accepted) one.onClose(() => ended++)
    accepted[1]?.destroy(new StoreError('FENCED', 'too old'))
    expect((await over)?.code).equal('FENCED')
    await until(() => ended === 2, 'the server has closed both')
  })

  describe('with a peer that reads nothing', () => {
    let proxy: TcpProxy
    let throughProxy: string

    beforeEach(async () => {
      const port = await freePort()
      proxy = await TcpProxy.open(port, Number(address.split(':')[1]), () => 'peer')
      throughProxy = `127.0.0.1:${port}`
    })
    afterEach(() => proxy.close())

    it('leave no socket when the client is closed', async () => {
      const stream = kit.client.open(throughProxy, chunks)
      stream.send(message(kinds.put))
      await until(() => received.flat().length === 1, 'the way is open')
      proxy.set('peer', { holdThere: true })
      for (let i = 0; i < 32; i++) stream.send(message(kinds.put, MiB))
      await until(isWriting, 'more is written than the system takes')
      await kit.client.close()
      await until(() => !isWriting(), 'the socket is destroyed')
    })

    it('do not keep the server from closing', async () => {
      const session = connect(`http://${throughProxy}`, { settings: { initialWindowSize: 32 * MiB } })
      session.on('error', () => undefined)
      session.on('connect', () => session.setLocalWindowSize(32 * MiB))
      const headers = { ':method': 'POST', ':path': chunks.path, 'content-type': 'application/grpc' }
      const stream = session.request(headers, { endStream: false })
      stream.on('error', () => undefined)
      await until(() => accepted.length === 1, 'the stream is there')
      proxy.set('peer', { holdBack: true })
      stream.write(Buffer.from([0, 0, 0, 0, 1, kinds.get]))
      await until(isWriting, 'more is written than the system takes')
      await kit.server.close(0)
      session.destroy()
    })
  })
})

function isWriting(): boolean {
  return process.getActiveResourcesInfo().includes('SimpleWriteWrap')
}
