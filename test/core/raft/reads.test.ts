/** Linearizable reads with ReadIndex: batched, and confirmed by a quorum that replied after the reads arrived. */

import { expect } from 'chai'
import { TestNetwork } from './network.ts'

const three = ['a', 'b', 'c']

/** A follower whose read request gets no reply from the leader. `asked` returns the context of its last request. */
function unanswered(): { readonly net: TestNetwork; readonly asked: () => number } {
  const net = TestNetwork.of(three)
  net.elect('a')
  net.tick(2)
  let context = 0
  net.drops = (message) => {
    if (message.kind === 'readIndex') context = message.context
    return message.kind === 'readIndexReply'
  }
  net.node('b').raft.readIndex(1)
  net.settle()
  return { net, asked: () => context }
}

describe('raft read index', () => {
  it('only a sole voter that leads and has applied its commits is current without a barrier', () => {
    const several = TestNetwork.of(three)
    several.elect('a')
    expect(three.map((id) => several.node(id).raft.isCurrent)).to.deep.equal([false, false, false])

    const { raft } = TestNetwork.of(['a']).elect('a')
    expect(raft.isCurrent).to.equal(true)
    raft.propose(new Uint8Array(1))
    raft.appendDone(raft.ready()?.append?.seq ?? 0)
    const last = raft.ready()?.apply?.last ?? 0
    expect(raft.isCurrent, 'committed but not applied').to.equal(false)
    raft.applyDone(last)
    expect(raft.isCurrent).to.equal(true)
  })

  it('a batch of reads is confirmed by one round of heartbeats at the commit index', () => {
    const net = TestNetwork.of(three)
    const leader = net.elect('a')
    let heartbeats = 0
    net.drops = (message) => {
      if (message.kind === 'heartbeat') heartbeats++
      return false
    }
    for (let token = 1; token <= 10; token++) expect(leader.raft.readIndex(token)).to.equal('waiting')
    net.settle()
    expect(leader.reads.map((read) => read.token)).to.deep.equal([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    expect(leader.reads.every((read) => read.index === 2)).to.equal(true)
    expect(heartbeats).to.equal(2)
  })

  it('further batches within a tick ask only the quorum that answered first', () => {
    const net = TestNetwork.of(three)
    const leader = net.elect('a')
    const askedBy = (token: number, reader = leader): string[] => {
      const asked: string[] = []
      net.drops = (message) => {
        if (message.kind === 'heartbeat') asked.push(message.to)
        return false
      }
      reader.raft.readIndex(token)
      net.settle()
      return asked
    }
    expect([askedBy(1), askedBy(2), askedBy(3)]).to.deep.equal([['b', 'c'], ['b'], ['b']])
    expect(askedBy(9, net.node('c')), 'a follower that reads learns the commit index').to.deep.equal(['b', 'c'])
    net.tick(1)
    expect(askedBy(4)).to.deep.equal(['b', 'c'])
    expect(leader.reads.map((read) => read.token)).to.deep.equal([1, 2, 3, 4])
  })

  it('a read waits for one heartbeat at most if the follower that it asked is gone', () => {
    const net = TestNetwork.of(three)
    const leader = net.elect('a')
    const read = (token: number): number => {
      leader.raft.readIndex(token)
      net.settle()
      return leader.reads.length
    }
    read(1)
    net.isolate('b')
    expect(read(2), 'no quorum has answered').to.equal(1)
    net.tick(2)
    expect(leader.reads).to.have.length(2)
    expect(read(3), 'the other follower is asked at once').to.equal(3)
  })

  it('a deposed leader in the minority confirms no read (scenario 40)', () => {
    const net = TestNetwork.of(three)
    const old = net.elect('a')
    net.isolate('a')
    net.elect('b')
    net.propose('b', 'new')
    net.settle()
    old.raft.readIndex(1)
    net.tick(5, ['a'])
    expect(old.reads).to.deep.equal([])
    net.heal()
    net.tick(5)
    expect(old.reads).to.deep.equal([])
    expect(old.droppedReads).to.deep.equal([1])
  })

  it('an answer to an older heartbeat does not confirm a newer read (scenario 42)', () => {
    const net = TestNetwork.of(three)
    const leader = net.elect('a')
    net.drops = (message) => message.kind === 'heartbeat'
    leader.raft.readIndex(1)
    net.settle()
    leader.raft.step({ kind: 'heartbeatReply', from: 'b', to: 'a', term: 2, context: 0 })
    net.settle()
    expect(leader.reads).to.deep.equal([])
    leader.raft.step({ kind: 'heartbeatReply', from: 'b', to: 'a', term: 2, context: 1 })
    net.settle()
    expect(leader.reads).to.deep.equal([{ token: 1, index: 2 }])
  })

  it('a new leader answers no read before it has committed in its own term (scenario 41)', () => {
    const net = TestNetwork.of(three)
    net.drops = (message) => message.kind === 'append'
    const leader = net.elect('a')
    leader.raft.readIndex(1)
    net.tick(3, ['a'])
    expect(leader.reads).to.deep.equal([])
    net.heal()
    net.tick(4, ['a'])
    expect(leader.reads).to.deep.equal([{ token: 1, index: 2 }])
  })

  it('a single node confirms reads by itself; a transferring leader refuses them (scenario 44)', () => {
    const one = TestNetwork.of(['a'])
    one.node('a').raft.campaign()
    one.settle()
    one.node('a').raft.readIndex(1)
    one.settle()
    expect(one.node('a').reads).to.deep.equal([{ token: 1, index: 2 }])
    const net = TestNetwork.of(three)
    net.elect('a')
    net.isolate('b')
    net.node('a').raft.transfer('b')
    expect(net.node('a').raft.readIndex(1)).to.equal('not-leader')
    expect(net.node('c').raft.readIndex(1)).to.equal('waiting')
    net.settle()
    expect(net.node('c').reads, 'nor does a follower read through it').to.deep.equal([])
  })

  it('reads need both majorities during a joint change, and are rechecked when it ends (scenario 43)', () => {
    const net = TestNetwork.of(['a', 'b', 'c', 'd', 'e'])
    const leader = net.elect('a')
    net.tick(2)
    // Of the old five a, b and c are a majority; the new four need one more than a and b.
    net.drops = (message) => message.kind === 'append' || ['d', 'e'].includes(message.from)
    net.change({ kind: 'remove', id: 'c' })
    leader.raft.readIndex(1)
    net.settle()
    expect(leader.reads, 'a, b and c are half of the new voters').to.deep.equal([])
    net.drops = (message) => message.from === 'e'
    net.tick(4, ['a'])
    expect(leader.reads.map(({ token }) => token)).to.deep.equal([1])
  })

  it('reads that waited for a member that was removed are confirmed without it (scenario 43)', () => {
    const net = TestNetwork.of(['a', 'b'])
    const leader = net.elect('a')
    net.drops = (message) => message.kind === 'heartbeat' || message.kind === 'heartbeatReply'
    leader.raft.readIndex(1)
    net.settle()
    expect(leader.reads).to.deep.equal([])
    const leaving = net.node('b')
    leaving.stalled = true
    net.change({ kind: 'remove', id: 'b' })
    net.settle()
    expect(leader.reads, 'a alone is the new majority, and half of the old one').to.deep.equal([])
    leaving.stalled = false
    net.queue.push(...leaving.finishAppend())
    net.settle()
    expect(leader.reads.map(({ token }) => token)).to.deep.equal([1])
  })

  it('reads beyond the limit are rejected, not queued', () => {
    const net = TestNetwork.of(three, { readsWaiting: 3 })
    const leader = net.elect('a')
    net.drops = (message) => message.kind === 'heartbeatReply' || message.kind === 'readIndex'
    for (let token = 1; token <= 3; token++) expect(leader.raft.readIndex(token)).to.equal('waiting')
    expect(leader.raft.readIndex(4)).to.equal('overloaded')
    for (let token = 1; token <= 3; token++) expect(net.node('b').raft.readIndex(token)).to.equal('waiting')
    expect(net.node('b').raft.readIndex(4)).to.equal('overloaded')
  })
})

describe('raft follower reads', () => {
  it('a follower sends one request for all pending reads, and applies the read index before serving (scenario 46)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.tick(2)
    const follower = net.node('b')
    follower.stalled = true
    const index = net.propose('a', 'x')
    net.settle()
    let asked = 0
    net.drops = (message) => {
      if (message.kind === 'readIndex') asked++
      return false
    }
    for (let token = 1; token <= 5; token++) expect(follower.raft.readIndex(token)).to.equal('waiting')
    net.settle()
    expect(asked).to.equal(1)
    expect(follower.reads).to.deep.equal([1, 2, 3, 4, 5].map((token) => ({ token, index })))
    expect(follower.raft.view.applied, 'it has not got there yet').to.be.below(index)
  })

  it('a follower batches applies for a tick, or four under load, unless a read is waiting or the batch is large', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.tick(4)
    const { raft } = net.node('b')
    const put = (count: number): void => {
      for (let n = 0; n < count; n++) {
        net.propose('a', 'x')
        net.settle()
      }
    }
    put(10)
    const behind = raft.view.applied
    expect(raft.view.commit).to.be.above(behind + 5)
    net.tick(1, ['b'])
    expect(raft.view.applied).to.equal(raft.view.commit)
    const caughtUp = Array.from({ length: 7 }, () => {
      put(2)
      net.tick(1, ['b'])
      return raft.view.applied === raft.view.commit
    })
    expect(caughtUp, 'under steady writes').to.deep.equal([true, true, true, false, false, false, true])
    put(10)
    expect(raft.view.applied).to.be.below(raft.view.commit)
    expect(raft.readIndex(1)).to.equal('waiting')
    net.settle()
    net.tick(2, ['a'])
    expect(raft.view.applied).to.be.at.least(net.node('b').reads[0]?.index ?? Number.POSITIVE_INFINITY)
    put(100)
    expect(raft.view.applied).to.be.above(raft.view.commit - 32)
  })

  it('a learner can read; reads are rejected without a leader, below version 2 and for non-members', () => {
    const net = TestNetwork.of([...three, 'd:learner'])
    expect(net.node('b').raft.readIndex(1)).to.equal('not-leader')
    net.elect('a')
    net.tick(2)
    expect(net.node('d').raft.readIndex(1)).to.equal('waiting')
    net.settle()
    expect(net.node('d').reads).to.have.length(1)
    const leader = net.node('a').raft
    leader.step({ kind: 'readIndex', from: 'z', to: 'a', term: leader.view.term, context: 1 })
    expect(
      net
        .node('a')
        .work()
        .filter(({ kind }) => kind === 'heartbeat'),
    ).to.deep.equal([])
    const old = TestNetwork.of(three, {}, { clusterVersion: 1 })
    old.elect('a')
    old.tick(2)
    expect(old.node('b').raft.readIndex(1)).to.equal('not-leader')
  })

  it('a lost request is retried with the same context, and answered once (scenario 42)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.tick(2)
    const contexts = new Set<number>()
    let replies = 0
    net.drops = (message) => {
      if (message.kind === 'readIndex') contexts.add(message.context)
      if (message.kind === 'readIndexReply') replies++
      return message.kind === 'readIndexReply' && replies === 1
    }
    net.node('b').raft.readIndex(7)
    net.settle()
    expect(net.node('b').reads).to.deep.equal([])
    net.tick(3)
    expect(net.node('b').reads).to.deep.equal([{ token: 7, index: 2 }])
    expect(contexts.size).to.equal(1)
    net.tick(6)
    expect(net.node('b').reads).to.have.length(1)
  })

  it('a reply to a read from before a restart is ignored', () => {
    const { net, asked } = unanswered()
    const early = asked()
    net.restart('b')
    net.tick(2)
    net.node('b').raft.readIndex(2)
    net.settle()
    expect(asked()).to.not.equal(early)
    net.node('b').raft.step({ kind: 'readIndexReply', from: 'a', to: 'b', term: 2, context: early, index: 1 })
    net.settle()
    expect(net.node('b').reads).to.deep.equal([])
  })

  it('only a reply from the leader that was asked is accepted', () => {
    const { net, asked } = unanswered()
    net.node('b').raft.step({ kind: 'readIndexReply', from: 'c', to: 'b', term: 2, context: asked(), index: 1 })
    net.settle()
    expect(net.node('b').reads).to.deep.equal([])
  })

  it('reads are aborted when the leader or the term changes', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.tick(2)
    const follower = net.node('b')
    net.drops = (message) => message.kind === 'readIndexReply'
    follower.raft.readIndex(1)
    net.settle()
    follower.raft.readIndex(2)
    net.node('a').raft.transfer('c')
    net.settle()
    expect(follower.droppedReads).to.deep.equal([1, 2])
    net.tick(2)
    follower.raft.readIndex(3)
    follower.raft.leaderLost('c')
    net.settle()
    expect(follower.droppedReads).to.deep.equal([1, 2, 3])
  })

  it('a deposed leader answers no follower (scenario 40)', () => {
    const net = TestNetwork.of([...three, 'd', 'e'])
    net.elect('a')
    net.tick(2)
    net.isolate('a', 'b')
    net.elect('c')
    net.propose('c', 'new')
    net.settle()
    net.node('b').raft.readIndex(1)
    net.tick(6, ['a', 'b'])
    expect(net.node('b').reads).to.deep.equal([])
  })
})
