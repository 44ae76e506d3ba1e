/** The Raft core uses no clock, global randomness or timer. Its host supplies the time. */

import { expect } from 'chai'
import { TestNetwork } from './network.ts'

describe('raft core', () => {
  it('elects, commits and fails over while clocks, randomness and timers all throw', () => {
    const banned = (name: string) => () => {
      throw new Error(`the core called ${name}`)
    }
    const world = [
      [Date, 'now'],
      [performance, 'now'],
      [Math, 'random'],
      [globalThis, 'setTimeout'],
      [globalThis, 'setInterval'],
      [globalThis, 'setImmediate'],
      [globalThis, 'queueMicrotask'],
    ] as const
    const before = world.map(([owner, name]) => Object.getOwnPropertyDescriptor(owner, name))
    let committed = 0
    try {
      for (const [owner, name] of world) {
        Object.defineProperty(owner, name, { configurable: true, value: banned(name) })
      }
      const net = TestNetwork.of(['a', 'b', 'c'])
      net.elect('a')
      net.propose('a', 'x')
      net.settle()
      net.isolate('a')
      net.elect('b')
      net.propose('b', 'y')
      net.settle()
      committed = net.node('c').raft.view.commit
    } finally {
      for (const [i, [owner, name]] of world.entries()) {
        const was = before[i]
        if (was === undefined) Reflect.deleteProperty(owner, name)
        else Object.defineProperty(owner, name, was)
      }
    }
    expect(committed).to.be.at.least(4)
  })
})
