/** The endpoint that `user add --save` writes for a server without a name. */

import { expect } from 'chai'
import { remoteEndpoint } from '../../../src/server/endpoint/remote.ts'

describe('the endpoint for a client on another machine', () => {
  const loopback = 'https://127.0.0.1:7480'
  const single = { options: { single: 'on' }, addresses: ['10.0.0.1'] }

  it("has a single server's only address, unless the server has a name", () => {
    expect(remoteEndpoint(loopback, single, false)).to.equal('https://10.0.0.1:7480')
    expect(remoteEndpoint('https://nas:7480', single, false)).to.equal('https://nas:7480')
  })

  it('stays if that address may not work', () => {
    expect(remoteEndpoint(loopback, single, true)).to.equal(loopback)
    for (const addresses of [undefined, ['10.0.0.1', '10.1.0.1'], ['fd00::1']])
      expect(remoteEndpoint(loopback, { ...single, addresses }, false)).to.equal(loopback)
    for (const [name, value] of Object.entries({
      single: 'off',
      listen: '127.0.0.1',
      advertise: '127.0.0.1',
      'tls-cert': '/c',
    }))
      expect(remoteEndpoint(loopback, { ...single, options: { single: 'on', [name]: value } }, false), name).to.equal(
        loopback,
      )
  })
})
