/** Callers that give up during a TLS handshake. */

import { expect } from 'chai'
import { TcpProxy } from '../../../src/drivers/net/tcp-proxy.ts'
import { splitAddress } from '../../../src/model/address.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { testAuthority } from '../../support/certificates.ts'
import { freePort, until } from '../../support/processes.ts'
import { echo, failureOf, hold, methodOf, Network, TestSecurity, type Way, ways } from '../front/kit.ts'

describe('a client of a slow TLS server', () => {
  const network = new Network()
  afterEach(() => network.stop())

  /** Gives up one call while the proxy holds the server's part of the handshake. */
  async function abandoned(way: Way) {
    const material = await (await testAuthority()).material('meta', 'm1')
    const server = await network.serve({ security: new TestSecurity(material) })
    const seen = { connections: 0, isAnswered: false }
    const port = await freePort()
    const proxy = await TcpProxy.open(port, splitAddress(server.address).port, () => String(++seen.connections))
    network.onStop(() => proxy.close())
    proxy.set('1', { holdBack: true })
    proxy.onBytes = (_source, direction) => {
      seen.isAnswered ||= direction === 'back'
      return 0
    }
    const [client, address, method] = [network.client(material), `127.0.0.1:${port}`, methodOf(way)]
    if (way === 'unary') await failureOf(client.call(address, method, Buffer.from('a'), { timeoutMs: 500 }))
    else {
      const { stream } = hold(client, address, method)
      await until('the handshake has begun', () => seen.isAnswered)
      stream.destroy(new StoreError('TIMEOUT', 'the caller gives up'))
    }
    return { proxy, seen, call: () => echo(client, address, method) }
  }

  it('continues a handshake for the next caller', async () => {
    for (const way of ways) {
      const { proxy, seen, call } = await abandoned(way)
      const reply = call()
      proxy.heal()
      expect(String(await reply)).to.equal('hello')
      expect(seen.connections, way).to.equal(1)
    }
  })

  it('closes the connection if no caller comes', async () => {
    const { proxy, call } = await abandoned('lane')
    proxy.heal()
    await until('the connection is closed', () => proxy.sources().length === 0, 8000)
    expect(String(await call())).to.equal('hello')
  })
})
