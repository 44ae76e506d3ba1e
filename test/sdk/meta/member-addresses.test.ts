/** A running process finds meta nodes that it was not started with. Secure clusters in virtual time. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { Heartbeat } from '../../../src/sdk/admin/gateway-heartbeat.ts'
import { MemberAddresses } from '../../../src/sdk/meta/member-addresses.ts'
import { ReadinessMonitor } from '../../../src/sdk/readiness/monitor.ts'
import { metaConfig } from '../../../src/sim/cluster/meta-config.ts'
import { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'

const gateway = { tls: true, node: identityOf('gateway', 'g1') }
const times = { writeMs: 0.1, syncMs: 0.5, stallRate: 0, stallMs: 0 }

describe('the addresses of meta nodes', () => {
  let cluster: SecureCluster
  let admin: Store
  let seeds: string[]

  beforeEach(async () => {
    cluster = new SecureCluster('required', 3)
    const first = await cluster.start()
    const credentials = await cluster.run(first.access.users.add('ann', { policies: ['admin'] }))
    admin = cluster.client({ tls: true, credentials })
    seeds = cluster.metas.map(({ address }) => address)
  })

  const leader = (): MetaHost => cluster.metas.find(({ node }) => node?.status().role === 'leader')!

  function startMeta(id: string, peers: readonly MetaHost[]): MetaHost {
    const address = `${id}:7400`
    const listed = [...peers.map((peer) => ({ id: peer.host.id, address: peer.address })), { id, address }]
    const config = { ...metaConfig(0, 1), id, listen: address, advertise: [address], peers: listed }
    const meta = new MetaHost(cluster, config, times, {})
    meta.start()
    return meta
  }

  async function replaceAll(): Promise<MetaHost[]> {
    const added: MetaHost[] = []
    for (const [at, old] of cluster.metas.entries()) {
      const meta = startMeta(`m${at + 4}`, [old])
      await cluster.run(admin.admin.meta.add(meta.host.id, meta.address))
      old.removed = true
      await cluster.run(admin.admin.meta.remove(old.host.id))
      old.crash()
      added.push(meta)
    }
    return added
  }

  /** The messages that a raw Session stream gets for one request. */
  function listen(peer: { tls: boolean }, request: holdfast.v1.MetaRequest.$Properties): holdfast.v1.MetaReply[] {
    const replies: holdfast.v1.MetaReply[] = []
    const stream = cluster.process(peer).net.open(leader().address, metaMethods.session)
    stream.onMessage((reply) => replies.push(reply))
    stream.onClose(() => undefined)
    stream.send({ call: 1, listBuckets: {}, ...request })
    return replies
  }

  it('let a client outlive the only node that it was given', async () => {
    const only = leader()
    const store = cluster.client(gateway, { meta: [only.address] })
    await cluster.run(store.put('photos', 'cat', 'one'))
    only.crash()
    await cluster.run(store.put('photos', 'cat', 'two'), 3000)
  })

  it('let storage nodes and an idle client outlive all first members and then the leader (server rule 9)', async () => {
    const members = new MemberAddresses(seeds)
    const [idle, watching] = [cluster.client(gateway, { members }), cluster.client(gateway, { members })]
    const last = cluster.metas[2]!
    const linked = cluster.client(gateway, { meta: [last.address], sessions: false })
    for (const one of [watching, linked]) await cluster.run(one.buckets.list())
    const added = await replaceAll()
    await cluster.run(watching.buckets.list())
    added.find(({ node }) => node?.status().role === 'leader')!.crash()
    for (const one of [idle, linked]) await cluster.run(one.put('photos', 'cat', 'meow', { write: 'all' }), 5000)
  })

  it('keep a gateway ready after all first members are replaced (server rule 9)', async () => {
    const env = cluster.process(gateway)
    const members = new MemberAddresses(seeds)
    const identity = { id: 'g1', address: 'g1:7480', version: '1', startedMs: 1 }
    const heartbeat = new Heartbeat(env, seeds, identity, () => undefined, members)
    const monitor = new ReadinessMonitor(env, { meta: seeds, members, identity, needed: 2, onChange: () => undefined })
    const { signal } = new AbortController()
    const beat = (): void => {
      heartbeat.send(true, signal).catch(() => undefined)
      env.clock.after(200, beat)
    }
    beat()
    const added = await replaceAll()
    added.find(({ node }) => node?.status().role === 'leader')!.crash()
    await cluster.pass(10_000)
    expect(monitor.unready).to.equal(undefined)
    expect(env.clock.monotonicMs() - monitor.leaderSeenMs).to.be.below(2000)
  })

  it('do not lead a client into another cluster that runs at the address of a member', async () => {
    const given = leader()
    const other = cluster.metas.find((meta) => meta !== given)!
    const store = cluster.client(gateway, { meta: [given.address], retryMs: 3000 })
    await cluster.run(store.buckets.list())
    for (const meta of cluster.metas) meta.crash()
    const foreign = startMeta(other.host.id, [])
    const failure = await cluster.run(store.admin.status().catch((error: unknown) => error))
    expect(foreign.node?.status().role).to.equal('leader')
    expect(failure).to.be.instanceOf(StoreError).with.property('code', 'NO_QUORUM')
    foreign.crash()
    for (const meta of cluster.metas) meta.start()
    await cluster.run(store.buckets.list())
  })

  it('are sent only to a caller that asks, has credentials and lacks one, and then only after a change', async () => {
    const lacking = listen(gateway, { knownMembers: { addresses: seeds.slice(1) } })
    const knowing = listen(gateway, { knownMembers: { addresses: seeds } })
    const older = listen(gateway, {})
    const stranger = listen({ tls: true }, { knownMembers: {} })
    const lists = (): number[][] =>
      [lacking, knowing, older, stranger].map((replies) =>
        replies.flatMap((one) => one.memberList?.members.length ?? []),
      )
    await cluster.pass(5000)
    expect(lists()).to.deep.equal([[3], [], [], []])
    await cluster.run(admin.admin.meta.add('m4', startMeta('m4', cluster.metas).address))
    await cluster.pass(5000)
    expect(lists()).to.deep.equal([[3, 4], [4], [], []])
  })
})

describe('MemberAddresses', () => {
  it("skips a member's other names where a given address or host works", () => {
    const members = new MemberAddresses(['127.0.0.1:7400'])
    const listed = [
      ['m1:7400', '127.0.0.1:7400'],
      ['m2:7400', '127.0.0.1:7401'],
      ['m3:7400', 'no address'],
    ]
    members.learn(
      'c',
      listed.map((addresses) => ({ addresses })),
    )
    expect(members.all).to.deep.equal(['127.0.0.1:7400', '127.0.0.1:7401', 'm3:7400'])
  })

  it('keeps the 16 newest addresses, of one cluster', () => {
    const members = new MemberAddresses(['seed:1'])
    for (let i = 0; i < 40; i++) members.learn('c', [{ addresses: ['stays:1'] }, { addresses: [`m${i}:1`] }])
    expect(members.learned).to.have.length(16).and.to.include.members(['stays:1', 'm39:1', 'm38:1'])
    members.learn('d', [{ addresses: ['new:1'] }])
    expect(members.learned).to.deep.equal(['new:1'])
  })
})
