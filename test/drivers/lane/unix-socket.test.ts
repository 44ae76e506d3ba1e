/** When a lane moves to a Unix socket, and when it stays on TLS. grpc.slow.test.ts and tls.test.ts run the port's contract on it. */

import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { splitAddress } from '../../../src/model/address.ts'
import { testAuthority } from '../../support/certificates.ts'
import { closedSocket, hold, methodOf, Network, TestSecurity, type TestServer } from '../front/kit.ts'
import { unixRoute } from '../grpc/kit.ts'

describe('the lane on a Unix socket', () => {
  const route = unixRoute()
  const directory = route.socketDirectory
  const network = new Network(route)
  let meta: TlsMaterial
  let gateway: TlsMaterial

  before(async () => {
    const ca = await testAuthority()
    meta = await ca.material('meta', 'm1')
    gateway = await ca.material('gateway', 'g1')
  })
  afterEach(() => network.stop())

  const serve = (address?: string): Promise<TestServer> => network.serve({ security: new TestSecurity(meta) }, address)
  const pathOf = (address: string): string => join(directory, `${splitAddress(address).port}.sock`)

  /** Echoes a message, and tells whether it crossed TCP. */
  async function carrier(address: string, material = gateway, socketDirectory = directory): Promise<'tcp' | 'unix'> {
    const accepted: Socket[] = []
    const record = (message: unknown): void => {
      const { socket } = message as { socket: Socket }
      if (socket.localPort !== undefined) accepted.push(socket)
    }
    subscribe('net.server.socket', record)
    network.onStop(() => unsubscribe('net.server.socket', record))
    const bytes = Buffer.alloc(100_000, 7)
    const held = hold(network.client(material, { socketDirectory }), address, methodOf('frequent'))
    assert.deepEqual(await held.echo(bytes), bytes)
    assert.ok(accepted.length > 0)
    return accepted.some(({ bytesRead }) => bytesRead > bytes.length) ? 'tcp' : 'unix'
  }

  it('carries the stream with the identity and address of the handshake', async () => {
    const { address, calls } = await serve()
    assert.equal(await carrier(address), 'unix')
    assert.deepEqual(calls[0]?.tls?.node, gateway.own?.identity)
    assert.match(calls[0]?.peer ?? '', /^127\.0\.0\.1:[1-9]/)
  })

  it('is not for a client without a certificate', async () => {
    assert.equal(await carrier((await serve()).address, { ca: gateway.ca, own: undefined }), 'tcp')
  })

  it('removes its file at a stop, and replaces a stale one', async () => {
    const { server, address } = await serve()
    await server.close(0)
    assert.equal(existsSync(pathOf(address)), false)
    writeFileSync(pathOf(address), '')
    await serve(address)
    assert.equal(await carrier(address), 'unix')
  })

  it('stays on TLS if the socket is missing or belongs to another node', async () => {
    const [one, other] = [await serve(), await serve()]
    renameSync(pathOf(other.address), pathOf(one.address))
    assert.equal(await carrier(one.address), 'tcp')
    assert.equal(other.calls.length, 0)
    assert.equal(await carrier(other.address), 'tcp')
  })

  it('stays on TLS if the listener does not know the secret', async () => {
    const { address } = await serve()
    rmSync(pathOf(address))
    const mirror = createServer((socket) => network.own(socket).pipe(socket)).listen(pathOf(address))
    network.onStop(() => mirror.close())
    assert.equal(await carrier(address), 'tcp')
  })

  it('does not bypass a proxy', async () => {
    const { address } = await serve()
    const proxy = createServer((near) =>
      network
        .own(near)
        .pipe(network.own(connect(splitAddress(address))))
        .pipe(near),
    )
    network.onStop(() => proxy.close())
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const proxied = `127.0.0.1:${(proxy.address() as { port: number }).port}`
    symlinkSync(pathOf(address), pathOf(proxied))
    assert.equal(await carrier(proxied), 'tcp')
  })

  it('answers nothing without a ticket', async () => {
    const { address } = await serve()
    for (const length of [0, 5, 32, 1000]) {
      const socket = network.own(connect(pathOf(address)))
      await closedSocket(socket.resume().end(Buffer.alloc(length)))
      assert.equal(socket.bytesRead, 0)
    }
  })

  it('reports a directory that it cannot use, and serves over TLS', async () => {
    mkdirSync(join(directory, 'shared'), { recursive: true, mode: 0o700 })
    chmodSync(join(directory, 'shared'), 0o755)
    symlinkSync(directory, join(directory, 'link'))
    writeFileSync(join(directory, 'file'), '')
    const causes = {
      shared: /mode 0700/,
      link: /not a directory/,
      'file/below': /ENOTDIR/,
      ['x'.repeat(100)]: /longer than 92/,
    }
    for (const [name, cause] of Object.entries(causes)) {
      const reported: Error[] = []
      const unixSocket = { directory: join(directory, name), onUnavailable: (error: Error) => reported.push(error) }
      const { address } = await network.serve({ security: new TestSecurity(meta), unixSocket })
      assert.match(reported.join(), cause)
      assert.equal(await carrier(address, gateway, unixSocket.directory), 'tcp')
    }
  })
})
