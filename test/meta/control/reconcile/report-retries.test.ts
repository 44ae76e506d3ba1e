/** A returning disk that does not report in time is asked again with a longer timeout. */

import { ControlWorld } from '../world.ts'

describe('controllers: slow reports', () => {
  let world: ControlWorld

  afterEach(() => world.stop())

  it('soon retries a returning disk that did not answer the first command', async () => {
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

  it('extends the timeout of a slow report with each attempt', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const node = world.node(1)
    node.kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    node.reportDelayMs = 100_000
    node.restart()
    await world.until('it counts', async () => (await world.machine.queries.disk(1))?.reconciled === true, 400_000)
  })
})
