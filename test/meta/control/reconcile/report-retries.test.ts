/** A returning disk whose node does not say in time what it holds is asked again, and given more time. */

import { ControlWorld } from '../world.ts'

describe('controllers: reports that are late', () => {
  let world: ControlWorld

  afterEach(() => world.stop())

  it('asks a returning disk again soon that left the first order unanswered', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const node = world.node(1)
    node.kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    node.orders.length = 0
    node.mute = true
    node.restart()
    await world.until('asked', () => node.orders.includes('digest'), 5000)
    node.mute = false
    await world.until('it counts', async () => (await world.copiesOf(chunk)).includes('s1'), 30_000)
  })

  it('gives a disk that is slow to say what it holds more time with each try', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const node = world.node(1)
    node.kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    node.reportDelayMs = 100_000
    node.restart()
    await world.until('it counts', async () => (await world.machine.queries.disk(1))?.reconciled === true, 400_000)
  })
})
