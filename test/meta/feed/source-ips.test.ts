/** Whose address the leader records. test/long/replication/event-parsers.test.ts follows it to the events. */

import { expect } from 'chai'
import { withSourceIps } from '../../../src/meta/feed/source-ips.ts'

function recorded(version: number, kind: string, settings: object = { feed: {} }): unknown {
  const machine = { cluster: () => ({ version }), points: { bucketSettings: () => settings } }
  const caller = { principal: { kind }, peer: '[fe80::1%eth0]:4711' }
  const command = { kind: 'commit', operations: [{ bucket: 'photos' }, { bucket: 'photos' }] }
  const result = withSourceIps({ machine } as never, command as never, ['192.0.2.1', ''], caller as never)
  return result['sourceIps']
}

describe("the clients' addresses in a command", () => {
  it('come from a gateway, but not from a user', () => {
    expect(recorded(4, 'node')).to.deep.equal(['192.0.2.1', 'fe80::1'])
    expect(recorded(4, 'user')).to.deep.equal(['fe80::1', 'fe80::1'])
  })

  it('are absent below cluster version 4, and without a feed', () => {
    expect([recorded(3, 'node'), recorded(4, 'node', {})]).to.deep.equal([undefined, undefined])
  })
})
