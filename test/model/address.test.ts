/** Parsing of addresses, and what each check for loopback accepts. */

import { expect } from 'chai'
import {
  addressOf,
  isBeyondLoopback,
  isLoopbackHost,
  isLoopbackIp,
  parseListenAddress,
  peerIpOf,
} from '../../src/model/address.ts'

describe('addresses', () => {
  for (const [host, asPeer, asHost, asListenAddress] of [
    ['127.0.0.1', true, true, true],
    ['127.8.9.10', true, true, true],
    ['::1', true, true, true],
    ['::ffff:127.0.0.1', true, false, true],
    ['localhost', false, true, true],
    ['127.1', false, false, true],
    ['127.0.0.1.example.com', false, false, false],
    ['localhost.example.com', false, false, false],
    ['::ffff:10.0.0.1', false, false, false],
    ['::10', false, false, false],
    ['0.0.0.0', false, false, false],
    ['::', false, false, false],
    ['', false, false, false],
  ] as const) {
    it(`decides where "${host}" counts as loopback`, () => {
      const found = [isLoopbackIp(host), isLoopbackHost(host), !isBeyondLoopback(addressOf(host, 7400))]
      expect(found).to.deep.equal([asPeer, asHost, asListenAddress])
    })
  }

  it('reads a listen address, and refuses any other form', () => {
    expect(parseListenAddress('[::1]:0')).to.deep.equal({ host: '::1', port: 0 })
    expect(parseListenAddress('m1:65535')).to.deep.equal({ host: 'm1', port: 65_535 })
    for (const text of ['', 'm1', ':7400', 'm1:65536', '::1:7400', 'a b:1', 'http://m1:7400']) {
      expect(() => parseListenAddress(text), text).to.throw('is not host:port')
    }
  })

  it("gives a peer's IP address in one spelling", () => {
    const peers = ['10.0.0.1:5', '[::ffff:10.0.0.1]:5', '::ffff:10.0.0.1:5', '[fd00::1]:5']
    expect(peers.map(peerIpOf)).to.deep.equal(['10.0.0.1', '10.0.0.1', '10.0.0.1', 'fd00::1'])
  })
})
