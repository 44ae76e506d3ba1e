/** Commands that are held while leadership is handed over, and their callers. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { Caller } from '../../../src/meta/rpc/callers.ts'
import { Cluster } from '../raft-cluster.ts'

describe('a command that is held while leadership is handed over', () => {
  it('is dropped when its caller leaves, and no other one is', async () => {
    const cluster = new Cluster(['m1', 'm2', 'm3'], {}, 1)
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    const [hung, other] = cluster.hosts.filter((host) => host !== leader)
    if (hung === undefined || other === undefined) throw new Error('roles')
    cluster.pause(hung)
    const moved = cluster.outcome(leader.running.transfer(hung.process.id))
    const [leaving, staying] = [new Caller(), new Caller()]
    const dropped = leader.running.propose(utf8('y'), leaving).catch((error: unknown) => error)
    const held = cluster.outcome(leader.running.propose(utf8('z'), staying))
    const gone = new StoreError('CANCELLED', 'gone')
    leaving.leave(gone)
    expect(await dropped, 'at once').to.equal(gone)
    expect(await moved, 'nobody took over').to.have.property('error')
    expect(await held).to.have.property('value')
    await cluster.until('it is applied', () => other.commands.includes('z'))
    expect(other.commands).to.not.include('y')
  })
})
