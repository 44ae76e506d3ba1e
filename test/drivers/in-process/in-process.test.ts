/** What is particular to calls within one process. grpc.slow.test.ts and tls.test.ts run the port's contract on them. */

import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import type { Duplex } from '../../../src/ports/net.ts'
import { testAuthority } from '../../support/certificates.ts'
import { echo, failureOf, hold, methodOf, Network, TestSecurity, ways } from '../front/kit.ts'
import { bulkMethod, until } from '../grpc/kit.ts'

type Stream = Duplex<Uint8Array, Uint8Array>

describe('calls within one process', () => {
  const network = new Network({ inProcess: new Map() })
  afterEach(() => network.stop())

  async function bulkPair(): Promise<{ client: Stream; server: Stream }> {
    const method = bulkMethod('/holdfast.v1.Storage/Pair')
    const { server, address } = await network.serve()
    const accepted = new Promise<Stream>((resolve) => server.stream(method, resolve))
    return { client: network.client().open(address, method), server: await accepted }
  }

  it('use no socket, and show a renewed certificate on new calls only', async () => {
    const ca = await testAuthority()
    const { address, calls } = await network.serve({ security: new TestSecurity(await ca.material('meta', 'm1')) })
    let material = await ca.material('gateway', 'old')
    const client = network.client(undefined, { security: { material: () => material, allowsPlainText: () => false } })
    const held = hold(client, address, methodOf('frequent'))
    await held.echo()
    material = await ca.material('gateway', 'new')
    for (const way of ways) await echo(client, address, methodOf(way))
    await held.echo()
    const seen = calls.map(({ peer, tls }) => `${tls?.node?.node} ${peer}`)
    assert.deepEqual(seen, ['old 127.0.0.1:0', ...ways.map(() => 'new 127.0.0.1:0')])
  })

  it('reach a node that starts again at its address, and none in between', async () => {
    const { server, address } = await network.serve()
    const client = network.client()
    await server.close(0)
    assert.equal((await failureOf(echo(client, address, methodOf('lane')))).code, 'UNAVAILABLE')
    const { calls } = await network.serve({}, address)
    await echo(client, address, methodOf('lane'))
    assert.equal(calls[0]?.peer, '127.0.0.1:0')
  })

  it('lend uploaded bytes without a copy, and release them only after the handler', async () => {
    const { client, server } = await bulkPair()
    const bytes = Buffer.alloc(100_000, 1)
    const seen: { isLent: boolean; kept: Uint8Array }[] = []
    server.onMessage((piece) => seen.push({ isLent: piece.buffer === bytes.buffer, kept: piece.slice(0, 1) }))
    server.pause()
    client.send(bytes, () => bytes.fill(2))
    await turn()
    assert.deepEqual([seen, client.traffic().takenBytes], [[], 0])
    server.resume()
    await until(() => bytes[0] === 2, 'the bytes are released')
    assert.deepEqual(seen, [{ isLent: true, kept: Uint8Array.of(1) }])
    assert.equal(client.traffic().takenBytes, client.traffic().sentBytes)
  })

  it('give the client its own copy of downloaded bytes', async () => {
    const { client, server } = await bulkPair()
    const bytes = Buffer.alloc(100_000, 1)
    const received = new Promise<Uint8Array>((resolve) => client.onMessage(resolve))
    await new Promise((resolve) => server.send(bytes, () => resolve(bytes.fill(2))))
    assert.deepEqual(await received, new Uint8Array(100_000).fill(1))
  })

  it('deliver no bytes of a sender that has broken the stream', async () => {
    const { client, server } = await bulkPair()
    let delivered = 0
    server.onMessage(() => {
      delivered++
      client.destroy()
    })
    for (let i = 0; i < 3; i++) client.send(new Uint8Array(100_000))
    await new Promise((resolve) => server.onClose(resolve))
    assert.equal(delivered, 1)
  })

  it('show a client that a paused node is alive', async () => {
    const { client, server } = await bulkPair()
    server.pause()
    await until(() => client.traffic().receivedBytes > 0, 'a probe arrives')
  })

  it('let the event loop run during an endless exchange', async () => {
    const { client, server } = await bulkPair()
    let rounds = 0
    server.onMessage((message) => server.send(message))
    client.onMessage((message) => ++rounds < 10_000 && client.send(message))
    client.send(Uint8Array.of(1))
    await turn()
    assert.ok(rounds > 0 && rounds < 100, String(rounds))
  })
})
