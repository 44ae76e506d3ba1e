/** Which nodes count as one machine, over reboots, new containers and moves. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type MachineFacts, mayBeSameMachine, resolveMachines } from '../../../src/core/machines/resolve.ts'
import { hostName } from '../../../src/drivers/system/machine-id.ts'
import { isMachineName } from '../../../src/model/disks/machine.ts'

class Nodes {
  readonly facts = new Map<string, MachineFacts>()

  start(id: string, name: string, boot: string, declared = false): this {
    const [before, report] = [this.facts.get(id), { name, boot, declared }]
    const previous = before?.report && mayBeSameMachine(before.report, report) ? before.previous : undefined
    this.facts.set(id, { id, report, previous, isRunning: true })
    const machines = resolveMachines([...this.facts.values()])
    for (const one of this.facts.values()) this.facts.set(one.id, { ...one, previous: machines.get(one.id) })
    return this
  }

  stop(...ids: string[]): this {
    for (const one of this.facts.values())
      if (ids.includes(one.id)) this.facts.set(one.id, { ...one, isRunning: false })
    return this
  }

  get machines(): string {
    return [...this.facts.values()].map(({ previous }) => previous).join(' ')
  }
}

describe('machine identity', () => {
  const container = (digit: number): string => String(digit).repeat(12)
  const twoHosts = (): Nodes => new Nodes().start('s1', 'a', 'A').start('s2', 'a', 'A').start('s3', 'b', 'B')

  it('keeps a rebooted host together while only some of its nodes are back', () => {
    expect(twoHosts().stop('s1', 's2').start('s1', 'a', 'A2').machines).to.equal('a a b')
  })

  it('joins the containers of a host, and keeps the name when they are created again after a reboot', () => {
    const nodes = new Nodes().start('s1', container(1), 'A').start('s2', container(2), 'A')
    const one = `${container(1)} ${container(1)}`
    expect(nodes.machines).to.equal(one)
    expect(nodes.stop('s1', 's2').start('s2', container(3), 'A2').machines).to.equal(one)
    expect(nodes.start('s1', container(4), 'A2').machines).to.equal(one)
  })

  it('tells clones with one host name apart, also when they restart in another order', () => {
    const nodes = new Nodes().start('s1', 'vm', 'A').start('s2', 'vm', 'B').start('s3', 'vm', 'C')
    expect(nodes.stop('s1', 's2', 's3').start('s3', 'vm', 'C2').machines).to.equal('vm vm.2 vm.3')
  })

  it('follows a renamed host without splitting it', () => {
    const nodes = twoHosts()
    expect(nodes.start('s1', 'c', 'A').machines).to.equal('a a b')
    expect(nodes.start('s2', 'c', 'A').machines).to.equal('c c b')
  })

  it('follows a disk to a new machine, to a running one, and to one whose nodes are still down', () => {
    expect(twoHosts().stop('s1', 's2').start('s1', 'c', 'C').machines).to.equal('c a b')
    expect(twoHosts().start('s1', 'b', 'B').machines).to.equal('b a b')
    expect(twoHosts().stop('s3').start('s1', 'b', 'B2').machines).to.equal('b a b')
  })

  it('obeys declared names against all evidence, and extends a single one to its kernel', () => {
    const nodes = twoHosts().start('s1', 'x', 'A', true)
    expect(nodes.machines).to.equal('x x b')
    expect(nodes.start('s2', 'y', 'A', true).start('s3', 'x', 'B', true).machines).to.equal('x y x')
  })

  it('groups older nodes by boot id, and takes the host name from the first upgraded one', () => {
    const nodes = new Nodes().start('s1', '', 'A').start('s2', '', 'A').start('s3', '', 'B')
    expect(nodes.machines).to.equal('node:s1 node:s1 node:s3')
    expect(nodes.start('s2', 'a', 'A').machines).to.equal('a a node:s3')
  })

  it('gives running nodes one machine exactly if they share a kernel, and then settles', async () => {
    const ids = fc.constantFrom('s1', 's2', 's3', 's4', 's5')
    const names = fc.constantFrom('', 'a', 'b', 'a.2', container(1))
    const steps = fc.array(fc.tuple(ids, ids, names, fc.constantFrom('A', 'B', 'C', 'D')), { maxLength: 20 })
    const property = fc.property(steps, (all) => {
      const nodes = new Nodes()
      for (const [stopped, id, name, boot] of all) {
        const running = [...nodes.stop(stopped).start(id, name, boot).facts.values()].filter((one) => one.isRunning)
        const own = nodes.facts.get(id)?.previous
        for (const other of running) expect(other.previous === own).to.equal(other.report?.boot === boot)
        // Each stored change causes another pass, so a cycle would write to the log for ever.
        for (const _ of running) nodes.start(id, name, boot)
        expect(nodes.machines).to.equal(nodes.start(id, name, boot).machines)
      }
    })
    await fc.assert(property, { seed: 1, numRuns: 300 })
  })

  it('makes distinct, valid names of any host names', () => {
    const names = ['Web-1.Example.org', '', '(none)', '存储一', '存储二'].map((raw) => hostName(raw))
    expect(names[0]).to.equal('web-1.example.org')
    expect(new Set(names.filter(isMachineName)).size).to.equal(5)
  })
})
