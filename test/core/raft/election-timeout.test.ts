/** CPU-starved members keep their leader, and still replace a dead leader without extra delay. */

import { expect } from 'chai'
import type { Message } from '../../../src/core/raft/messages.ts'
import { planFrom } from '../../../src/sim/raft/plan.ts'
import { RaftWorld } from '../../../src/sim/raft/world.ts'
import { TestNetwork } from './network.ts'

const three = ['a', 'b', 'c']

function led(): TestNetwork {
  const net = TestNetwork.of(three)
  net.elect('a')
  net.propose('a', 'x')
  net.tick(3)
  return net
}

/** Pauses `a` while the others tick. Messages to `a` are queued. */
function pause(net: TestNetwork, ticks: number): void {
  const waiting: Message[] = []
  net.drops = (message) => message.to === 'a' && waiting.push(message) > 0
  net.tick(ticks, ['b', 'c'])
  net.heal()
  net.queue = waiting
  net.tick(3)
}

/** Counts the ticks from the silence of leader `id` until a new leader is elected. */
function untilElected(net: TestNetwork, id = 'a'): number {
  const { term } = net.node(id).raft.view
  net.kill(id)
  for (let ticks = 1; ticks < 200; ticks++) {
    net.tick(1)
    if ((net.leader?.raft.view.term ?? 0) > term) return ticks
  }
  throw new Error('nobody was elected')
}

describe('raft adaptive election timeout', () => {
  it('the timeout grows after the leader has repeatedly paused and resumed', () => {
    const net = led()
    for (const ticks of [8, 8, 14, 26, 36]) pause(net, ticks)
    expect(net.node('a').raft.view).to.include({ role: 'leader', term: 2 })
    expect(untilElected(net), 'but not for ever').to.be.within(40, 80)
  })

  it('without earlier pauses, a silent leader is replaced after the election timeout', () => {
    expect(untilElected(led())).to.be.within(10, 25)
  })

  it('a single pause does not extend the timeout', () => {
    const net = led()
    pause(net, 30)
    net.tick(40)
    expect(untilElected(net, net.leader?.id)).to.be.within(10, 25)
  })

  it('a leader whose connection was reset is replaced at once, even after pauses', () => {
    const net = led()
    for (const ticks of [8, 8, 14, 26]) pause(net, ticks)
    net.kill('a')
    for (const id of ['b', 'c']) net.node(id).raft.leaderLost('a')
    net.settle()
    expect(net.leader?.id, 'without a tick').to.equal('b')
  })

  it('an extended timeout returns to normal after a while', () => {
    const net = led()
    for (const ticks of [8, 8, 14, 26]) pause(net, ticks)
    net.tick(6 * 2400)
    expect(untilElected(net)).to.be.within(10, 25)
  })

  it('downtime or a reconnect does not count as a pause', () => {
    const net = led()
    net.isolate('c')
    net.tick(100)
    net.heal()
    net.tick(3)
    for (const id of ['a', 'b']) net.node(id).raft.leaderLost('c')
    net.isolate('c')
    net.tick(15)
    net.heal()
    net.tick(5)
    net.isolate('a')
    net.tick(25)
    expect(net.node('a').raft.view.role, 'a leader that hears nobody').to.equal('follower')
  })

  it('a leader that stepped down is re-elected by members that still follow it', () => {
    const net = led()
    // The others are paused, and receive its queued messages when they resume.
    const waiting: Message[] = []
    net.drops = (message) => waiting.push(message) > 0
    while (net.node('a').raft.view.role === 'leader') net.tick(1, ['a'])
    net.heal()
    net.queue = waiting
    net.settle()
    for (let ticks = 0; net.leader === undefined && ticks < 25; ticks++) net.tick(1, ['a'])
    expect(net.leader?.id).to.equal('a')
  })

  it('three processes that pause for 0.3 to 1 s every other second keep their leader', () => {
    const untilUs = 24_000_000
    const faults = [0, 1, 2].flatMap((node) =>
      Array.from({ length: 11 }, (_, i) => {
        const at = (i * 13 + node * 7) % 20
        return {
          kind: 'pause',
          node,
          atUs: 1_000_000 + i * 2_000_000 + at * 45_000,
          forUs: 300_000 + ((i * 7 + node * 5) % 15) * 50_000,
        } as const
      }),
    )
    const world = new RaftWorld(planFrom({ seed: 7, untilUs, tickUs: 25_000, net: { mode: 'stream' }, faults }))
    const terms = new Set<number>()
    world.loop.run(untilUs, () => {
      for (const { core } of world.nodes) if (core?.view.role === 'leader') terms.add(core.view.term)
    })
    expect(terms.size).to.be.within(1, 4)
  })
})
