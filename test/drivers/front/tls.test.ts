/** TLS between the real client and server drivers, on each of the three ways that a call can take. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { Client, credentials, type ServiceError } from '@grpc/grpc-js'
import { readInto } from '../../../src/drivers/net/sockets.ts'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { splitAddress } from '../../../src/model/address.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { expired, type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { bulkMethod, type Route, unixRoute, until } from '../grpc/kit.ts'
import { echo, failureOf, hold, methodOf, Network, TestSecurity, type Way, ways } from './kit.ts'

const key = { accessKeyId: 'HFKEY', secretAccessKey: 'good' }
const tomorrow = { notBeforeMs: Date.now() + 86_400_000, notAfterMs: Date.now() + 2 * 86_400_000 }

describe('TLS in the network drivers', () => tlsContract({}, ways))
describe('the rules of TLS within one process', () => tlsContract({ inProcess: new Map() }, ['unary', 'frequent']))
describe('the rules of TLS on a Unix socket', () => tlsContract(unixRoute(), ['lane']))

function tlsContract(route: Route, tested: readonly Way[]): void {
  const network = new Network(route)
  const isTcp = Object.keys(route).length === 0
  let ca: TestAuthority
  let foreign: TestAuthority
  let meta: TlsMaterial
  let storage: TlsMaterial

  before(async () => {
    ca = await testAuthority()
    foreign = await testAuthority()
    meta = await ca.material('meta', 'm1')
    storage = await ca.material('storage', 's1')
  })
  afterEach(() => network.stop())

  async function listen(server: Server): Promise<string> {
    server.on('connection', (socket: Socket) => network.own(socket))
    network.onStop(() => server.close())
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  /** A proxy to `address` that records both directions. `holdReplies` delays the node's bytes until it closes. */
  async function capture(address: string): Promise<{ address: string; bytes(): Buffer; holdReplies(): void }> {
    const sides: Buffer[][] = []
    const clients: Socket[] = []
    const proxy = createServer((near) => {
      clients.push(near)
      const far = network.own(connect(splitAddress(address)))
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        const pieces: Buffer[] = []
        sides.push(pieces)
        from.on('data', (bytes: Buffer) => pieces.push(bytes)).pipe(to)
      }
    })
    return {
      address: await listen(proxy),
      bytes: () => Buffer.concat(sides.flat()),
      holdReplies: () => clients.at(-1)?.cork(),
    }
  }

  for (const way of tested) {
    describe(`${way} calls`, () => {
      const method = methodOf(way)

      it('carry large messages, and tell the handler the node and its address', async () => {
        const { address, calls } = await network.serve({ security: new TestSecurity(meta) })
        const bytes = randomBytes(3_000_000)
        assert.ok(bytes.equals(await echo(network.client(storage), address, method, bytes)))
        assert.deepEqual(calls[0]?.tls?.node, storage.own?.identity)
        assert.match(calls[0]?.peer ?? '', /^127\.0\.0\.1:\d+$/)
        assert.equal(calls[0]?.credentials, undefined)
      })

      it('show no payload, path or secret to the network (security rule 6)', async () => {
        const { address } = await network.serve({ security: new TestSecurity(meta, 'permissive') })
        const payload = Buffer.from('confidential payload')
        const [open, secure] = [await capture(address), await capture(address)]
        await echo(network.client(), open.address, method, payload)
        await echo(network.client(ca.trust, { credentials: key }), secure.address, method, payload)
        assert.ok(open.bytes().includes(payload))
        for (const text of [payload, method.path, key.accessKeyId]) assert.ok(!secure.bytes().includes(text))
      })

      it('are served with and without TLS in mode permissive, and refused without it in mode required', async () => {
        const security = new TestSecurity(meta, 'permissive')
        const { address, calls } = await network.serve({ security })
        await echo(network.client(), address, method)
        await echo(network.client(ca.trust), address, method)
        assert.deepEqual(
          calls.map(({ tls }) => tls !== undefined),
          [false, true],
        )
        security.change({ mode: 'required' })
        const error = await failureOf(echo(network.client(), address, method, randomBytes(200_000)))
        assert.equal(error.code, 'UNAUTHENTICATED')
        assert.match(error.message, /^this node requires TLS[^\n]+$/)
        assert.equal(calls.length, 2)
      })

      it('name what is wrong with the certificate of the client (security rule 10)', async () => {
        const reported: string[] = []
        const onRefused = (_peer: string, error: Error): void => void reported.push(error.message)
        const { address, calls } = await network.serve({ security: new TestSecurity(meta, 'permissive'), onRefused })
        const cases: [TlsMaterial, RegExp][] = [
          [await foreign.material('meta', 'm2'), /signed by a CA that the node does not trust/],
          [await foreign.material('meta', 'm2', expired()), /signed by a CA that the node does not trust/],
          [await ca.material('meta', 'm2', expired()), /has expired: valid from \S+Z to \S+Z, .* skew/],
          [await ca.material('meta', 'm2', tomorrow), /is not yet valid: valid from \S+Z to \S+Z, .* skew/],
        ]
        for (const [{ own }, cause] of cases) {
          const error = await failureOf(echo(network.client({ ca: ca.ca, own }), address, method))
          assert.equal(error.code, 'UNAUTHENTICATED', error.message)
          assert.match(error.message, cause)
          assert.match(reported.at(-1) ?? '', cause)
        }
        assert.equal(calls.length, 0)
      })

      it('are not sent to a node with a wrong certificate, and name what is wrong (security rule 10)', async () => {
        const security = new TestSecurity(meta, 'permissive')
        const { address, calls } = await network.serve({ security })
        const other = await testAuthority('other')
        const client = network.client({ ca: ca.ca + other.ca, own: storage.own }, { allowsPlainText: true })
        const cases: [TlsMaterial, RegExp][] = [
          [await foreign.material('meta', 'm1'), /signed by a CA that this client does not trust/],
          [await ca.material('meta', 'm1', expired()), /has expired: valid from \S+Z to \S+Z, .* skew/],
          [await ca.material('meta', 'm1', tomorrow), /is not yet valid: .* skew/],
          [
            await ca.material('meta', 'm1', { hosts: ['a.test', '10.0.0.1'] }),
            /127.0.0.1 \(it names a.test, 10.0.0.1\)/,
          ],
          [await other.material('meta', 'm1'), /belongs to cluster other/],
          [storage, /has the role storage \(node s1\), but this call needs a meta node/],
        ]
        for (const [material, cause] of cases) {
          security.change({ material })
          const error = await failureOf(echo(client, address, method))
          assert.deepEqual([error.code, error.outcome], ['TLS_FAILED', 'definite'], error.message)
          assert.match(error.message, cause)
          assert.ok(error.message.startsWith(`${method.path} at ${address}: `) && !error.message.includes('\n'))
        }
        assert.equal(calls.length, 0)
        security.change({ material: meta })
        await echo(client, address, method)
      })

      it('verify a DNS name', async () => {
        const security = new TestSecurity(await ca.material('meta', 'm1', { hosts: ['127.0.0.1'] }))
        const address = (await network.serve({ security })).address.replace('127.0.0.1', 'localhost')
        assert.match((await failureOf(echo(network.client(ca.trust), address, method))).message, /name localhost/)
        security.change({ material: await ca.material('meta', 'm1', { hosts: ['localhost'] }) })
        await echo(network.client(ca.trust), address, method)
      })

      it('do not reuse the connection to a storage node for a meta call', async () => {
        const { address, calls } = await network.serve({ security: new TestSecurity(storage) })
        const client = network.client(ca.trust, { credentials: key, lane: way !== 'bare' })
        await echo(client, address, methodOf(way, 'Storage'))
        for (const service of ['Meta', 'Raft', 'NodeControl'] as const) {
          assert.equal((await failureOf(echo(client, address, methodOf(way, service)))).code, 'TLS_FAILED')
        }
        assert.deepEqual(
          calls.map((call) => call.credentials),
          [undefined],
        )
      })

      if (!isTcp) return

      it('never fall back to plain text unless that is allowed (security rule 6)', async () => {
        const { address, calls } = await network.serve()
        const clients = [network.client(ca.trust), network.client(meta, { allowsPlainText: true, credentials: key })]
        for (const client of clients) {
          const error = await failureOf(echo(client, address, method))
          assert.equal(error.code, 'TLS_FAILED')
          assert.match(error.message, /speaks plain text/)
        }
        assert.equal(calls.length, 0)
      })

      it('reach a node without TLS if that is allowed, and use TLS as soon as the node has it', async () => {
        const old = await network.serve()
        const client = network.client(storage, { allowsPlainText: true })
        await echo(client, old.address, method)
        assert.deepEqual(
          old.calls.map(({ tls }) => tls),
          [undefined],
        )
        await old.server.close(0)
        const { calls } = await network.serve({ security: new TestSecurity(meta, 'permissive') }, old.address)
        await echo(client, old.address, method)
        assert.equal(calls[0]?.tls?.node?.node, 's1')
      })

      it('are UNAVAILABLE, without a fallback, if the connection is refused, reset or silent', async () => {
        const gone = await network.serve()
        await gone.server.close(0)
        const firstBytes: unknown[] = []
        const resets = createServer((socket) => {
          socket.on('error', () => undefined)
          socket.once('data', (piece) => {
            firstBytes.push(piece[0])
            socket.resetAndDestroy()
          })
        })
        const addresses = [gone.address, await listen(resets), await listen(createServer())]
        for (const address of addresses) {
          const client = network.client(storage, { allowsPlainText: true, openMs: 50 })
          const error = await failureOf(echo(client, address, method))
          assert.equal(error.code, 'UNAVAILABLE', error.message)
          await client.close()
        }
        // grpc-js may connect again. Each attempt must start with a TLS handshake record.
        assert.deepEqual(
          firstBytes.filter((byte) => byte !== 0x16),
          [],
        )
      })
    })
  }

  it('sends the access key on Meta calls only', async () => {
    const { address, calls } = await network.serve({ security: new TestSecurity(meta) })
    const client = network.client(ca.trust, { credentials: key })
    for (const service of ['Meta', 'Raft'] as const) {
      for (const way of ['unary', 'bare'] as const) await echo(client, address, methodOf(way, service))
    }
    assert.deepEqual(
      calls.map((call) => call.credentials),
      [key, key, undefined, undefined],
    )
    assert.ok(calls.every(({ tls }) => tls !== undefined && tls.node === undefined))
  })

  it('rejects a key that no header can hold, without showing it', async () => {
    const client = network.client(ca.trust, { credentials: { ...key, secretAccessKey: 'hush\nhush' } })
    const { address } = await network.serve({ security: new TestSecurity(meta) })
    for (const way of ['unary', 'bare'] as const) {
      const error = await failureOf(echo(client, address, methodOf(way)))
      assert.equal(error.code, 'UNAUTHENTICATED')
      assert.doesNotMatch(error.message, /hush/)
    }
  })

  it('closes a stream that is destroyed while it connects', async () => {
    const client = network.client(ca.trust)
    const address = await listen(createServer())
    for (const way of ['bare', 'lane', 'frequent'] as const) {
      const held = hold(client, address, methodOf(way))
      held.stream.destroy()
      assert.equal((await held.closed)?.code, 'CANCELLED')
    }
  })

  it('delivers nothing on a paused lane, and everything in order afterwards', async () => {
    const { address } = await network.serve({ security: new TestSecurity(meta) })
    const stream = network.client(storage).open(address, methodOf('lane'))
    const bytes = randomBytes(5_000_000)
    const pieces: Uint8Array[] = []
    let [length, isPaused, whilePaused] = [0, false, 0]
    stream.onMessage((piece) => {
      if (isPaused) whilePaused++
      pieces.push(piece)
      length += piece.length
      isPaused = true
      stream.pause()
      setImmediate(() => {
        isPaused = false
        stream.resume()
      })
    })
    stream.send(bytes)
    await until(() => length === bytes.length, 'all bytes are back')
    assert.equal(whilePaused, 0)
    assert.ok(bytes.equals(Buffer.concat(pieces)))
  })

  it('keeps the replies of a finished lane for a paused client', async () => {
    const { address, calls } = await network.serve({ security: new TestSecurity(meta) })
    const proxy = await capture(address)
    const held = hold(network.client(storage), proxy.address, methodOf('lane'))
    await held.echo()
    // The replies and the end of the connection then arrive in one read.
    proxy.holdReplies()
    let replies = 0
    held.stream.onMessage(() => {
      if (++replies === 1) held.stream.pause()
    })
    for (let count = 0; count < 3; count++) held.stream.send(Buffer.from('hello'))
    held.stream.end()
    await until(() => replies === 1 && calls[0]?.signal.aborted === true, 'the connection is closed')
    held.stream.resume()
    assert.deepEqual([await held.closed, replies], [undefined, 3])
  })

  it('stops reading a lane that its handler has paused', async () => {
    const { server, address } = await network.serve({ security: new TestSecurity(meta) })
    const sink = bulkMethod('/holdfast.v1.Meta/Sink')
    let served: Duplex<Uint8Array, Uint8Array> | undefined
    server.stream(sink, (stream) => {
      served = stream
      stream.onMessage(() => stream.pause())
    })
    const stream = network.client(storage).open(address, sink)
    for (let i = 0; i < 16; i++) stream.send(Buffer.alloc(500_000))
    await until(() => (served?.traffic().receivedBytes ?? 0) > 0, 'the handler has paused')
    await echo(network.client(storage), address, methodOf('lane'), Buffer.alloc(8_000_000))
    assert.ok((served?.traffic().receivedBytes ?? 0) < 1_000_000)
    // The node does not read the cancellation either, so only the reset ends the stream.
    const closed = new Promise((resolve) => served?.onClose(resolve))
    stream.destroy()
    await closed
  })

  describe('open connections', () => {
    const streams = ['bare', 'lane', 'frequent'] as const

    async function holdBoth(material: TlsMaterial | undefined, address: string, allowsPlainText = false) {
      const client = network.client(material, { allowsPlainText })
      const held = streams.map((way) => hold(client, address, methodOf(way)))
      await Promise.all(held.map((one) => one.echo()))
      return {
        echo: () => Promise.all(held.map((one) => one.echo())),
        closed: async () => {
          for (const one of held) assert.equal((await one.closed)?.code, 'UNAVAILABLE')
        },
      }
    }

    it('are closed by a switch to required if they are plain text (security rule 6)', async () => {
      const security = new TestSecurity(meta, 'permissive')
      const { address } = await network.serve({ security })
      const [plain, secure] = [await holdBoth(undefined, address), await holdBoth(storage, address)]
      security.change({ mode: 'required' })
      await plain.closed()
      await secure.echo()
    })

    it('survive a reload, until their CA is no longer trusted', async () => {
      const both = ca.ca + foreign.ca
      const security = new TestSecurity(meta)
      const { address } = await network.serve({ security })
      const old = await holdBoth({ ...storage, ca: both }, address)
      const renewed = await foreign.material('meta', 'm1')
      security.change({ material: { ...renewed, ca: both } })
      const fresh = await holdBoth(await foreign.material('storage', 's2'), address)
      await old.echo()
      security.change({ material: renewed })
      await old.closed()
      await fresh.echo()
    })

    it('are closed when a certificate expires, or a client stops allowing plain text (security rule 10)', async () => {
      const soon = { notAfterMs: Date.now() + 3_600_000 }
      const lasting = await network.serve({ security: new TestSecurity(meta) })
      const expiring = await network.serve({ security: new TestSecurity(await ca.material('meta', 'm2', soon)) })
      const held = [
        await holdBoth(await ca.material('storage', 's1', soon), lasting.address),
        await holdBoth(storage, expiring.address),
      ]
      let isAllowed = true
      const client = network.client(undefined, { security: { material: () => meta, allowsPlainText: () => isAllowed } })
      const plain = hold(client, (await network.serve()).address, methodOf('bare'))
      await plain.echo()
      isAllowed = false
      const { now } = Date
      Date.now = () => now() + 2 * 3_600_000
      network.onStop(() => (Date.now = now))
      assert.equal((await plain.closed)?.code, 'UNAVAILABLE')
      for (const one of held) await one.closed()
    })

    it('are replaced after a refusal, so that a renewed certificate takes effect', async () => {
      const { address } = await network.serve({ security: new TestSecurity(meta) })
      let material = await ca.material('storage', 's1', expired())
      const client = network.client(undefined, { security: { material: () => material, allowsPlainText: () => false } })
      const succeeds = (method: ReturnType<typeof methodOf>): Promise<boolean> =>
        echo(client, address, method).then(
          () => true,
          () => false,
        )
      const all = async (): Promise<boolean[]> => Promise.all(ways.map((way) => succeeds(methodOf(way))))
      assert.deepEqual(await all(), [false, false, false, false])
      material = storage
      while ((await all()).includes(false)) await new Promise((resolve) => setTimeout(resolve, 50))
    })
  })

  if (!isTcp) return

  it('does not count a trusted certificate of another cluster as a node', async () => {
    const other = await testAuthority('other')
    const { cert, key: privateKey } = await other.issue('meta', 'm1')
    const server = await network.serve({ security: new TestSecurity({ ...meta, ca: ca.ca + other.ca }) })
    const secure = credentials.createSsl(Buffer.from(ca.ca), Buffer.from(privateKey), Buffer.from(cert))
    assert.equal(await foreignCall(server.address, secure, methodOf('unary').path), null)
    assert.deepEqual(
      server.calls.map(({ tls }) => [tls !== undefined, tls?.node]),
      [[true, undefined]],
    )
  })

  function foreignCall(address: string, security: ReturnType<typeof credentials.createSsl>, path: string) {
    const client = new Client(address.replace('127.0.0.1', 'localhost'), security, { 'grpc.enable_http_proxy': 0 })
    network.onStop(() => client.close())
    const same = (bytes: Buffer): Buffer => bytes
    return new Promise<ServiceError | null>((resolve) =>
      client.makeUnaryRequest(path, same, same, Buffer.alloc(0), resolve),
    )
  }

  it('serves health to any gRPC library over TLS, and tells one without TLS why not', async () => {
    const { address } = await network.serve({ security: new TestSecurity(meta) })
    const check = '/grpc.health.v1.Health/Check'
    assert.equal(await foreignCall(address, credentials.createSsl(Buffer.from(ca.ca)), check), null)
    const refusal = await foreignCall(address, credentials.createInsecure(), check)
    assert.equal(refusal?.code, 16)
    assert.match(refusal.details, /requires TLS/)
  })

  it('speaks only TLS 1.3, at both ends', async () => {
    const { address } = await network.serve({ security: new TestSecurity(meta) })
    const old = network.own(connectTls({ ...splitAddress(address), ca: ca.ca, maxVersion: 'TLSv1.2' }))
    const refusal = await new Promise((resolve) => old.once('error', resolve).once('secureConnect', resolve))
    assert.match(String(refusal), /protocol version/)
    const oldServer = await listen(createTlsServer({ ...(await ca.issue('meta', 'm1')), maxVersion: 'TLSv1.2' }))
    const error = await failureOf(echo(network.client(meta, { allowsPlainText: true }), oldServer, methodOf('bare')))
    assert.equal(error.code, 'TLS_FAILED')
    assert.match(error.message, /TLS 1\.3/)
  })

  it('carries bulk data over gRPC to a node without the lane', async () => {
    const { address } = await network.serve({ security: new TestSecurity(meta), lane: false })
    const bytes = randomBytes(100_000)
    assert.ok(bytes.equals(await echo(network.client(storage), address, methodOf('lane'), bytes)))
  })

  it('reads a TLS socket directly into given memory on this version of Node', async () => {
    const address = await listen(
      createTlsServer(await ca.issue('meta', 'm1'), (socket) => network.own(socket).pipe(socket)),
    )
    const socket = network.own(connectTls({ ...splitAddress(address), ca: ca.ca }))
    await new Promise((resolve) => socket.once('secureConnect', resolve))
    const memory = Buffer.alloc(5)
    await new Promise((resolve) => readInto(socket, { next: () => memory, got: resolve, take: resolve }).end('hello'))
    assert.equal(memory.toString(), 'hello')
  })
}
