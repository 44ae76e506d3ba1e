/** Commands that are held during a leadership transfer. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { Caller } from '../../../src/meta/rpc/callers.ts'
import { Cluster } from '../raft-cluster.ts'

describe('a command held during a leadership transfer', () => {
  it('is dropped when its caller cancels, without affecting others', async () => {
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
