/** The check that a machine which has joined reaches every storage process of the others. */

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect } from 'chai'
import { firewallWarning } from '../../../src/main/server/checks/firewall.ts'
import { freePort } from '../../support/processes.ts'

describe('the firewall check of a machine that joins', () => {
  const node = (port: number) => ({ machine: 'a', address: `127.0.0.1:${port}`, health: 'up', mode: 'active' }) as const

  it('names a closed storage port, unless its node is down', async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const [open, closed] = [node((server.address() as AddressInfo).port), node(await freePort())]
    try {
      expect(await firewallWarning([open, closed])).to.include(`open ${closed.address} on a in the firewall`)
      expect(await firewallWarning([open, { ...open }, { ...closed, health: 'down' }])).to.equal(undefined)
    } finally {
      server.close()
    }
  })
})
