/** The log that members keep for an absent one (docs/RULES.md, scale rule 8). */

import { expect } from 'chai'
import { retainedAfter } from '../../../src/core/raft/log/retention.ts'
import { Cluster, type Host } from '../raft-cluster.ts'

const reserveBytes = 1_000_000

/** Three members, of which `absent` has missed several compactions' worth of entries. */
async function withAbsent(retainBytes = 1_000_000, stateBytes = 0) {
  const cluster = new Cluster(['m1', 'm2', 'm3'], { compactEntries: 20, trailingEntries: 5, retainBytes })
  for (const host of cluster.hosts) host.options = { reserveBytes }
  await cluster.startAll()
  const leader = await cluster.untilLeader()
  const [other, absent] = cluster.hosts.filter((host) => host !== leader) as [Host, Host]
  Object.assign(leader.machine!, { storedBytes: () => stateBytes })
  cluster.crash(absent)
  for (let i = 0; i < 150; i++) await cluster.propose(leader, `x${i}`)
  const snapshotsAtReturn = async (): Promise<number | undefined> => {
    // Appends that still wait for a connection would reach it.
    await cluster.run(10_000)
    await cluster.start(absent)
    await cluster.until('it caught up', () => absent.commands.length === 150)
    return absent.machine?.installed
  }
  return { cluster, leader, other, absent, snapshotsAtReturn }
}

describe('the Raft log for an absent member', () => {
  it('spares it a snapshot, and is compacted after its return', async () => {
    const { cluster, snapshotsAtReturn } = await withAbsent()
    expect(await snapshotsAtReturn()).to.equal(0)
    await cluster.until('all have compacted', () => cluster.hosts.every((host) => host.running.log().baseIndex > 120))
  })

  it('is kept by the follower too, also across its restart', async () => {
    const { cluster, leader, other, snapshotsAtReturn } = await withAbsent()
    cluster.crash(other)
    await cluster.start(other)
    await cluster.run(5000)
    cluster.crash(leader)
    expect(await snapshotsAtReturn()).to.equal(0)
  })

  it('is given up when it has outgrown the state', async () => {
    expect(await (await withAbsent(0, 1_000_000)).snapshotsAtReturn()).to.equal(0)
    expect(await (await withAbsent(0, 1000)).snapshotsAtReturn()).to.equal(1)
  })

  it('yields before the reserve of the disk (scale rule 8)', async () => {
    const { cluster, leader, other, snapshotsAtReturn } = await withAbsent()
    leader.device.fill(1.9 * reserveBytes)
    await cluster.until('the leader has compacted', () => leader.running.log().baseIndex > 120)
    expect([leader.running.lowSpace(), other.running.log().baseIndex]).to.deep.equal([false, 0])
    expect(await snapshotsAtReturn()).to.equal(1)
  })

  it('has limits in entries and in files, which spare a reader that is less behind', () => {
    const retained = (lastIndex: number, fileBytes: number): number => {
      const log = { baseIndex: 0, lastIndex, bytes: 1e9, fileBytes }
      return retainedAfter(
        { log, readers: [0, 2e6], stateBytes: 30e9, spareBytes: 1e12 },
        { retainBytes: 0, trailingEntries: 0 },
      )
    }
    expect([retained(3e6, 4e9), retained(4.1e6, 4e9), retained(3e6, 4.4e9)]).to.deep.equal([0, 2e6, 2e6])
  })
})
