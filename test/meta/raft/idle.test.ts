/** How often an idle or lightly loaded member wakes, and what it still notices. Real host, virtual time. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import type { RaftLog } from '../../../src/meta/wal/types.ts'
import { Cluster, type Host } from '../raft-cluster.ts'

async function idle(ids: readonly string[]): Promise<{ cluster: Cluster; leader: Host }> {
  const cluster = new Cluster(ids)
  cluster.times = { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false }
  for (const host of cluster.hosts) host.options = { version: 3, versionMax: 3 }
  await cluster.startAll()
  const leader = await cluster.untilLeader()
  await cluster.run(2000)
  return { cluster, leader }
}

async function timersDuring({ env: { clock } }: Host, work: () => Promise<void>): Promise<number> {
  const after = clock.after.bind(clock)
  let fired = 0
  clock.after = (delayMs, handler) =>
    after(delayMs, () => {
      fired++
      handler()
    })
  await work()
  clock.after = after
  return fired
}

const timersIn = (cluster: Cluster, host: Host, spanMs: number): Promise<number> =>
  timersDuring(host, () => cluster.run(spanMs))

async function proposeTenASecond(cluster: Cluster, leader: Host, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++) {
    const dueMs = cluster.world.nowMs + 100
    await cluster.propose(leader, 'x')
    await cluster.run(dueMs - cluster.world.nowMs)
  }
}

const faultOf = (host: Host): string | undefined => host.running.status().peers[0]?.logFault

describe('the only raft member under light load', () => {
  it('wakes four times a second, and closes its watermark only when the load has ended', async () => {
    const { cluster, leader } = await idle(['m1'])
    const log = leader.running.log() as RaftLog
    const closeWatermark = log.closeWatermark.bind(log)
    let closed = 0
    log.closeWatermark = (commit) => closeWatermark(commit).then(() => void closed++)
    expect(await timersDuring(leader, () => proposeTenASecond(cluster, leader, 100))).to.be.within(39, 41)
    expect([closed, log.watermarkBehind]).to.deep.equal([0, true])
    await cluster.run(420)
    expect([closed, log.watermarkBehind]).to.deep.equal([1, false])
    await cluster.run(1000)
    expect(await timersIn(cluster, leader, 20_000)).to.be.within(6, 8)
  })

  it('reports a hung append within 5 s', async () => {
    for (let count = 10; count < 15; count++) {
      const { cluster, leader } = await idle(['m1'])
      await proposeTenASecond(cluster, leader, count)
      leader.device.stall(60_000)
      leader.running.propose(utf8('hung')).catch(() => undefined)
      await cluster.run(4700)
      expect(faultOf(leader)).to.equal(undefined)
      await cluster.run(301)
      expect(faultOf(leader)).to.equal('hung')
    }
  })
})

describe('an idle raft member', () => {
  it('wakes only for its drive while it is the only one, and serves at once', async () => {
    const { cluster, leader } = await idle(['m1'])
    expect(await timersIn(cluster, leader, 20_000)).to.be.within(6, 8)
    const startMs = cluster.world.nowMs
    await cluster.propose(leader, 'x')
    expect(cluster.world.nowMs - startMs).to.be.below(100)
  })

  it('notices a hung drive while it is the only one, but takes no pause for a hang', async () => {
    const { cluster, leader } = await idle(['m1'])
    for (let round = 0; round < 4; round++) {
      cluster.pause(leader)
      await cluster.run(30_000)
      cluster.resume(leader)
      await cluster.run(1)
      expect(faultOf(leader)).to.equal(undefined)
    }
    leader.device.stall(60_000)
    await cluster.run(10_100)
    expect(faultOf(leader)).to.equal('hung')
  })

  it('sends sparse heartbeats again soon after its peers have stalled', async () => {
    const { cluster, leader } = await idle(['m1', 'm2', 'm3'])
    const follower = cluster.hosts.find((host) => host !== leader)!
    for (let stall = 0; stall < 2; stall++) {
      // Ticks are stretched shortly after a stall, which would hide the next one.
      await cluster.run(3000)
      cluster.pause(follower)
      await cluster.run(900)
      cluster.resume(follower)
      await cluster.run(500)
    }
    expect(await timersIn(cluster, leader, 10_000)).to.be.within(95, 105)
    await cluster.run(8000)
    expect(await timersIn(cluster, leader, 10_000)).to.be.within(45, 55)
  })
})
