/** A transfer of the leadership whose election goes another way. */

import { expect } from 'chai'
import { Cluster } from '../raft-cluster.ts'

describe('a transfer of the leadership', () => {
  it('fails with TIMEOUT if the old leader wins the election that the target has started', async () => {
    const cluster = new Cluster(['m1', 'm2', 'm3'])
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    const [a, b] = cluster.hosts.filter((host) => host !== leader)
    if (a === undefined || b === undefined) throw new Error('roles')
    // The third member misses an entry, and so cannot win.
    cluster.isolate(b)
    await cluster.propose(leader, 'x')
    const { term } = leader.running.status()
    const transfer = leader.running.transfer(a.process.id)
    transfer.catch(() => undefined)
    await cluster.until('the target campaigns', () => leader.running.status().term > term)
    cluster.crash(a)
    cluster.net.heal()
    expect(await cluster.outcome(transfer)).to.nested.include({ 'error.code': 'TIMEOUT' })
    expect(leader.running.status().role).to.equal('leader')
  })
})
