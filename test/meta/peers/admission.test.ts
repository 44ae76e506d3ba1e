/** The check of a new meta node, on a simulated network. test/long/metadata/readmission.test.ts covers certificates and keys. */

import { expect } from 'chai'
import { Cluster } from '../raft-cluster.ts'

describe('admission of a meta node', () => {
  it('refuses a node that cannot call the leader, and does not make it a learner', async () => {
    const cluster = new Cluster(['m1', 'm2', 'm3'])
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    const m4 = cluster.join('m4')
    await cluster.start(m4)
    const add = (): Promise<object> => cluster.outcome(leader.running.addMember('m4', m4.address), 10_000)
    cluster.net.drop(m4.process, leader.process)
    expect(await add())
      .to.have.nested.property('error.message')
      .that.includes('cannot reach the leader')
    expect(leader.running.status().peers).to.have.length(3)
    cluster.net.heal()
    expect(await add()).to.deep.equal({ value: true })
  })
})
