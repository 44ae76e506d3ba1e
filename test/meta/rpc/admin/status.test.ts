/** Status and advice for the meta nodes. */

import { expect } from 'chai'
import { quorumTolerance } from '../../../../src/core/machines/quorum.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { MetaKit } from '../../kit.ts'

describe('status of the meta nodes', () => {
  let kit: MetaKit

  beforeEach(async () => {
    kit = await MetaKit.open()
  })

  it('reports an unreachable meta node', async () => {
    const all = kit.status()
    kit.status = () => ({ ...all, peers: all.peers.map((peer) => ({ ...peer, reachable: peer.id !== 'm3' })) })
    const status = await kit.call(meta.status, {})
    expect([status.verdict, status.codes[0]?.code, status.codes[0]?.severity]).to.deep.equal([
      'degraded',
      'META_DOWN',
      'critical',
    ])
    expect(status.summary).to.contain('2 of 3 meta nodes')
    expect(status.codes[0]?.summary).to.match(/restart it$/)
  })

  for (const [members, solo, margin, canLose] of [
    [3, false, 'no further meta node may fail', 0],
    [4, false, 'no further meta node may fail', 0],
    [5, false, '1 more meta node may fail', 1],
    [5, true, 'no further meta node may fail', 0],
  ] as const) {
    it(`agrees with "can lose" when one of ${members} is down${solo ? ' and the metadata has one copy' : ''}`, async () => {
      const all = kit.status()
      const peers = Array.from({ length: members }, (_, at) => ({
        ...all.peers[at === 0 ? 0 : 1]!,
        id: `m${at + 1}`,
        reachable: at !== 2,
      }))
      kit.status = () => ({ ...all, peers, solo })
      const status = await kit.call(meta.status, {})
      expect(status.codes[0]?.summary).to.equal(`meta m3 does not answer: ${margin}; restart it`)
      const voters = peers.map(({ id, reachable }) => ({ reachable, machine: id, zone: id }))
      expect(quorumTolerance(voters, solo).disks).to.equal(canLose)
    })
  }

  it('reports that the binary of an unreachable meta node is too old', async () => {
    const all = kit.status()
    const m3 = { reachable: false, versionMax: 1 }
    kit.status = () => ({ ...all, peers: all.peers.map((peer) => (peer.id === 'm3' ? { ...peer, ...m3 } : peer)) })
    await kit.log.command({ kind: 'raiseVersion', version: 2 })
    const { codes } = await kit.call(meta.status, {})
    expect(codes[0]?.summary).to.match(/the binary on m3 is too old for version 2: upgrade it$/)
  })

  it('says what to do while the metadata has one copy', async () => {
    const all = kit.status()
    const summary = async (ids: readonly string[]): Promise<string | undefined> => {
      kit.status = () => ({ ...all, solo: true, peers: all.peers.filter(({ id: peer }) => ids.includes(peer)) })
      const { codes } = await kit.call(meta.status, {})
      return codes.find(({ code }) => code === 'META_ONE_COPY')?.summary
    }
    expect(await summary(['m1', 'm2'])).to.match(/bring the other meta node back$/)
    expect(await summary(['m1'])).to.match(/add another meta node, and let it catch up$/)
  })
})
