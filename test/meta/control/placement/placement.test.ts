/** Placement by the leader: minimums that refuse puts, and node groups that keep replicas together. */

import { expect } from 'chai'
import { isStoreError } from '../../../../src/model/errors.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: placement', () => {
  let world: ControlWorld

  afterEach(() => world.stop())

  it('refuses a put on fewer nodes or zones than the minimum, and says what to do', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { placement: { minCopies: 3, minZones: 2, scatterWidth: 0 } })
    const place = () => world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 })
    const refusal = async () => (await world.control.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')
    expect(place().placements?.[0]?.disks).to.have.length(3)
    expect(await refusal()).to.equal(undefined)
    // A put that asks for fewer replicas needs no more than that.
    world.node(2).kill()
    await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
    expect(place).to.throw('only 2 nodes can take it now, but --min-copies requires 3: bring nodes back or add some')
    expect((await refusal())?.summary).to.match(/only 2 nodes can take it now, but --min-copies requires 3/)
    const two = () => world.control.place({ chunks: 1, copies: 2, chunkBytes: 1000 })
    expect(two).to.throw('only 1 zone can take it now, but --min-zones requires 2')
    expect(world.control.place({ chunks: 1, copies: 1, chunkBytes: 1000 }).placements).to.have.length(1)
    world.node(2).restart()
    await world.until('back', () => {
      try {
        return place().placements?.length === 1
      } catch {
        return false
      }
    })
    expect(await refusal()).to.equal(undefined)
  })

  it('refuses no put because of placements that clients prefetched and may never use', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    for (const node of world.nodes) node.freeForNewBytes = 100 * 2 ** 20
    await world.advance(1000)
    for (let client = 0; client < 3; client++) {
      const { placements } = world.control.place({ chunks: 32, copies: 3, chunkBytes: 4 * 2 ** 20 })
      expect(placements?.map(({ disks }) => disks?.length)).to.deep.equal(Array.from({ length: 32 }, () => 3))
    }
  })

  it('reports that default puts are refused as soon as one node is left, and why when none is', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const refusal = async () => (await world.control.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')
    const expected = [undefined, /1 node can take a chunk now, but a default put needs 2/, /no storage node is up/]
    for (const [at, said] of expected.entries()) {
      world.node(at + 1).kill()
      await world.until('down', async () => (await world.machine.queries.disk(at + 1))?.live === false)
      const found = await refusal()
      if (said === undefined) expect(found).to.equal(undefined)
      else expect(found).to.include({ severity: 'critical' }).and.property('summary').match(said)
    }
  })

  it('reports full disks rather than missing nodes when only space is lacking', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { placement: { minCopies: 2, minZones: 1, scatterWidth: 0 } })
    const place = (copies: number) => world.control.place({ chunks: 1, copies, chunkBytes: 1000 })
    expect(place(3).full).to.equal(0)
    world.node(1).freeForNewBytes = 0
    await world.advance(1000)
    expect([place(3).placements?.[0]?.disks?.length, place(3).full]).to.deep.equal([2, 1])
    world.node(2).freeForNewBytes = 0
    await world.advance(1000)
    const full =
      'only 1 node can take it now, but --min-copies requires 2: the others are full: add disks or remove objects'
    expect(() => place(3))
      .to.throw(full)
      .with.property('code', 'NO_SPACE')
    const refusal = (await world.control.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')
    expect(refusal?.summary).to.include(full)
    for (const number of [1, 2]) world.node(number).kill()
    await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
    await world.settle()
    expect(() => place(3))
      .to.throw('bring nodes back or add some')
      .with.property('code', 'NO_PLACEMENT')
  })

  it('says when to retry only while enough nodes are expected back', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { placement: { minCopies: 2, minZones: 1, scatterWidth: 0 } })
    /** `undefined`: it is not refused. */
    const hope = (): boolean | undefined => {
      try {
        world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 })
        return undefined
      } catch (error) {
        return isStoreError(error) && error.details.retryAfterMs !== undefined
      }
    }
    const away = (): unknown => world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 }).away
    expect(away()).to.equal(0)
    for (const [number, expected] of [undefined, true, true].entries()) {
      world.node(number + 1).kill()
      await world.until('down', async () => (await world.machine.queries.disk(number + 1))?.live === false)
      await world.settle()
      expect(hope(), `${number + 1} killed`).to.equal(expected)
      if (expected === undefined) expect(away()).to.equal(1)
    }
    await world.advance(5 * 60_000)
    expect(hope(), 'away for long').to.equal(false)
    // As after the whole cluster was switched off overnight.
    world.resign()
    world.back()
    await world.settle()
    expect(hope(), 'a new leader').to.equal(true)
    for (const node of world.nodes) node.freeForNewBytes = 0
    for (const node of world.nodes) node.restart()
    await world.advance(2000)
    expect(hope(), 'all are full').to.equal(false)
  })

  it('suggests no retry when there are fewer nodes than the minimum', async () => {
    world = await ControlWorld.make(['a', 'b'], { placement: { minCopies: 3, minZones: 1, scatterWidth: 0 } })
    world.node(1).kill()
    await world.settle()
    expect(() => world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 }))
      .to.throw('--min-copies requires 3')
      .with.deep.property('details', {})
  })

  it('keeps replicas within node groups, and reports how unlikely a loss is then', async () => {
    const zones = Array.from({ length: 12 }, (_, i) => `z${i % 3}`)
    world = await ControlWorld.make(zones, { placement: { minCopies: 1, minZones: 1, scatterWidth: 2 } })
    const sets = new Set<string>()
    for (let i = 0; i < 20; i++) {
      for (const { disks } of world.control.place({ chunks: 50, copies: 3, chunkBytes: 1000 }).placements ?? []) {
        sets.add([...(disks ?? [])].sort((a, b) => a - b).join())
      }
    }
    expect(sets.size).to.equal(4)
    world.resign()
    world.back()
    await world.settle()
    const told = world.events('copies are kept in groups of nodes').at(-1)?.fields
    expect(told).to.include({ nodes: 12, scatterWidth: 2, lossChanceOfThreeFailures: 0.018 })
  })
})
