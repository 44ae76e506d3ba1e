/** On a node with a slow disk, an uncommitted log tail must not count as committed after a shutdown or crash. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { Cluster, type Host } from '../raft-cluster.ts'

/** Delays every write and sync. Returns a function that ends the delay. */
function slowDown({ device }: Host, ms: number): () => void {
  const work = device.work.bind(device)
  device.work = (...task) => {
    device.stall(ms)
    return work(...task)
  }
  return () => {
    device.work = work
    device.heal()
  }
}

/** A partitioned leader with unreplicated entries, while the others have elected a new leader and continued. */
async function deposed(seed: number): Promise<{ cluster: Cluster; old: Host; next: Host }> {
  const cluster = new Cluster(['m1', 'm2', 'm3'], {}, seed)
  cluster.times = { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false }
  await cluster.startAll()
  const old = await cluster.untilLeader()
  await cluster.propose(old, 'before')
  await cluster.until('all have it', () => cluster.hosts.every(({ commands }) => commands.length === 1))
  cluster.isolate(old)
  const others = cluster.hosts.filter((host) => host !== old)
  const leading = (): Host | undefined => others.find(({ leaderships }) => leaderships.at(-1) !== undefined)
  for (let i = 0; leading() === undefined; i++) {
    old.running.propose(utf8(`undecided ${i}`)).catch(() => undefined)
    await cluster.run(20)
  }
  const next = leading() as Host
  for (let i = 0; i < 40; i++) await cluster.propose(next, `decided ${i}`)
  return { cluster, old, next }
}

/** Restarts the node, and asserts that it follows the new leader and has applied only committed entries. */
async function followsAgain(cluster: Cluster, old: Host, mend: () => void): Promise<void> {
  cluster.crash(old)
  mend()
  await cluster.start(old)
  await cluster.until('it follows', () => old.commands.length >= 41 || old.fatal !== undefined)
  expect(old.fatal).to.equal(undefined)
  expect(old.commands.filter((command) => command.startsWith('undecided'))).to.deep.equal([])
}

describe('an uncommitted log tail', () => {
  it('stays uncommitted when the power fails while the new term is being saved', async () => {
    for (const seed of [1, 2]) {
      const { cluster, old } = await deposed(seed)
      const mend = slowDown(old, 400)
      for (const other of cluster.hosts) if (other !== old) cluster.net.reset(old.process, other.process)
      cluster.net.heal()
      await cluster.until('it hears of the new leader', () => old.running.status().commit > 10)
      await cluster.run(500)
      await followsAgain(cluster, old, mend)
    }
  })

  it('stays uncommitted after a shutdown while the new term is being saved', async () => {
    const { cluster, old, next } = await deposed(1)
    const mend = slowDown(old, 20)
    cluster.net.reset(old.process, next.process)
    // The third member reports the new term first. The leader sends its commit index while that term is being saved.
    cluster.net.heal()
    cluster.net.cut(old.process, next.process)
    cluster.net.cut(next.process, old.process)
    const { term } = old.running.status()
    await cluster.until('it hears of the new term', () => old.running.status().term > term)
    cluster.net.heal()
    await cluster.until('it hears of the new leader', () => old.running.status().commit > 10)
    await cluster.outcome(old.running.stop())
    await followsAgain(cluster, old, mend)
  })
})
