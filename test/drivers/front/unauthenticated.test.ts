/** The limits on connections whose caller is not authenticated. */

import assert from 'node:assert/strict'
import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from 'node:http2'
import type { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { Connection } from '../../../src/drivers/front/connection.ts'
import {
  Unauthenticated,
  type UnauthenticatedLimits,
  unauthenticatedLimits,
} from '../../../src/drivers/front/unauthenticated.ts'
import { encodeHello } from '../../../src/drivers/lane/frames.ts'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { splitAddress } from '../../../src/model/address.ts'
import { limits } from '../../../src/model/limits.ts'
import type { SecurityMode } from '../../../src/model/access/security.ts'
import { type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { bytesMethod, until } from '../grpc/kit.ts'
import { closedSocket, echo, failureOf, hold, methodOf, Network, type TestServer, TestSecurity, ways } from './kit.ts'

const credentials = { accessKeyId: 'HFKEY', secretAccessKey: 'good' }
const login = Buffer.from('login')

describe('unauthenticated connections', () => {
  const network = new Network()
  let ca: TestAuthority
  let meta: TlsMaterial

  before(async () => {
    ca = await testAuthority()
    meta = await ca.material('meta', 'm1')
  })
  afterEach(() => network.stop())

  function serve(unauthenticated: Partial<UnauthenticatedLimits>, mode?: SecurityMode): Promise<TestServer> {
    return network.serve({
      security: new TestSecurity(meta, mode),
      unauthenticated,
      bulkPaths: [methodOf('bare').path],
    })
  }

  /** Streams of a node and of a user on both transports. The result checks that all of them still work. */
  async function authenticatedStreams(address: string): Promise<() => Promise<unknown>> {
    const held = [meta, ca.trust].flatMap((material) =>
      (['bare', 'lane', 'frequent'] as const).map((way) => ({ material, way })),
    )
    const streams: ReturnType<typeof hold>[] = []
    for (const { material, way } of held) {
      const stream = hold(network.client(material), address, methodOf(way))
      await stream.echo(material === meta ? undefined : login)
      streams.push(stream)
    }
    return () => Promise.all(streams.map((stream) => stream.echo(Buffer.alloc(300_000))))
  }

  function session(address: string): ClientHttp2Session {
    const client = connectHttp2(`https://${address}`, { ca: ca.ca }).on('error', () => undefined)
    network.onStop(() => client.destroy())
    return client
  }

  function request(client: ClientHttp2Session, path: string, more: object = {}): ClientHttp2Stream {
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...more }
    return client.request(headers).on('error', () => undefined)
  }

  it('are bounded in number, and the oldest makes room for a new client (security rule 8)', async () => {
    const { address } = await serve({ connections: 4 })
    const stillWork = await authenticatedStreams(address)
    const silent: Socket[] = []
    for (let count = 0; count < 20; count++) silent.push(await network.socket(address))
    await Promise.all(silent.slice(0, 16).map(closedSocket))
    assert.ok(silent.slice(16).every((socket) => !socket.closed))
    for (const way of ways) await echo(network.client(ca.trust, { credentials }), address, methodOf(way), login)
    await stillWork()
  })

  /** Connects from each of `hosts` in turn. Returns the positions of the connections that were closed. */
  function displaced(hosts: readonly string[], limit: number): number[] {
    const closed: string[] = []
    const table = new Unauthenticated({ ...unauthenticatedLimits, connections: limit }, (reason) => closed.push(reason))
    const connections = hosts.map((remoteAddress, remotePort) => {
      const socket = { remoteAddress, remotePort, bytesRead: 0, destroy: () => undefined }
      return new Connection(socket as unknown as Socket)
    })
    for (const connection of connections) table.add(connection)
    for (const connection of connections) table.remove(connection)
    return closed.map((reason) => Number(/:(\d+):/.exec(reason)?.[1]))
  }

  it('displace only their own host when one host has most of them (security rule 8)', () => {
    assert.deepEqual(displaced(['client', 'flood', 'flood', 'flood', 'flood'], 3), [1, 2])
  })

  it('do not displace a client with a few connections in a flood from many hosts (security rule 8)', () => {
    const flood = Array.from({ length: 32 }, (_, at) => `flood-${at}`)
    assert.deepEqual(displaced([...flood, 'client', 'client', 'client'], 32), [0, 1, 2])
  })

  it('are bounded in streams, and costly streams count more (security rule 8)', async () => {
    const { address } = await serve({ streams: 40 })
    const stillWork = await authenticatedStreams(address)
    const floods: [number, string, object][] = [
      [41, methodOf('bare').path, {}],
      [2, methodOf('unary').path, { 'grpc-encoding': 'gzip' }],
      [2, '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', {}],
    ]
    for (const [count, path, headers] of floods) {
      const client = session(address)
      for (let made = 0; made < count; made++) request(client, path, headers).resume()
      await until(() => client.destroyed, `${count} streams of ${path} have closed their connection`)
    }
    // Streams that have ended no longer count.
    const patient = network.client(ca.trust)
    for (let count = 0; count < 50; count++) await echo(patient, address, methodOf('unary'))
    await stillWork()
  })

  for (const way of ways) {
    it(`are bounded in bytes on ${way} calls (security rule 8)`, async () => {
      const { address } = await serve({ connectionBytes: 100_000 })
      const stillWork = await authenticatedStreams(address)
      const error = await failureOf(echo(network.client(ca.trust), address, methodOf(way), Buffer.alloc(2_000_000)))
      assert.equal(error.code, 'UNAVAILABLE', error.message)
      await stillWork()
    })
  }

  it('share one limit on bytes (security rule 8)', async () => {
    const { address } = await serve({ bytes: 250_000 })
    const held = [1, 2, 3].map(() => hold(network.client(ca.trust), address, methodOf('lane')))
    for (const one of held) await one.echo()
    const errors = held.map((one) => one.closed)
    for (const one of held) await one.echo(Buffer.alloc(100_000))
    assert.equal((await Promise.race(errors))?.code, 'UNAVAILABLE')
  })

  it('may start with the largest message', async () => {
    const { address } = await serve({})
    const bytes = Buffer.concat([login], limits.messageBytesMax)
    await Promise.all(ways.map((way) => echo(network.client(ca.trust), address, methodOf(way), bytes)))
  })

  it('get no large receive window until they are authenticated (security rule 8)', async () => {
    const { address, windows } = await serve({})
    const held = hold(network.client(ca.trust), address, methodOf('bare'))
    await held.echo()
    assert.equal(windows.left, limits.windowBytesMax)
    await held.echo(login)
    await until(() => windows.left < limits.windowBytesMax, 'the connection has a grant')
  })

  it('do not delay the large messages of others with their partial ones (security rule 8)', async () => {
    const security = new TestSecurity(meta)
    const { address } = await network.serve({ security, unfinishedBytesMax: 8 * 2 ** 20 })
    const partial = Buffer.alloc(900_000)
    partial.writeUInt32BE(1_000_000, 1)
    const client = session(address)
    const send = (): Promise<unknown> =>
      new Promise((resolve) => request(client, methodOf('bare').path).write(partial, resolve))
    for (let count = 0; count < 4; count++) await send()
    await echo(network.client(meta), address, methodOf('unary'), Buffer.alloc(1_000_000))
  })

  for (const mode of ['permissive', 'required'] as const) {
    it(`have a deadline for the handshake in mode ${mode}, which a trickle does not extend (security rule 8)`, async () => {
      const { address } = await serve({ handshakeMs: 100 }, mode)
      const [silent, trickling] = [await network.socket(address), await network.socket(address)]
      trickling.write(Buffer.from([0x16, 3, 1, 0x3f, 0]))
      const drops = setInterval(() => trickling.write('\x01'), 10)
      network.onStop(() => clearInterval(drops))
      const secured = network.own(connectTls({ ...splitAddress(address), ca: ca.ca })).resume()
      secured.write(encodeHello(methodOf('lane').path).subarray(0, 12))
      await Promise.all([silent, trickling, secured].map(closedSocket))
    })
  }

  it('are closed after a time, even with a running call (security rule 8)', async () => {
    // The time starts with the switch, so a slow machine cannot use it up before the logins.
    const security = new TestSecurity(meta, 'permissive')
    const { address } = await network.serve({ security, unauthenticated: { drainMs: 0, closeMs: 150 } })
    const stillWork = await authenticatedStreams(address)
    const held = (['bare', 'lane', 'frequent'] as const).map((way) =>
      hold(network.client(ca.trust), address, methodOf(way)),
    )
    for (const one of held) await one.echo()
    security.change({ mode: 'required' })
    for (const one of held) assert.equal((await one.closed)?.code, 'UNAVAILABLE')
    await stillWork()
  })

  it('let a waiting call finish, and an idle client reconnect without a failed call', async () => {
    const security = new TestSecurity(meta, 'permissive')
    const { server, address, calls } = await network.serve({ security, unauthenticated: { drainMs: 0 } })
    const waiting = bytesMethod('/holdfast.v1.Meta/Waiting', 'unary')
    let elect: () => void = () => undefined
    const elected = new Promise<void>((resolve) => {
      elect = resolve
    })
    server.unary(waiting, (bytes) => elected.then(() => bytes))
    const client = network.client(ca.trust)
    const reply = echo(client, address, waiting)
    for (const way of ['unary', 'bare'] as const) await echo(client, address, methodOf(way))
    // A later connection is drained no earlier than those of the client.
    const later = session(address)
    await new Promise((resolve) => later.once('remoteSettings', resolve))
    security.change({ mode: 'required' })
    await until(() => later.closed || later.destroyed, 'the connections are drained')
    security.change({ mode: 'permissive' })
    // One more round trip, so that the client has read its own GOAWAY frames.
    await echo(network.client(meta), address, methodOf('lane'))
    for (const way of ['unary', 'bare'] as const) await echo(client, address, methodOf(way))
    assert.equal(new Set(calls.map(({ peer }) => peer)).size, 5)
    elect()
    await reply
  })

  it('are not limited in mode permissive, until the mode becomes required', async () => {
    const security = new TestSecurity(meta, 'permissive')
    const unauthenticated = { connections: 1, streams: 1, connectionBytes: 100_000 }
    const { address } = await network.serve({ security, unauthenticated })
    const held: ReturnType<typeof hold>[] = []
    for (const material of [undefined, ca.trust]) {
      for (const way of ['bare', 'lane'] as const) {
        held.push(hold(network.client(material), address, methodOf(way)))
        await held.at(-1)?.echo(Buffer.alloc(300_000))
      }
    }
    await Promise.all(held.map((one) => one.echo()))
    security.change({ mode: 'required' })
    // Of the two TLS connections, the newer one fits the limit.
    for (const one of held.slice(0, 3)) assert.equal((await one.closed)?.code, 'UNAVAILABLE')
    await held[3]?.echo()
  })
})
