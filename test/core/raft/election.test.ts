/** Elections: eligibility, pre-vote, check-quorum, leadership transfer, slow disks and crashes. */

import { expect } from 'chai'
import type { Message } from '../../../src/core/raft/messages.ts'
import { Raft } from '../../../src/core/raft/raft.ts'
import type { RaftOptions } from '../../../src/core/raft/types.ts'
import { optionsOf, TestNetwork, TestNode } from './network.ts'

const three = ['a', 'b', 'c']
const five = ['a', 'b', 'c', 'd', 'e']

function network(logs: Record<string, number[]>, term: number): TestNetwork {
  const ids = Object.keys(logs)
  return new TestNetwork(ids.map((id) => new TestNode(optionsOf(id, ids, logs[id] ?? [], { term, vote: '' }))))
}

describe('raft elections', () => {
  it('a single node leads as soon as its own vote is on disk, not before', () => {
    const net = TestNetwork.of(['a'])
    const node = net.node('a')
    node.stalled = true
    node.raft.campaign()
    node.work()
    expect(node.raft.view.role).to.equal('candidate')
    node.stalled = false
    node.finishAppend()
    net.settle()
    expect(node.raft.view).to.include({ role: 'leader', term: 2, commit: 2 })
  })

  it('a member with a long backlog of unapplied entries does not campaign', () => {
    const options = optionsOf(
      'a',
      three,
      Array.from({ length: 40_000 }, () => 1),
      { term: 1, vote: '' },
    )
    const campaigns = (applied: number): boolean => {
      const raft = new Raft({ ...options, commit: 40_000, applied })
      raft.campaign()
      return raft.view.role !== 'follower'
    }
    expect([campaigns(0), campaigns(30_000)]).to.deep.equal([false, true])
  })

  it('three nodes elect one leader, which commits a no-op of its term first', () => {
    const net = TestNetwork.of(three)
    const leader = net.elect('a')
    expect(leader.raft.view.commit).to.equal(2)
    expect(leader.disk.entries[1]).to.include({ type: 'noop', term: 2 })
    net.tick(2)
    for (const id of three) expect(net.node(id).raft.view).to.include({ leader: 'a', term: 2, commit: 2 })
  })

  /** Counts the ticks until a leader is elected after `dead` fails. `syncs`: ticks per sync of each other node. */
  function ticksToLead(ids: readonly string[], dead: string, syncs: Readonly<Record<string, number>>): number {
    const net = TestNetwork.of(ids)
    net.elect(dead)
    net.tick(20)
    net.kill(dead)
    const left = Object.entries(syncs).map(([id, ticks]) => ({ node: net.node(id), ticks, begun: 0 }))
    for (const { node } of left) node.stalled = true
    let tick = 0
    while (net.leader === undefined && tick < 1000) {
      tick++
      for (const one of left) {
        if (one.node.pending === undefined) one.begun = tick
        else if (tick - one.begun >= one.ticks) {
          one.begun = tick
          net.queue.push(...one.node.finishAppend())
        }
      }
      net.tick(1)
    }
    return tick
  }

  for (const [b, c] of [
    [5, 5],
    [10, 10],
    [20, 20],
    [50, 50],
    [1, 20],
    [20, 1],
    [1, 80],
    [80, 1],
    [10, 40],
    [40, 10],
  ] as const) {
    it(`a new leader is elected promptly when syncs take ${b / 10} and ${c / 10} election timeouts`, () => {
      // Allows for a timeout, the candidate's sync, the voter's sync, and one failed election.
      expect(ticksToLead(three, 'a', { b, c })).to.be.below(2 * (20 + b + c + 4))
    })
  }

  it('replies do not pile up while the disk hangs on saving the term', () => {
    const node = new TestNode(optionsOf('c', three, [1], { term: 1, vote: '' }))
    node.stalled = true
    for (let i = 0; i < 30_000; i++) {
      node.raft.step({ kind: 'heartbeat', from: 'a', to: 'c', term: 2, commit: 1, context: 0 })
      node.work()
    }
    node.stalled = false
    expect([...node.finishAppend(), ...node.work()].length).to.be.within(1, 10_001)
  })

  it('a node that is slow to persist a vote rejects other pre-votes meanwhile, since its vote would arrive too late', () => {
    const node = new TestNode(optionsOf('d', ['a', 'b', 'c', 'd'], [1], { term: 1, vote: '' }))
    const ask = (from: string, term: number, pre: boolean): void =>
      node.raft.step({ kind: 'vote', from, to: 'd', term, pre, forced: false, lastIndex: 1, lastTerm: 1 })
    node.stalled = true
    ask('a', 2, false)
    node.work()
    ask('b', 3, true)
    const answers = node.finishAppend()
    node.stalled = false
    answers.push(...node.work())
    expect(answers.find(({ to }) => to === 'a')).to.include({ pre: false, granted: true })
    expect(answers.find(({ to }) => to === 'b')).to.include({ pre: true, granted: false })
    ask('b', 3, true)
    expect(node.work().at(-1), 'when a does not win').to.include({ to: 'b', pre: true, granted: true })
  })

  for (const dead of ['a', 'b']) {
    it(`a witness with a slow disk helps when ${dead} is lost`, () => {
      const left = dead === 'a' ? 'b' : 'a'
      expect(ticksToLead(['a', 'b', 'w:witness'], dead, { [left]: 1, w: 40 })).to.be.below(2 * (20 + 1 + 40 + 4))
    })
  }

  it('a late vote elects no one after another node has led the term, since the membership may have changed', () => {
    const net = TestNetwork.of(['a', 'b', 'c', 'd', 'e'])
    const [a, b] = [net.node('a'), net.node('b')]
    const deliver = (message: Message): void => {
      const to = net.node(message.to)
      to.raft.step(net.node(message.from).say(message, to))
      net.settle()
    }
    const asked: Message[] = []
    net.drops = (message) => {
      if (message.kind === 'vote' && !message.pre) return asked.push(message) > 0
      return message.from === 'a' ? message.to === 'b' : message.from === 'b' && message.to === 'a'
    }
    for (let tick = 0; tick < 50; tick++) {
      for (const node of [a, b]) if (node.raft.view.role !== 'candidate') node.raft.tick()
      net.settle()
    }
    expect([a, b].map((node) => node.raft.view.role)).to.deep.equal(['candidate', 'candidate'])
    const late: Message[] = []
    net.drops = (message) => message.kind === 'voteReply' && message.to === 'a' && late.push(message) > 0
    for (const message of asked) if (message.from === 'a' && message.to === 'd') deliver(message)
    for (const message of asked) if (message.from === 'b') deliver(message)
    net.tick(4)
    expect(b.raft.view.role).to.equal('leader')
    for (const id of ['c', 'e']) {
      net.change({ kind: 'remove', id }, 'b')
      net.tick(3)
      net.kill(id)
    }
    net.isolate('a')
    a.raft.leaderLost('b')
    net.settle()
    net.heal()
    expect(late).to.have.length(1)
    for (const message of late) deliver(message)
    expect(a.raft.view.role).not.to.equal('leader')
  })

  it('a hang of both disks does not lengthen the next election', () => {
    const net = TestNetwork.of(three)
    const left = [net.node('b'), net.node('c')]
    for (const node of left) node.stalled = true
    // Both are candidates in the same term. a would vote for either, but fails.
    net.cut([
      ['b', 'c'],
      ['c', 'b'],
    ])
    for (let tick = 0; tick < 50; tick++) {
      for (const node of left) if (node.raft.view.role !== 'candidate') node.raft.tick()
      net.settle()
    }
    expect(left.map((node) => node.raft.view.role)).to.deep.equal(['candidate', 'candidate'])
    net.kill('a')
    net.heal()
    net.tick(1000)
    for (const node of left) {
      node.stalled = false
      net.queue.push(...node.finishAppend())
    }
    let ticks = 0
    for (; net.leader === undefined && ticks < 2000; ticks++) net.tick(1)
    expect(ticks).to.be.below(150)
  })

  it('votes from before a restart elect no one, since the log may have lost entries written as leader', () => {
    const net = TestNetwork.of(['a', 'b', 'c', 'd', 'e'])
    const votes: Message[] = []
    net.drops = (message) => {
      if (message.kind === 'voteReply' && !message.pre && message.to === 'a') votes.push(message)
      return false
    }
    net.elect('a')
    const { term } = net.node('a').raft.view
    expect(votes).to.have.length(4)
    net.restart('a')
    for (const vote of votes) net.node('a').raft.step(vote)
    expect(net.node('a').raft.view).to.include({ role: 'follower', term })
  })

  it('a node sends no message of a term before the term and vote are on disk (scenario 16)', () => {
    const net = TestNetwork.of(three)
    const node = net.node('a')
    node.stalled = true
    const sent: Message[] = []
    for (let i = 0; i < 25; i++) {
      node.raft.tick()
      sent.push(...node.work())
    }
    // The pre-vote is sent because it changes no state. The grant raises the term, so the vote request must wait.
    node.raft.step({ kind: 'voteReply', from: 'b', to: 'a', term: 2, pre: true, granted: true })
    const early = node.work()
    expect(node.raft.view).to.include({ role: 'candidate', term: 2 })
    expect(early).to.deep.equal([])
    const released = node.finishAppend()
    expect(released.map((message) => [message.kind, message.term])).to.deep.equal([
      ['vote', 2],
      ['vote', 2],
    ])
    expect(node.disk.hard).to.deep.equal({ term: 2, vote: 'a' })
    expect(sent.every((message) => message.kind === 'vote' && message.pre)).to.equal(true)
  })

  it('a vote that was not persisted before a crash was never sent (scenario 1)', () => {
    const net = TestNetwork.of(three)
    const voter = net.node('c')
    const ask = (from: string, lastIndex = 1): void =>
      voter.raft.step({ kind: 'vote', from, to: 'c', term: 5, pre: false, forced: false, lastIndex, lastTerm: 1 })
    // The term is already on disk, so only the vote delays the reply.
    ask('b', 0)
    expect(voter.work()[0]).to.include({ kind: 'voteReply', to: 'b', granted: false })
    expect(voter.disk.hard).to.deep.equal({ term: 5, vote: '' })
    voter.stalled = true
    ask('a')
    expect(voter.work()).to.deep.equal([])
    voter.crash()
    voter.stalled = false
    ask('b')
    const replies = voter.work()
    expect(replies).to.have.length(1)
    expect(replies[0]).to.include({ kind: 'voteReply', to: 'b', granted: true })
    ask('a')
    expect(voter.work()[0]).to.include({ to: 'a', granted: false })
  })

  it('a vote is granted again to the same candidate and to nobody else in that term, across a crash (scenario 16)', () => {
    const net = TestNetwork.of(three)
    const voter = net.node('c')
    const ask = (from: string): unknown => {
      voter.raft.step({ kind: 'vote', from, to: 'c', term: 5, pre: false, forced: false, lastIndex: 1, lastTerm: 1 })
      return voter.work().map((message) => message.kind === 'voteReply' && message.granted)
    }
    expect(ask('a')).to.deep.equal([true])
    expect(ask('a')).to.deep.equal([true])
    voter.crash()
    expect(ask('b')).to.deep.equal([false])
    expect(ask('a')).to.deep.equal([true])
  })

  const comparisons: { voter: number[]; lastIndex: number; lastTerm: number; granted: boolean }[] = [
    { voter: [1, 1, 1], lastIndex: 3, lastTerm: 1, granted: true },
    { voter: [1, 1, 1], lastIndex: 2, lastTerm: 1, granted: false },
    { voter: [1, 1, 1], lastIndex: 2, lastTerm: 2, granted: true },
    { voter: [1, 2], lastIndex: 9, lastTerm: 1, granted: false },
    { voter: [1, 2], lastIndex: 2, lastTerm: 2, granted: true },
  ]
  for (const { voter: terms, lastIndex, lastTerm, granted } of comparisons) {
    it(`a voter with terms ${terms.join(',')} answers ${granted} to a log that ends at ${lastIndex} in term ${lastTerm} (scenarios 3, 4)`, () => {
      const voter = new TestNode(optionsOf('c', three, terms, { term: 2, vote: '' }))
      voter.raft.step({ kind: 'vote', from: 'a', to: 'c', term: 3, pre: false, forced: false, lastIndex, lastTerm })
      expect(voter.raft.view.term, 'learning a higher term is not granting a vote').to.equal(3)
      expect(voter.work()[0]).to.include({ kind: 'voteReply', granted })
    })
  }

  it('a partitioned node does not raise the term of the others when it rejoins (scenario 9)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.isolate('c')
    net.tick(100)
    expect(net.node('c').raft.view.term).to.equal(2)
    net.heal()
    net.tick(30)
    expect(net.node('a').raft.view).to.include({ role: 'leader', term: 2 })
    expect(net.node('c').raft.view).to.include({ role: 'follower', leader: 'a' })
  })

  it('a node stuck in a higher term forces a new election and then follows the leader (scenario 9)', () => {
    const net = network({ a: [1], b: [1], c: [1] }, 1)
    net.elect('a')
    net.isolate('c')
    // As after an election under older rules: c's term is above everybody's.
    net.node('c').raft.step({ kind: 'voteReply', from: 'b', to: 'c', term: 9, pre: true, granted: false })
    net.settle()
    expect(net.node('c').raft.view.term).to.equal(9)
    net.heal()
    net.tick(60)
    const leader = net.leader
    expect(leader?.raft.view.term).to.be.above(9)
    for (const id of three) expect(net.node(id).raft.view.leader).to.equal(leader?.id)
  })

  it('a pre-vote reply that arrives after the election began is ignored (scenario 11)', () => {
    const net = TestNetwork.of(five)
    const node = net.node('a')
    net.drops = () => true
    for (let i = 0; i < 25 && node.raft.view.role === 'follower'; i++) {
      node.raft.tick()
      net.settle()
    }
    const grant = (from: string): void =>
      node.raft.step({ kind: 'voteReply', from, to: 'a', term: 2, pre: true, granted: true })
    grant('b')
    grant('c')
    net.settle()
    expect(node.raft.view).to.include({ role: 'candidate', term: 2 })
    grant('d')
    grant('e')
    net.settle()
    expect(node.raft.view).to.include({ role: 'candidate', term: 2 })
    for (const from of ['c', 'd', 'e']) {
      node.raft.step({ kind: 'voteReply', from, to: 'a', term: 2, pre: true, granted: false })
    }
    expect(node.raft.view, 'nor does a refusal').to.include({ role: 'candidate', term: 2 })
  })

  it('a node in contact with its leader grants no vote, except for a leadership transfer', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.tick(2)
    const ask = (pre: boolean, forced: boolean): void =>
      net.node('b').raft.step({ kind: 'vote', from: 'c', to: 'b', term: 3, pre, forced, lastIndex: 9, lastTerm: 2 })
    ask(false, false)
    ask(true, false)
    expect(net.node('b').raft.view).to.include({ term: 2, leader: 'a' })
    expect(net.node('b').work()).to.deep.equal([])
    ask(false, true)
    expect(net.node('b').raft.view.term).to.equal(3)
    expect(net.node('b').work()[0]).to.include({ kind: 'voteReply', granted: true })
  })

  it('a leader without a quorum steps down and refuses proposals', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.isolate('a')
    net.tick(21, ['a'])
    const { raft } = net.node('a')
    expect(raft.view.role).to.not.equal('leader')
    expect(raft.propose(new Uint8Array(1))).to.deep.equal({ ok: false, reason: 'not-leader' })
  })

  it('with one-way links that keep a quorum, the cluster keeps a leader (scenario 8)', () => {
    // c can send to all nodes, and receives from none, or from all but the leader.
    for (const unheard of [['a', 'b'], ['a']]) {
      const net = TestNetwork.of(three)
      net.elect('a')
      net.cut(unheard.map((from) => [from, 'c'] as const))
      net.tick(100)
      expect(net.node('a').raft.view).to.include({ role: 'leader', term: 2 })
      net.propose('a', 'x')
      net.settle()
      expect(net.node('a').raft.view.commit).to.equal(3)
    }
  })

  it('a leader that can send but not receive is replaced, although its heartbeats arrive (scenario 8)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.cut([
      ['b', 'a'],
      ['c', 'a'],
    ])
    net.tick(100)
    const { leader } = net
    expect(leader?.id).to.be.oneOf(['b', 'c'])
    const index = net.propose(leader?.id ?? '', 'x')
    net.settle()
    expect(leader?.raft.view.commit).to.equal(index)
  })

  it('five nodes where only one sees a quorum settle on it as leader (scenario 7)', () => {
    const net = TestNetwork.of(five)
    net.elect('d')
    // Only the links a-b, a-c, a-d and a-e work: every node reaches a, and no other node.
    const pairs: [string, string][] = []
    for (const from of five) for (const to of five) if (from !== 'a' && to !== 'a') pairs.push([from, to])
    net.cut(pairs)
    net.tick(200)
    const { term } = net.node('a').raft.view
    expect(net.node('a').raft.view.role).to.equal('leader')
    net.tick(200)
    expect(net.node('a').raft.view).to.include({ role: 'leader', term })
  })

  it('leadership is transferred to an up-to-date member within a few messages', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.propose('a', 'x')
    net.settle()
    expect(net.node('a').raft.transfer('b')).to.equal(true)
    expect(net.node('a').raft.propose(new Uint8Array(1))).to.deep.equal({ ok: false, reason: 'transferring' })
    net.settle()
    expect(net.node('b').raft.view).to.include({ role: 'leader', term: 3 })
    expect(net.node('a').raft.view.role).to.equal('follower')
  })

  it('a transfer to an unresponsive member is aborted after an election timeout (scenario 89)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.isolate('c')
    expect(net.node('a').raft.transfer('c')).to.equal(true)
    net.tick(11, ['a'])
    expect(net.node('a').raft.view).to.include({ role: 'leader', transferring: false })
    net.propose('a', 'again')
    net.settle()
    expect(net.node('a').raft.view.commit).to.equal(3)
  })

  it('a transfer to a lagging member waits until it has caught up (scenario 89)', () => {
    const net = TestNetwork.of(three)
    net.elect('a')
    net.isolate('c')
    for (let i = 0; i < 5; i++) net.propose('a', `x${i}`)
    net.settle()
    net.node('a').raft.transfer('c')
    net.settle()
    net.heal()
    net.tick(3, ['a'])
    expect(net.node('c').raft.view).to.include({ role: 'leader' })
    expect(net.node('c').raft.view.lastIndex).to.equal(8)
  })

  it('a leader with a stalled disk transfers leadership if others can write, and stays if none can', () => {
    const net = TestNetwork.of(three)
    const { raft } = net.elect('a')
    const { term } = raft.view
    for (const id of three) net.node(id).stalled = true
    net.propose('a', 'x')
    net.tick(200)
    expect(raft.view).to.include({ role: 'leader', term, transferring: false })
    for (const id of ['b', 'c']) {
      net.node(id).stalled = false
      net.queue.push(...net.node(id).finishAppend())
    }
    net.tick(70)
    expect(raft.view, 'it may only be busy').to.include({ role: 'leader', term, applied: 2, commit: 3 })
    net.tick(20)
    expect(raft.view).to.include({ role: 'follower', term: term + 1 })
    expect(net.leader?.raft.view.applied).to.equal(4)
  })

  it('scenario 54: a new directory under an old id does not use the vote that its log assigns to the previous incarnation', () => {
    const earlier = optionsOf('a', ['a'], [1, 1], { term: 1, vote: '' })
    const alone = (options: RaftOptions): Raft => {
      const raft = new Raft(options)
      for (let i = 0; i < 100; i++) raft.tick()
      return raft
    }
    const own = earlier.base.config.config.members[0]?.incarnation
    expect(alone({ ...earlier, incarnation: own }).view.term).to.equal(2)
    expect(alone({ ...earlier, incarnation: '9'.repeat(32) }).view).to.include({ role: 'follower', term: 1 })
  })
})
