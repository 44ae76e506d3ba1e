/** The history that the leader keeps for charts, on the real state machine with a manual clock. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

const hourMs = 3_600_000

describe('controllers: the history', () => {
  let world: ControlWorld
  const read = () => world.control.leader().history.read()
  const note = () => world.propose({ kind: 'noteService', level: { rate: 1, waitUs: 1, failures: 0, cpu: 0 } })
  /** Lets time pass without a leader, which takes no timers. */
  const skip = async (byMs: number): Promise<void> => {
    world.resign()
    world.clock.advance(byMs)
    world.back()
    await world.control.ready()
  }

  afterEach(() => world.stopWithoutErrors())

  it('samples the load although nobody asks', async () => {
    world = await ControlWorld.make(['a'], {}, 2)
    await world.advance(30_000)
    world.node(1).clients = { puts: 10, putUs: 2000, putBytes: 1000 }
    await world.advance(30_000)
    const recent = (await read()).recent ?? []
    expect(recent).to.have.length.within(6, 7)
    expect(recent[0]?.ageMs).to.be.at.least(55_000)
    expect(recent[1]?.service?.puts).to.include({ bytesPerSecond: 0 })
    expect(recent.at(-1)?.service?.puts?.bytesPerSecond).to.be.above(0)
    expect(recent.at(-1)?.service?.puts).to.include({ meanWaitUs: 2000 })
  })

  it('keeps one hour of samples, and writes nothing for them', async () => {
    world = await ControlWorld.make([], {}, 4)
    await world.advance(10_000)
    const { index } = world
    for (let step = 0; step < 400; step++) {
      world.clock.advance(10_000)
      await world.settle()
    }
    const recent = (await read()).recent ?? []
    expect([recent.length, world.index]).to.deep.equal([361, index])
    expect(recent[0]?.ageMs).to.be.within(hourMs, hourMs + 10_000)
  })

  it('keeps one sample of the stored bytes an hour, through leader changes and for 30 days', async () => {
    world = await ControlWorld.make([], {}, 4)
    const ages = async () => ((await read()).growth ?? []).map(({ ageMs }) => Math.round((ageMs ?? 0) / hourMs))
    await note()
    await note()
    await skip(2 * hourMs)
    await note()
    expect(await ages()).to.deep.equal([2, 0])
    await skip(719 * hourMs)
    await note()
    expect(await ages()).to.deep.equal([719, 0])
    expect((await world.machine.queries.growth())?.samples).to.have.length(2)
  })

  it('stores nothing new before cluster version 4', async () => {
    world = await ControlWorld.make([], {}, 3)
    await note()
    expect(await world.machine.queries.growth()).to.equal(undefined)
  })
})
