/** How often an idle member wakes, and what it still notices. Real host, virtual time. */

import { expect } from 'chai'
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

async function timersIn(cluster: Cluster, { env: { clock } }: Host, spanMs: number): Promise<number> {
  const after = clock.after.bind(clock)
  let fired = 0
  clock.after = (delayMs, handler) =>
    after(delayMs, () => {
      fired++
      handler()
    })
  await cluster.run(spanMs)
  clock.after = after
  return fired
}

const faultOf = (host: Host): string | undefined => host.running.status().peers[0]?.logFault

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
