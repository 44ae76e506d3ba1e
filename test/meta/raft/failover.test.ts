/**
 * How fast a dead, reset or paused leader is replaced, and what must not cause an election. Real host, virtual time.
 */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { simClock } from '../../../src/sim/world/clock.ts'
import { Cluster, type Host } from '../raft-cluster.ts'

/** The production timeouts. */
const times = { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false }

async function formed(
  seed: number,
  ids: readonly string[] = ['m1', 'm2', 'm3'],
  version = 2,
): Promise<{ cluster: Cluster; leader: Host }> {
  const cluster = new Cluster(ids, {}, seed)
  cluster.times = times
  for (const host of cluster.hosts) host.options = { version, versionMax: version }
  await cluster.startAll()
  const leader = await cluster.untilLeader()
  await cluster.propose(leader, 'x')
  await cluster.run(1000 + seed * 7)
  return { cluster, leader }
}

/** Milliseconds until another leader has answered a write. */
async function gap(cluster: Cluster, old: Host): Promise<number> {
  const beganMs = cluster.world.nowMs
  await cluster.until('another leads', () => {
    const next = cluster.leader()
    return next !== undefined && next !== old
  })
  const next = await cluster.untilLeader()
  await cluster.propose(next, 'after')
  return cluster.world.nowMs - beganMs
}

describe('raft failover', () => {
  it('writes resume at once after the leader dies, because its connections break', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, leader } = await formed(seed)
      cluster.crash(leader)
      expect(await gap(cluster, leader), `seed ${seed}`).to.be.below(700)
    }
  })

  it('writes resume in little more than an election timeout after the leader is paused', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, leader } = await formed(seed)
      cluster.pause(leader)
      expect(await gap(cluster, leader), `seed ${seed}`).to.be.below(550)
      cluster.resume(leader)
      await cluster.until('it follows', () => leader.running.status().role === 'follower')
    }
  })

  it('sparse heartbeats do not slow the replacement of a paused leader, and survive a stall of 100 ms', async () => {
    const gaps: number[] = []
    for (let seed = 1; seed <= 40; seed++) {
      const { cluster, leader } = await formed(seed, undefined, 3)
      const { term } = leader.running.status()
      cluster.pause(leader)
      await cluster.run(100)
      cluster.resume(leader)
      await cluster.run(1000 + seed * 5)
      expect(leader.running.status(), `seed ${seed}`).to.include({ role: 'leader', term })
      cluster.pause(leader)
      gaps.push(await gap(cluster, leader))
    }
    expect(Math.max(...gaps)).to.be.below(550)
    // With a heartbeat every 50 ms, the mean is 306 ms.
    expect(gaps.reduce((sum, ms) => sum + ms) / gaps.length).to.be.below(300)
  })

  it('an idle leader that gets no replies steps down, although half of its heartbeats ask for none', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { cluster, leader } = await formed(seed, undefined, 3)
      await cluster.run(1000 + seed * 20)
      for (const host of cluster.hosts) cluster.net.cut(host.process, leader.process)
      await cluster.run(900)
      expect(leader.running.status().role, `seed ${seed}`).to.not.equal('leader')
    }
  })

  it('an idle cluster keeps its leader through a pause of the whole machine', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, leader } = await formed(seed, undefined, 2 + (seed % 2))
      const { term } = leader.running.status()
      const followers = ['m1', 'm2', 'm3'].map((id) => cluster.host(id)).filter((host) => host !== leader)
      for (const host of [leader, ...followers]) cluster.pause(host)
      await cluster.run(5000)
      for (const host of followers) cluster.resume(host)
      await cluster.run(50)
      cluster.resume(leader)
      await cluster.run(1000)
      expect(leader.running.status(), `seed ${seed}`).to.include({ role: 'leader', term })
    }
  })

  it('writes resume within seconds after the disk of the leader hangs', async () => {
    const { cluster, leader } = await formed(4)
    leader.device.stall(600_000)
    const write = cluster.outcome(leader.running.propose(utf8('y')))
    expect(await gap(cluster, leader)).to.be.below(3000)
    expect(await write).to.have.nested.property('error.outcome', 'unknown')
  })

  it('with five members as with three', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const { cluster, leader } = await formed(seed, ['m1', 'm2', 'm3', 'm4', 'm5'])
      cluster.crash(leader)
      expect(await gap(cluster, leader), `seed ${seed}`).to.be.below(700)
    }
  })

  it('a connection reset between the leader and one member causes no election', async () => {
    const { cluster, leader } = await formed(3)
    const { term } = leader.running.status()
    for (let i = 0; i < 20; i++) {
      const other = cluster.hosts[i % 3] as Host
      if (other !== leader) cluster.net.reset(leader.process, other.process)
      await cluster.run(40)
    }
    await cluster.run(1000)
    expect(leader.running.status()).to.include({ role: 'leader', term })
    expect(leader.leaderships).to.deep.equal([term])
  })

  it('scenario 14: a follower paused for longer than the election timeout does not raise the term when it resumes', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const { cluster, leader } = await formed(seed)
      const { term } = leader.running.status()
      const follower = cluster.hosts.find((host) => host !== leader) as Host
      cluster.pause(follower)
      await cluster.run(5000)
      cluster.resume(follower)
      await cluster.run(2000)
      expect(leader.running.status(), `seed ${seed}`).to.include({ role: 'leader', term })
      expect(follower.running.status().leader).to.equal(leader.process.id)
    }
  })

  it('a leader reports when it lost its majority, and a leadership transfer reports no loss', async () => {
    const { cluster, leader } = await formed(2)
    const others = cluster.hosts.filter((host) => host !== leader)
    for (const host of others) cluster.crash(host)
    const lostMs = cluster.world.nowMs
    await cluster.run(5000)
    expect(cluster.leader()).to.equal(undefined)
    for (const host of others) await cluster.start(host)
    const next = await cluster.untilLeader()
    const [loss, ...more] = next.losses
    expect(more).to.deep.equal([])
    expect(loss?.leader).to.equal(leader.process.id)
    expect(loss?.lastHeardMs).to.be.within(lostMs - 100, lostMs + 1000)
    const to = cluster.hosts.find((host) => host !== next) as Host
    await cluster.run(1000)
    await cluster.outcome(next.running.transfer(to.process.id))
    await cluster.until('it leads', () => cluster.leader() === to)
    expect(to.losses).to.deep.equal([])
  })

  it('the new leader reports when the majority was lost in a power cut, and nothing after a graceful shutdown', async () => {
    for (const [died, known] of [
      [[9000, 4000, 8000], true],
      [[0, 4000, 0], false],
    ] as const) {
      const { cluster } = await formed(5)
      await cluster.run(10_000)
      // The wall clock shows whole milliseconds.
      await cluster.run(Math.ceil(cluster.world.nowMs) - cluster.world.nowMs)
      const startMs = simClock(cluster.world, cluster.host('m1').process).wallMs() - cluster.world.nowMs
      for (const host of cluster.hosts) cluster.crash(host)
      await cluster.run(60_000)
      for (const [at, host] of cluster.hosts.entries()) {
        host.diedMs = died[at] ? startMs + (died[at] as number) : 0
        await cluster.start(host)
      }
      const { losses } = await cluster.untilLeader()
      if (!known) expect(losses).to.deep.equal([])
      else {
        expect(losses).to.have.length(1)
        expect(losses[0]?.leader).to.equal(undefined)
        // A majority existed until the second of three nodes stopped. The node not yet heard from may have stopped
        // first.
        expect(Math.floor(losses[0]?.lastHeardMs ?? 0)).to.be.oneOf([4000, 8000])
      }
    }
  })

  it('short-lived leaders leave the report of a power cut to the next one, until a leader stays', async () => {
    const { cluster } = await formed(4)
    await cluster.run(10_000)
    const cutMs = cluster.world.nowMs
    const cutWallMs = simClock(cluster.world, cluster.host('m1').process).wallMs()
    for (const host of cluster.hosts) cluster.crash(host)
    await cluster.run(60_000)
    for (const host of cluster.hosts) {
      host.diedMs = cutWallMs
      await cluster.start(host)
    }
    const first = await cluster.untilLeader()
    expect(first.losses.map(({ leader }) => leader)).to.deep.equal([undefined])
    cluster.pause(first)
    const second = await cluster.untilLeader()
    expect(second).not.to.equal(first)
    expect(second.losses.map(({ leader }) => leader)).to.deep.equal([undefined])
    expect(second.losses[0]?.lastHeardMs).to.be.closeTo(cutMs, 1)
    cluster.resume(first)
    await cluster.run(10_000)
    cluster.pause(second)
    const third = await cluster.untilLeader()
    expect(third.losses.at(-1)?.leader).to.equal(second.process.id)
  })

  it('a graceful shutdown of the leader takes less than 50 ms', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const { cluster, leader } = await formed(seed)
      leader.running.stop().catch(() => undefined)
      expect(await gap(cluster, leader), `seed ${seed}`).to.be.below(50)
    }
  })

  it('minutes of writes cause no leader change', async () => {
    const { cluster, leader } = await formed(1)
    const { term } = leader.running.status()
    let answered = 0
    for (let minute = 0; minute < 2; minute++) {
      for (let i = 0; i < 40; i++) {
        const writes = Array.from({ length: 8 }, (_, n) => leader.running.propose(new Uint8Array(100).fill(n)))
        await cluster.outcome(Promise.all(writes))
        answered += writes.length
      }
      await cluster.run(59_000)
    }
    expect(answered).to.equal(640)
    expect(leader.running.status()).to.include({ role: 'leader', term })
  })
})
