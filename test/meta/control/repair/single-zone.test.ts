/** Chunks that were written while a zone was down: `status` reports them, and repair starts when the zone returns. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

const hourMs = 3_600_000
/** Any repair that waits would time these tests out. */
const repair = {
  waitDegradedMs: hourMs,
  waitAtRiskMs: hourMs,
  stopGraceMs: hourMs,
  copiesMax: 8,
  copiesPerNode: 4,
  stormMs: hourMs,
}

describe('controllers: chunks in a single zone', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const singleZone = async () => (await world.control.status()).chunks?.singleZone
  const place = () => world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 })

  for (const stop of ['kill', 'leave'] as const) {
    for (const holders of [
      [1, 2],
      [1, 2, 3],
    ]) {
      it(`are reported first and repaired at once (${holders.length} replicas, ${stop})`, async () => {
        world = await ControlWorld.make(['a', 'a', 'a', 'b'], { repair }, 2)
        expect(place()).to.include({ zonesUp: 2, zonesAway: 0 })
        world.node(4)[stop]()
        await world.until('down', async () => (await world.control.status()).nodes?.[3]?.health === 'down')
        expect(place()).to.include({ zonesUp: 1, zonesAway: 1 })
        const lease = await world.lease()
        const chunk = await world.chunk(lease, 0, 3, holders)
        await world.chunk(lease, 1, 1, [1])
        await world.advance(3000)
        const { summary, codes } = await world.control.status()
        expect(summary).to.match(/^[a-z-]+: 1 chunk in one zone only/)
        expect(codes[0]?.code).to.equal('CHUNKS_SINGLE_ZONE')

        world.resign()
        world.back()
        for (const number of [1, 2, 3]) world.node(number).attach()
        await world.until('a new leader reports it too', async () => (await singleZone()) === 1)

        world.node(4).restart()
        await world.until('repaired', async () => (await world.copiesOf(chunk)).includes('s4'), 15_000)
        await world.until('no longer reported', async () => (await singleZone()) === 0)
      })
    }
  }

  it('are not reported in a cluster of one zone', async () => {
    world = await ControlWorld.make(['a', 'a', 'a'], { repair }, 2)
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.advance(1000)
    expect(await world.control.status()).to.include({ verdict: 'healthy' })
    expect(place()).to.include({ zonesUp: 1, zonesAway: 0 })
  })
})
