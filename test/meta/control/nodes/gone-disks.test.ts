/** A disk that is missing from its running node: repair does not wait for it, and it is forgotten after its removal. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

describe('controllers: a disk that is missing from its node', () => {
  let world: ControlWorld
  let chunk: number

  afterEach(() => world.stopWithoutErrors())

  /** Four nodes, and a chunk on three of them. */
  async function make(): Promise<void> {
    const waits = { waitDegradedMs: 300_000, waitAtRiskMs: 60_000, stopGraceMs: 0 }
    const repair = { ...waits, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'c', 'd'], { repair }, 2)
    chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
  }

  /** A node with a replica is down, and the repair is delayed. */
  async function makeDown(): Promise<void> {
    await make()
    world.node(2).kill()
    await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
  }

  /** The node returns with an empty replacement disk. */
  function replace(): void {
    world.node(2).swapDisk()
    world.node(2).restart()
  }

  const isWhole = async (): Promise<boolean> => (await world.copiesOf(chunk)).length === 3

  async function worthOfGone(): Promise<string | undefined> {
    const record = await world.machine.queries.chunk(chunk)
    if (record === undefined) throw new Error('no chunk')
    return (await world.control.whyChunk(chunk, record)).worth?.find(({ disk }) => disk === 2)?.reason
  }

  it('no longer delays repair once the node is back without it, or another replica turns out to be corrupt', async () => {
    await makeDown()
    expect(await worthOfGone()).to.equal('s2 is down: available again when the node returns')
    replace()
    await world.until('repaired', isWhole, 3000)
    expect(await worthOfGone()).to.equal('s2 runs without this disk: valid again only if the disk is put back')
    const bad = world.node(3)
    bad.corrupt = [{ chunk, disk: bad.disk, finding: 'block 7 differs' }]
    await world.until('replaced', () => world.copied.length === 2, 3000)
    expect(await isWhole()).to.equal(true)
  })

  for (const how of ['emptied', 'failed'] as const) {
    it(`holds no replicas after it was ${how}`, async () => {
      await make()
      const held = async (): Promise<number | undefined> => {
        const show = { node: 's2', action: 'show', forMs: 0, disk: 0, force: false } as const
        return (await world.control.directNode(show)).impact?.chunks
      }
      expect(await held()).to.equal(1)
      await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
      if (how === 'failed') world.node(2).state = 'failed'
      else {
        world.node(2).kill()
        await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
        expect(await held()).to.equal(1)
        replace()
      }
      await world.until('known', async () => (await held()) === 0)
    })
  }

  it('does not delay repair under a new leader either, once the node has reported', async () => {
    await makeDown()
    world.node(2).registerMs = 2000
    world.resign()
    replace()
    world.back()
    for (const node of world.nodes) node.attach()
    await world.advance(1000)
    expect(await isWhole()).to.equal(false)
    await world.until('repaired', isWhole, 5000)
  })

  it('stays removed under a new leader after it failed, although the process still lists it', async () => {
    await make()
    const failed = world.node(3)
    failed.state = 'failed'
    await world.until('failed', async () => (await world.machine.queries.disk(3))?.live === false)
    await world.until('copied', () => world.copied.length === 1)
    const removal = { node: 's3', action: 'remove', disk: 3, forMs: 0, force: true } as const
    expect((await world.control.directNode(removal)).done).to.equal(true)
    const forgotten = async (): Promise<boolean> => (await world.machine.queries.disk(3)) === undefined
    for (const isForgotten of [false, true]) {
      expect(await forgotten()).to.equal(isForgotten)
      world.resign()
      world.back()
      for (const node of [1, 3, 4]) world.node(node).attach()
      await world.advance(1000)
      const { codes, nodes } = await world.control.status()
      expect(codes.map(({ code }) => code)).not.to.include('DISK_FAILED')
      expect(nodes.find(({ id }) => id === 's3')).to.deep.include({ health: 'up' })
      expect((await world.machine.queries.disks()).map(({ number }) => number)).not.to.include(5)
      await world.until('forgotten', forgotten)
    }
  })

  it('delays repair while the node is still opening directories', async () => {
    await makeDown()
    world.node(2).complete = false
    replace()
    await world.advance(60_000)
    expect(world.copied).to.deep.equal([])
    world.node(2).complete = true
    await world.until('repaired', isWhole, 3000)
  })
})
