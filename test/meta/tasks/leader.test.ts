/** The background work of the leader, on the real controllers. */

import { expect } from 'chai'
import { assert } from '../../../src/base/assert.ts'
import { Worker } from '../../../src/meta/control/runtime/leader-context.ts'
import type { ControlWorld } from '../control/world.ts'
import { elect, findingsOf, passHours, slowWorld } from './kit.ts'

describe('controllers: background tasks', () => {
  let world: ControlWorld
  beforeEach(async () => {
    world = await slowWorld('abc')
  })
  afterEach(() => world.stop())

  it('have no problem in an idle cluster', async () => {
    await passHours(world, 3)
    const [own] = world.control.leader().tasks.list()
    expect(own?.tasks.length).to.be.above(30)
    expect(own?.tasks.filter(({ state }) => !['idle', 'ok', 'running'].includes(state))).to.eql([])
  })

  it('report garbage collection that throws on every pass', async () => {
    const { garbage } = world.control.leader()
    garbage.reclaim = () => Promise.reject(new TypeError('injected'))
    garbage.start()
    await world.advance(25_000)
    expect((await findingsOf(world))['TASK_FAILING']).to.match(/"reclaim garbage".*injected/)
    Reflect.deleteProperty(garbage, 'reclaim')
    await world.advance(1500)
    expect(await findingsOf(world)).not.to.have.property('TASK_FAILING')
  })

  /** Whether the node still leads after `breakIt`, in four terms. */
  async function leadsAfter(breakIt: () => void): Promise<boolean[]> {
    const leads: boolean[] = []
    for (let term = 0; term < 4; term++) {
      await elect(world)
      breakIt()
      await world.advance(3000)
      leads.push(world.leads)
    }
    return leads
  }

  it('end the term at a broken assertion, and stop a task that breaks again (task rule 4)', async () => {
    let passes = 0
    const leads = await leadsAfter(() =>
      new Worker(world.control.leader().context, 'count', async () => assert(++passes < 0, 'injected')).kick(),
    )
    expect({ leads, passes }).to.eql({ leads: [false, false, true, true], passes: 2 })
    expect((await findingsOf(world))['TASK_STOPPED']).to.contain('injected')
    expect(world.control.leader().context.deletesHeld).to.equal(false)
  })

  it('delete nothing if work that cannot be stopped keeps breaking (task rule 4)', async () => {
    const leads = await leadsAfter(() => world.control.leader().context.after(1, () => assert(false, 'injected')))
    expect(leads).to.eql([false, false, true, true])
    expect(world.control.leader().context.deletesHeld).to.equal(true)
    expect(await findingsOf(world)).to.have.property('TASK_STOPPED')
  })

  it('report repair that copies nothing for 30 minutes', async () => {
    world.node(3).copyCode = 'IO'
    await world.chunk(await world.lease(), 0, 3, [1, 2])
    await passHours(world, 0.25)
    expect(await findingsOf(world)).not.to.have.property('REPAIR_STUCK')
    await passHours(world, 0.5)
    expect((await findingsOf(world))['REPAIR_STUCK']).to.contain('1 chunk lacks replicas')
    world.node(3).copyCode = ''
    await passHours(world, 0.25)
    expect(await findingsOf(world)).not.to.have.any.keys('REPAIR_STUCK', 'TASK_FAILING')
  })

  it('do not report repair that only lacks a machine', async () => {
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(3).kill()
    await passHours(world, 5)
    expect(await findingsOf(world))
      .to.include.keys('CHUNKS_DEGRADED')
      .and.not.to.have.any.keys('REPAIR_STUCK', 'TASK_FAILING', 'TASK_STALLED')
  })

  it('report a scrub that stays behind', async () => {
    world.node(2).scrub = { state: 'running', debtSeconds: 3 * 86_400 }
    await passHours(world, 5)
    expect(await findingsOf(world)).not.to.have.property('SCRUB_LATE')
    await passHours(world, 2)
    expect((await findingsOf(world))['SCRUB_LATE']).to.contain('3 days on disk 2')
  })
})
