/** Frames between meta nodes: accepted senders, broken streams, and the status that peers piggyback. */

import { expect } from 'chai'
import { encodeMessage, type Message } from '../../../src/core/raft/messages.ts'
import { defaultRaftLimits } from '../../../src/core/raft/types.ts'
import { limits } from '../../../src/model/limits.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Checkpoint } from '../../../src/meta/raft/digests.ts'
import { type OwnInfo, Transport } from '../../../src/meta/peers/transport.ts'
import { SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { SimNet } from '../../../src/sim/world/net.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../../../src/sim/world/sinks.ts'
import { raftMethods } from '../../../src/wire/methods.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { hexId as id, turns } from '../raft-cluster.ts'
import { PeerHistories } from '../../../src/meta/peers/peer-histories.ts'
import type { DatedMark } from '../../../src/model/history/mark.ts'

const faults = { delayMinMs: 0.2, delayMeanMs: 0.1, lossRate: 0, duplicateRate: 0 }

const location = { machine: { name: 'host1', declared: true, boot: 'b' }, zone: 'z1' }

class End {
  readonly process: SimProcess
  readonly transport: Transport
  readonly messages: Message[] = []
  readonly lost: string[] = []
  readonly unreachable: string[] = []
  readonly events: LoggedEvent[] = []
  readonly checkpoints: [string, Checkpoint][] = []
  news: OwnInfo = { versionMax: 2, lowSpace: false, diedMs: 0, checkpoint: undefined }
  configIndex = 10
  /** The last mark of each leadership that it has applied. */
  marks: DatedMark[] = []
  leaderLastIndex: number | undefined
  version = 2
  /** Its callers have the certificate of a witness. */
  hearsWitness = false
  /** Incarnations of the members as this end knows them. */
  members: Record<string, string> = { a: id(1), b: id(2) }
  addresses: Record<string, string[]> = { a: ['a:1'], b: ['b:1'] }

  constructor(world: World, net: SimNet, name: string, number: number, clusterIncarnation = 1) {
    this.process = new SimProcess(name)
    this.process.alive = true
    const env = {
      clock: simClock(world, this.process),
      entropy: simEntropy(new Seeded(number)),
      hasher: simHasher,
      net: net.client(this.process),
      log: simLog(world, name, (event) => this.events.push(event)),
      metrics: simMetrics,
    }
    const self = { node: name, incarnation: id(number), clusterId: id(99), clusterIncarnation }
    this.transport = new Transport(env, self, [`${name}:1`], {
      location,
      isWitness: () => false,
      histories: new PeerHistories({
        log: env.log,
        appliedIndex: () => this.marks.at(-1)?.index ?? 0,
        aloneSince: () => undefined,
        leaderLastIndex: () => this.leaderLastIndex,
        state: {
          leadership: () => this.marks.at(-1)?.leadership,
          mark: () => this.marks.at(-1),
          contains: (mark) => this.marks.some((own) => own.leadership === mark.leadership && own.index >= mark.index),
        },
      }),
      incarnationOf: (peer) => this.members[peer],
      addressesOf: (peer) => this.addresses[peer] ?? [],
      configIndex: () => this.configIndex,
      version: () => this.version,
      news: () => this.news,
      onMessages: (messages) => this.messages.push(...messages),
      onUnreachable: (peer) => this.unreachable.push(peer),
      onLost: (peer) => this.lost.push(peer),
      onCheckpoint: (peer, checkpoint) => this.checkpoints.push([peer, checkpoint]),
    })
    const server = net.listen(this.process, [`${name}:1`])
    server.stream(raftMethods.messages, (stream) => this.transport.accept(stream, this.hearsWitness))
  }
}

class Pair {
  readonly world = new World({ turns })
  readonly net = new SimNet(this.world, new Seeded(3), faults)
  readonly a: End
  readonly b: End

  constructor(numberOfA = 1, incarnationOfA = 1) {
    this.a = new End(this.world, this.net, 'a', numberOfA, incarnationOfA)
    this.b = new End(this.world, this.net, 'b', 2)
  }

  async run(ms = 100): Promise<void> {
    await this.world.run(this.world.nowMs + ms, () => undefined)
  }

  async send(...messages: Message[]): Promise<void> {
    this.a.transport.queue(messages)
    this.a.transport.flush()
    await this.run()
  }
}

const to = { from: 'a', to: 'b', term: 3 } as const
const heartbeat: Message = { ...to, kind: 'heartbeat', commit: 1, context: 0 }
const answer: Message = { ...to, kind: 'heartbeatReply', context: 0 }
const grant: Message = { ...to, kind: 'voteReply', pre: false, granted: true }
const vote: Message = { ...to, kind: 'vote', pre: false, forced: false, lastIndex: 1, lastTerm: 1 }

describe('raft transport', () => {
  it('delivers messages in order, with piggybacked peer status', async () => {
    const pair = new Pair()
    pair.a.news = { versionMax: 2, lowSpace: true, diedMs: 99, checkpoint: { index: 512, digest: 77 } }
    await pair.send(heartbeat, vote, answer)
    expect(pair.b.messages.map((message) => message.kind)).to.deep.equal(['heartbeat', 'vote', 'heartbeatReply'])
    expect(pair.b.transport.infoOf('a')).to.deep.equal({
      versionMax: 2,
      lowSpace: true,
      logFault: undefined,
      storedIndex: undefined,
      installing: false,
      diedMs: 99,
      location,
    })
    expect(pair.a.transport.infoOf('b')?.versionMax).to.equal(2)
    expect(pair.a.transport.reachable('b')).to.equal(true)
    await pair.send(heartbeat)
    // A checkpoint is sent once.
    expect(pair.b.checkpoints).to.deep.equal([['a', { index: 512, digest: 77 }]])
  })

  it('takes only replies from the certificate of a witness (security rule 13)', async () => {
    const sent = async (prepare: (end: End) => void, ...messages: Message[]): Promise<End> => {
      const pair = new Pair()
      pair.b.hearsWitness = true
      prepare(pair.a)
      await pair.send(...messages)
      return pair.b
    }
    const stored: Message = {
      ...to,
      kind: 'appendReply',
      session: 1,
      accepted: true,
      index: 1,
      hintIndex: 0,
      hintTerm: 0,
    }
    expect((await sent(() => {}, grant, answer, stored)).messages).to.have.length(3)
    const requests: Message[] = [
      vote,
      { ...vote, pre: true } as Message,
      heartbeat,
      { ...to, kind: 'append', session: 1, prevIndex: 0, prevTerm: 0, commit: 0, entries: [] },
      { ...to, kind: 'timeoutNow', lastIndex: 1, lastTerm: 1 },
      { ...to, kind: 'readIndex', context: 1 },
      { ...to, kind: 'readIndexReply', context: 1, index: 1 },
    ]
    for (const request of requests) expect((await sent(() => {}, request, answer)).messages, request.kind).to.eql([])
    const withDigest = await sent((end) => (end.news = { ...end.news, checkpoint: { index: 512, digest: 7 } }), answer)
    expect([withDigest.messages, withDigest.checkpoints]).to.eql([[], []])
    const withMark = await sent((end) => end.marks.push({ leadership: id(5), index: 9, timeMs: 1 }), answer)
    expect([withMark.messages, withMark.transport.infoOf('a')]).to.eql([[], undefined])
  })

  it('scenario 91: another cluster incarnation, another incarnation of the sender, another receiver are refused', async () => {
    for (const pair of [new Pair(1, 2), new Pair(8)]) {
      await pair.send(heartbeat)
      expect(pair.b.messages).to.deep.equal([])
      expect(pair.a.unreachable).to.include('b')
      // A refusal is no sign of a dead leader.
      expect(pair.a.lost).to.deep.equal([])
    }
    const stray = new Pair()
    stray.a.addresses['c'] = ['b:1']
    await stray.send({ ...heartbeat, to: 'c' })
    expect(stray.b.messages).to.deep.equal([])
  })

  it('accepts a version 1 peer until the cluster version is raised, then refuses it and reports it unreachable', async () => {
    const pair = new Pair()
    pair.a.news = { ...pair.a.news, versionMax: 0 }
    pair.b.version = 1
    pair.b.transport.keep(['a'])
    await pair.send(heartbeat)
    expect(pair.b.messages).to.have.length(1)
    expect(pair.b.transport.reachable('a')).to.equal(true)
    pair.b.version = 2
    await pair.send(heartbeat)
    expect(pair.b.messages).to.have.length(1)
    expect(pair.b.transport.reachable('a')).to.equal(false)
    const refusal = pair.a.events.find(({ event }) => event === 'raft peer refused this node')
    expect(refusal?.fields?.['reason']).to.match(/runs version 2, but a supports only version 1: upgrade it/)
    pair.a.news = { ...pair.a.news, versionMax: 2 }
    await pair.run(2000)
    await pair.send(heartbeat)
    expect(pair.b.messages).to.have.length(2)
    expect(pair.b.transport.reachable('a')).to.equal(true)
  })

  it('accepts an unknown sender, and reaches it at the address it names', async () => {
    const pair = new Pair()
    delete pair.b.members['a']
    delete pair.b.addresses['a']
    await pair.send(heartbeat, vote)
    expect(pair.b.messages.map((message) => message.kind)).to.deep.equal(['heartbeat', 'vote'])
    pair.b.transport.queue([{ kind: 'heartbeatReply', from: 'b', to: 'a', term: 3, context: 0 }])
    pair.b.transport.flush()
    await pair.run()
    expect(pair.a.messages.map((message) => message.kind)).to.deep.equal(['heartbeatReply'])
  })

  it('a member that returned with an empty directory may be leader before this node knows, but its replies are ignored', async () => {
    const pair = new Pair(8)
    pair.a.configIndex = 11
    await pair.send(heartbeat, grant, answer, vote)
    expect(pair.b.messages.map((message) => message.kind)).to.deep.equal(['heartbeat', 'vote'])
  })

  it('reports a broken connection on both sides at once, but not a graceful close', async () => {
    const pair = new Pair()
    await pair.send(heartbeat)
    pair.net.reset(pair.a.process, pair.b.process)
    await pair.run(5)
    expect(pair.a.lost).to.deep.equal(['b'])
    expect(pair.b.lost).to.deep.equal(['a'])
    await pair.send(heartbeat)
    expect(pair.b.messages).to.have.length(2)
    // Node a keeps no stream to a former peer.
    pair.a.transport.keep([])
    await pair.run()
    expect(pair.b.lost).to.deep.equal(['a'])
  })

  it('a refused connection does not mark a peer dead while its messages still arrive', async () => {
    const pair = new Pair()
    pair.b.transport.keep(['a'])
    await pair.run()
    pair.a.addresses['b'] = ['nowhere:1']
    await pair.send(heartbeat)
    expect(pair.a.unreachable).to.include('b')
    expect(pair.a.lost).to.deep.equal([])
  })

  it('reconnects quickly at first, then backs off', async () => {
    const pair = new Pair()
    pair.net.crash(pair.b.process)
    await pair.send(heartbeat)
    const quick = pair.a.unreachable.length
    expect(quick).to.be.at.least(1)
    for (let i = 0; i < 100; i++) {
      pair.a.transport.queue([heartbeat])
      pair.a.transport.flush()
      await pair.run(50)
    }
    expect(pair.a.unreachable.length).to.be.within(quick + 5, 20)
  })

  it('reports a silent peer as unreachable, even if its connection is open', async () => {
    const pair = new Pair()
    pair.a.transport.keep(['b'])
    pair.b.transport.keep(['a'])
    await pair.run()
    expect(pair.a.transport.reachable('b')).to.equal(true)
    await pair.run(2500)
    expect(pair.a.transport.reachable('b')).to.equal(false)
    pair.b.transport.keep(['a'])
    await pair.run()
    expect(pair.a.transport.reachable('b')).to.equal(true)
  })

  it('the largest entry fits into one frame', () => {
    const payload = new Uint8Array(defaultRaftLimits.entryBytes)
    const entries = [{ index: 2 ** 40, term: 2 ** 40, type: 'command', payload }] as const
    const message = encodeMessage({
      ...to,
      kind: 'append',
      session: 1,
      prevIndex: 2 ** 40 - 1,
      prevTerm: 1,
      commit: 1,
      entries,
    })
    const addresses = Array.from({ length: 20 }, (_, i) => `a-rather-long-host-name-${i}.example.org:7400`)
    const head = { clusterId: id(99), from: 'a'.repeat(60), incarnation: id(1), to: 'b'.repeat(60), addresses }
    expect(raftMethods.messages.encodeRequest({ ...head, messages: [message] }).length).to.be.below(
      limits.messageBytesMax,
    )
  })

  it('damaged messages end their stream, and snapshot offers are not accepted on it', async () => {
    const pair = new Pair()
    const client = pair.net.client(pair.a.process)
    const head = { clusterId: id(99), from: 'a', incarnation: id(1), to: 'b', versionMax: 2 }
    const attempts: [holdfast.v1.RaftFrame.$Properties, boolean][] = [
      [{ ...head, messages: [new Uint8Array([3, 255])] }, true],
      [
        {
          ...head,
          messages: [
            encodeMessage({
              ...heartbeat,
              kind: 'snapshot',
              session: 1,
              index: 1,
              indexTerm: 1,
              configIndex: 1,
              config: { members: [], outgoing: [] },
            }),
          ],
        },
        false,
      ],
    ]
    for (const [frame, broken] of attempts) {
      const stream = client.open('b:1', raftMethods.messages)
      let closed: StoreError | undefined
      stream.onClose((error) => {
        closed = error
      })
      stream.send(frame)
      await pair.run()
      expect(closed?.code).to.equal(broken ? 'INVALID_ARGUMENT' : undefined)
    }
    expect(pair.b.messages).to.deep.equal([])
  })

  it('ignores invalid addresses in frames, and survives the addresses that non-members announce', async () => {
    const pair = new Pair()
    const { a, b } = pair
    const client = pair.net.client(a.process)
    const stream = client.open('b:1', raftMethods.messages)
    stream.onClose(() => undefined)
    const head = { clusterId: id(99), from: 'zz', incarnation: id(7), to: 'b', versionMax: 2 }
    const checkpoint = { digestIndex: 256, digest: 1 }
    stream.send({ ...head, ...checkpoint, messages: [], addresses: ['not an address', 'h:99999', '', 'a:1'] })
    await pair.run()
    expect(b.transport.addressOf('zz')).to.equal('a:1')
    // A non-member's reports of its state and version are ignored.
    expect(b.checkpoints).to.deep.equal([])
    expect(b.transport.infoOf('zz')?.versionMax).to.equal(0)
    for (let i = 0; i < 100; i++) {
      const other = client.open('b:1', raftMethods.messages)
      other.onClose(() => undefined)
      other.send({ ...head, from: `zz${i}`, messages: [], addresses: ['a:1'] })
    }
    await pair.send(heartbeat)
    expect(b.transport.infoOf('a')?.versionMax, 'members are remembered').to.equal(2)
  })
})

describe('raft transport between histories', () => {
  const marks = (...ends: [number, number][]): DatedMark[] =>
    ends.map(([leadership, index]) => ({ leadership: id(leadership), index, timeMs: 1 }))
  const early = marks([1, 10])
  const continued = marks([1, 20], [2, 30])
  const diverged = marks([1, 10], [3, 90])

  async function delivered(sender: DatedMark[], receiver: DatedMark[], leaderLastIndex?: number): Promise<number> {
    const pair = new Pair()
    Object.assign(pair.a, { marks: sender, leaderLastIndex })
    pair.b.marks = receiver
    await pair.send(heartbeat)
    return pair.b.messages.length
  }

  it('delivers to and from a node that is behind', async () => {
    expect([await delivered(continued, early, 30), await delivered(early, continued)]).to.eql([1, 1])
  })

  it('delivers nothing between diverged nodes, whichever has applied more', async () => {
    expect([await delivered(diverged, continued), await delivered(continued, diverged)]).to.eql([0, 0])
  })

  it('delivers nothing from a leader whose log ends before the mark of the receiver', async () => {
    expect([await delivered(early, continued, 11), await delivered([], continued, 11)]).to.eql([0, 0])
  })

  it('notices a node that diverges while its stream is open, and ignores its digests', async () => {
    const pair = new Pair()
    pair.a.marks = early
    pair.b.marks = continued
    await pair.send(vote)
    pair.a.marks = marks([1, 10], [3, 12])
    pair.a.news = { ...pair.a.news, checkpoint: { index: 12, digest: 1 } }
    await pair.send(heartbeat)
    expect([pair.b.messages.map(({ kind }) => kind), pair.b.checkpoints]).to.eql([['vote'], []])
  })
})
