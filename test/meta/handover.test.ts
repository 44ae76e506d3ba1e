/** Failover and handover on secure clusters in virtual time. `npm run sim -- --partitions` covers more faults. */

import { expect } from 'chai'
import type { MetaConfig } from '../../src/config/types.ts'
import { utf8 } from '../../src/base/bytes.ts'
import { Handover } from '../../src/meta/handover/handover.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { createClient } from '../../src/sdk/client.ts'
import type { MetaHost } from '../../src/sim/cluster/meta-host.ts'
import { RealStorageHost } from '../../src/sim/cluster/storage-host.ts'
import { raftMethods } from '../../src/wire/methods.ts'
import { SimProcess } from '../../src/sim/world/clock.ts'
import { identityOf, SecureCluster, storageAddress } from '../storage/access/kit.ts'
import { Cluster } from './raft-cluster.ts'

const defaults: Partial<MetaConfig> = {
  raft: { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
}

describe('leader failover and handover', () => {
  let cluster: SecureCluster
  let admin: Store
  let leader: MetaHost
  const causes = (): unknown[] => cluster.logged('leader hands over').map(({ fields }) => fields?.['cause'])
  const leads = (meta: MetaHost): boolean => meta.node?.status().role === 'leader'
  const cutHeartbeats = (): void => {
    for (const { host } of cluster.storages) cluster.net.drop(host, leader.host)
  }

  beforeEach(async () => {
    cluster = new SecureCluster('required', 3, defaults)
    admin = await cluster.start()
    leader = cluster.metas.find(leads)!
  })

  /** A client with an access key, whose packets to the leader are dropped. */
  async function cutOffUser(): Promise<Store> {
    const credentials = await cluster.run(admin.access.users.add('ann', { policies: ['admin'] }))
    const env = cluster.process({ tls: true, credentials })
    env.log.warn('user starts')
    cluster.net.drop(new SimProcess(cluster.logged('user starts')[0]!.host), leader.host)
    return createClient(env, { meta: cluster.metas.map(({ address }) => address) })
  }

  it('hands over when idle storage nodes cannot reach the leader, declares none down, and shows the reason', async () => {
    cutHeartbeats()
    await cluster.pass(5000)
    expect(leads(leader)).to.equal(false)
    await cluster.pass(15_000)
    expect(causes()).to.deep.equal(['storage'])
    expect(cluster.logged('node down')).to.deep.equal([])
    const { notices } = await cluster.run(admin.admin.status())
    expect(notices?.find(({ code }) => code === 'LEADER_HANDED_OVER')?.summary).to.match(/cut off from storage nodes/)
  })

  it('does not hand over to a member that does not know surveys', async () => {
    for (const { address } of cluster.metas) cluster.net.listenerAt(address)!.unaries.delete(raftMethods.survey.path)
    cutHeartbeats()
    await cluster.pass(6000)
    expect(leads(leader)).to.equal(true)
  })

  it('follows a user who is cut off only once it serves no other client', async () => {
    const created = (await cutOffUser()).buckets.create('more')
    for (let second = 0; second < 6; second++) {
      await cluster.run(admin.buckets.list())
      await cluster.pass(1000)
    }
    expect(causes()).to.deep.equal([])
    await cluster.run(created, 5000)
    expect(causes()).to.deep.equal(['clients'])
  })

  it('keeps the leader and the streams of storage nodes whose link is only slow', async () => {
    const attachments = cluster.logged('node attached').length
    // Raft's timeout needs a gradual change.
    for (let delayMinMs = 10; delayMinMs <= 110; delayMinMs += 10) {
      cluster.net.faults = { ...cluster.net.faults, delayMinMs }
      await cluster.pass(300)
    }
    for (let i = 0; i < 5; i++) await cluster.run(admin.put('photos', 'a', 'text'))
    expect(leads(leader)).to.equal(true)
    expect(cluster.logged('node attached')).to.have.length(attachments)
  })

  it('leaves a frozen leader quickly although its first reply was slow', async () => {
    const store = cluster.client(
      { tls: true, node: identityOf('meta', 'm1') },
      { meta: [leader.address, ...cluster.metas.map(({ address }) => address)] },
    )
    for (const { device } of cluster.metas) device.stall(1500)
    await cluster.run(store.buckets.create('slow'))
    await cluster.pass(100)
    leader.host.paused = true
    await cluster.run(store.buckets.create('next'), 1000)
  })

  it('leaves a frozen leader quickly although the client was overloaded when it connected', async () => {
    const host = cluster.clientHost({ tls: true, node: identityOf('meta', 'm1') })
    const meta = [leader.address, ...cluster.metas.map(({ address }) => address)]
    const store = createClient(cluster.env(host), { meta })
    const created = store.buckets.create('slow')
    for (let turn = 0; turn < 8; turn++) {
      host.paused = true
      await cluster.pass(900)
      cluster.world.resume(host)
      await cluster.pass(0.4)
    }
    await cluster.run(created)
    await cluster.pass(2000)
    await cluster.run(store.buckets.list())
    await cluster.pass(100)
    leader.host.paused = true
    await cluster.run(store.buckets.create('next'), 1000)
  })

  it('takes a member that sends keepalives but no replies for no sign of delay', async () => {
    cluster.net.drop(leader.host, cluster.metas.find((one) => one !== leader)!.host)
    await cluster.pass(6000)
    expect(leader.host.delay?.observed.delayMs).to.equal(0)
  })

  it('leaves a frozen leader although each call times out before the keepalive', async () => {
    await cluster.run(admin.put('photos', 'a', 'text'))
    leader.host.paused = true
    const read = (): Promise<unknown> => admin.get('photos', 'a', { timeoutMs: 150 }).catch(read)
    await cluster.run(read(), 1000)
  })

  it('finishes a put within 3 s when the leader and the only node of the second zone freeze', async () => {
    const place = { id: 's9', zone: 'z2', address: storageAddress('s9'), meta: [leader.address] }
    const far = new RealStorageHost(cluster, place, { writeMs: 0.1, syncMs: 0.5, stallRate: 0, stallMs: 0 }, 1)
    far.start()
    await cluster.pass(1000)
    expect((await cluster.run(admin.put('photos', 'a', 'text'))).zones).to.equal(2)
    far.host.paused = true
    leader.host.paused = true
    expect((await cluster.run(admin.put('photos', 'b', 'text'), 3000)).zones).to.equal(1)
  })
})

describe('a leader with a stuck state machine, beside one full member and a witness', () => {
  /** Returns the causes of the handovers in 10 s, and whether the other full member leads after 5 s. */
  async function stall(who: 'leader' | 'both'): Promise<[unknown[], boolean]> {
    const cluster = new Cluster(['a', 'b', 'w'])
    const pass = (ms: number): Promise<void> => cluster.world.run(cluster.world.nowMs + ms, () => undefined)
    cluster.times = defaults.raft!
    cluster.host('w').options = { witness: true }
    for (const host of cluster.hosts) {
      await cluster.start(host)
      const handover = new Handover(host.env, { replicator: host.running, control: { current: undefined } })
      handover.bind(cluster.net.listenerAt(host.address)!)
    }
    await pass(3000)
    const leader = cluster.hosts.find(({ running }) => running.status().role === 'leader')!
    const other = cluster.hosts.find((host) => host !== leader)!
    for (const { machine } of who === 'both' ? [leader, other] : [leader]) machine!.apply = () => new Promise(() => {})
    leader.running.propose(utf8('stuck')).catch(() => undefined)
    await pass(5000)
    const hasTakenOver = other.running.status().role === 'leader'
    await pass(5000)
    const handovers = cluster.events.filter(({ event }) => event === 'leader hands over')
    return [handovers.map(({ fields }) => fields?.['cause']), hasTakenOver]
  }

  it('hands over once', async () => {
    expect(await stall('leader')).to.deep.equal([['stalled'], true])
  })

  it('stays if the full member is stuck too', async () => {
    expect(await stall('both')).to.deep.equal([[], false])
  })
})
