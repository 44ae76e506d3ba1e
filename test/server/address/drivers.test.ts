/** The real parts of a handover that need no privileges. */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { NetworkInterfaceInfo } from 'node:os'
import { text } from 'node:stream/consumers'
import { expect } from 'chai'
import { connectionsTo } from '../../../src/drivers/address/connections.ts'
import { listenRawWeb } from '../../../src/drivers/http/http-web.ts'
import { ownAddresses } from '../../../src/main/server/addresses.ts'
import { until } from '../../support/processes.ts'

const host = '127.0.0.1'

describe('a machine with the floating address', () => {
  it('sheds idle and busy connections, and counts a slow download until it has arrived', async () => {
    const large = 'x'.repeat(8_000_000)
    const options = { purpose: 'S3', connectionsMax: 8, malformed: { type: '', text: '' } }
    const server = await listenRawWeb(
      host,
      0,
      async ({ target }) => ({ status: 200, headers: {}, body: target === '/large' ? large : 'ok' }),
      options,
    )
    const get = async (path: string): Promise<Socket> => {
      const socket = connect(server.port, host)
      socket.write(`GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`)
      await once(socket, 'readable')
      return socket
    }
    const [slow, idle] = [await get('/large'), await get('/')]
    const timer = setInterval(server.shed, 50)
    try {
      server.shed()
      expect(await text(await get('/'))).to.match(/connection: close.*ok/is)
      expect(await text(idle)).to.match(/keep-alive.*ok/is)
      expect(await connectionsTo(host, [server.port])).to.eql([`${server.port} ${host} ${slow.localPort}`])
      expect((await text(slow)).includes(large)).to.equal(true)
      await until('no connection is left', async () => (await connectionsTo(host, [server.port])).length === 0)
    } finally {
      clearInterval(timer)
      await server.close()
    }
  })

  it('does not take it for its own (address rule 9)', () => {
    const eth0 = ['10.0.0.10', '10.0.0.1'].map((address) => ({ address, family: 'IPv4' }) as NetworkInterfaceInfo)
    expect(ownAddresses({ eth0 }, '10.0.0.10')).to.eql(['10.0.0.1'])
  })
})
