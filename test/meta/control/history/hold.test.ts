/** A leader with stale metadata deletes nothing (docs/RULES.md, history rules 1, 2, 3, 5 and 12). */

import { expect } from 'chai'
import type { HistoryReport } from '../../../../src/model/history/evidence.ts'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('stale metadata', () => {
  let world: ControlWorld
  const later = { leadership: hex(0xabc), index: 3, timeMs: 1000 }
  const histories = () => world.control.leader().histories
  const isHeld = (): boolean => world.machine.cluster()!.deletesHeld
  const named = (): string[] => histories().hold.evidence.map(({ kind, machine }) => `${kind} ${machine}`)
  const report = (fields: Partial<HistoryReport>) =>
    histories().files.judge({
      kind: 'backup',
      machine: 'a',
      path: '/b',
      timeMs: 1,
      incarnation: 1,
      index: 1,
      ...fields,
    })

  async function start(version = 5): Promise<void> {
    world = await ControlWorld.make([], {}, version)
    world.nodes = [1, 2].map((number) => Object.assign(new FakeNode(world, number, 'z'), { versionMax: 5 }))
    await attach(1, 2)
  }

  async function attach(...numbers: number[]): Promise<void> {
    for (const number of numbers) world.node(number).restart()
    await world.advance(1000)
  }

  async function elect(): Promise<void> {
    world.resign()
    await world.settle()
    world.back()
    await world.settle()
  }

  /** Starts a term in which node 1 has a chunk of an expired lease. */
  async function electWithStray(): Promise<number> {
    const chunk = await world.lease(1000)
    world.node(1).chunks.set(chunk, 'good')
    await elect()
    await world.advance(1200)
    return chunk
  }

  afterEach(() => world.stopWithoutErrors())

  for (const version of [4, 5]) {
    it(`holds deletes until the operator gives up the later history, at version ${version}`, async () => {
      await start(version)
      const chunk = await electWithStray()
      world.node(1).mark = later
      await attach(1, 2)
      await elect()
      await attach(1, 2)
      await world.advance(12_000)
      expect([named(), world.node(1).chunks.has(chunk)]).to.eql([['disk s1'], true])
      expect(world.control.heldBack()[0]).to.include({ replicas: 1 })
      await world.propose({ kind: 'resumeDeletes' })
      await world.advance(1000)
      expect(world.node(1).chunks.has(chunk)).to.equal(false)
      await elect()
      if (version === 5) world.node(2).mark = later
      await attach(1, 2)
      expect([isHeld(), named()]).to.eql([false, []])
      // The operator has not seen this much of it.
      await elect()
      world.node(2).mark = { ...later, index: later.index + 1 }
      await attach(1, 2)
      expect([isHeld(), named()]).to.eql([true, ['disk s2']])
    })
  }

  it('lets repair replace the chunk of another history only after the hold', async () => {
    await start()
    const chunk = await world.chunk(await world.lease(), 1, 2, [1, 2])
    world.node(2).kill()
    await world.until('it is down', async () => (await world.copiesOf(chunk)).length === 1)
    const other = Object.assign(new FakeNode(world, 3, 'z'), { versionMax: 5, mark: later })
    other.chunks.set(chunk, 'other')
    world.nodes = [...world.nodes, other]
    await attach(3)
    await world.until('repair has tried again', () => other.orders.filter((one) => one.startsWith('copy')).length > 1)
    await world.advance(1000)
    expect(other.chunks.get(chunk)).to.equal('other')
    await world.propose({ kind: 'resumeDeletes' })
    await world.until('it is replaced', () => other.chunks.get(chunk) === 'good')
  })

  it('deletes nothing from one disk while another has yet to show its mark', async () => {
    await start()
    const chunk = await electWithStray()
    await attach(1)
    await world.advance(5000)
    world.node(2).mark = later
    await attach(2)
    expect([isHeld(), world.node(1).chunks.has(chunk)]).to.eql([true, true])
  })

  it('does not wait for a dead node for more than 10 s', async () => {
    await start()
    const chunk = await electWithStray()
    await attach(1)
    await world.until('deleted', () => !world.node(1).chunks.has(chunk), 11_000)
  })

  it('leaves the mark alone, and holds nothing, if it cannot pass a read barrier', async () => {
    await start()
    await elect()
    world.control.leader().context.replicator.barrier = () => new Promise(() => undefined)
    world.node(1).mark = later
    await attach(1)
    expect([isHeld(), world.node(1).mark]).to.eql([false, later])
  })

  it('takes the evidence of an unknown node that it must refuse', async () => {
    await start()
    world.nodes.push(Object.assign(new FakeNode(world, 3, 'z'), { versionMax: 5, termSeen: 50, mark: later }))
    await attach(3)
    expect([world.node(3).ended?.code, isHeld(), named()]).to.eql(['NOT_LEADER', true, ['disk s3']])
  })

  it('ends the open leases, counts their chunks, and skips the ids of the other history', async () => {
    await start()
    const lease = await world.lease()
    await elect()
    world.node(1).mark = later
    world.node(1).chunks.set(lease + 5, 'good')
    await attach(1, 2)
    expect(await world.propose({ kind: 'renewLease', id: lease, ttlMs: 1000 })).to.include({ code: 'FENCED' })
    expect(world.control.heldBack()[0]).to.include({ lowest: lease + 5 })
    expect(await world.lease()).to.be.above(lease + 1_000_000 * leaseSpan)
  })

  it('recognizes a disk without a mark by an id that was leased again before it registered', async () => {
    await start(4)
    await elect()
    world.node(2).chunks.set(await world.lease(), 'good')
    await attach(1, 2)
    expect([isHeld(), named()]).to.eql([true, ['disk s2']])
  })

  it('keeps the evidence through an upgrade', async () => {
    await start(4)
    await elect()
    world.node(1).mark = later
    await attach(1, 2)
    await world.propose({ kind: 'raiseVersion', version: 5 })
    await world.advance(1000)
    expect(world.node(1).mark?.leadership).to.equal(world.machine.history!.leadership())
    await elect()
    expect(named()).to.eql(['disk s1'])
  })

  it('moves the mark within a second of a write, and not while the cluster is idle', async () => {
    await start()
    const first = world.node(1).mark
    const lease = await world.lease()
    await world.advance(3000)
    expect(world.node(1).mark).to.eql(first)
    world.node(1).silent = true
    for (const offset of [0, 1]) {
      await world.chunk(lease, offset, 1, [1])
      const { index } = world
      await world.until('marked', () => world.node(1).mark!.index >= index, 900)
    }
    await elect()
    await attach(1, 2)
    expect(isHeld()).to.equal(false)
  })

  it('judges files by their marks, and holds once for a rollback', async () => {
    await start()
    expect([await report({ mark: world.node(1).mark }), isHeld()]).to.eql(['contained', false])
    expect([await report({ kind: 'rollback' }), await report({ mark: later })]).to.eql(['later', 'later'])
    expect(named()).to.eql(['backup a', 'rollback a'])
    await world.propose({ kind: 'resumeDeletes' })
    await elect()
    expect([await report({ kind: 'rollback' }), await report({ mark: later })]).to.eql(['given-up', 'given-up'])
    expect(isHeld()).to.equal(false)
  })

  it('judges a backup without a mark by its incarnation, index and time', async () => {
    await start(4)
    const { index, timeMs: committedMs } = world.machine.applied()
    await elect()
    await attach(1, 2)
    expect([await report({ index, committedMs }), isHeld()]).to.eql(['contained', false])
    for (const file of [{ index: world.index, committedMs }, { index: 5000 }, { incarnation: 2 }]) {
      expect([await report(file), isHeld(), named()]).to.eql(['later', true, ['backup a']])
      await world.propose({ kind: 'resumeDeletes' })
      expect(await report(file)).to.equal('given-up')
    }
  })
})
