/** Salvage of chunks that have only corrupt replicas, on the real state machine. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

const finding = 'block 7 differs'

describe('controllers: a chunk whose replicas are all corrupt', () => {
  let world: ControlWorld
  let chunk: number

  afterEach(() => world.stopWithoutErrors())

  /** Its replicas on the first `copies` nodes are all found corrupt at once. */
  const spoil = async (copies: number): Promise<void> => {
    const holders = world.nodes.slice(0, copies)
    chunk = await world.chunk(
      await world.lease(),
      0,
      copies,
      holders.map((_, i) => i + 1),
    )
    for (const node of holders) {
      node.chunks.set(chunk, 'quarantined')
      node.corrupt = [{ chunk, disk: node.disk, finding }]
    }
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1)
  }
  const why = async (): ReturnType<typeof world.control.whyChunk> => {
    const record = await world.machine.queries.chunk(chunk)
    if (record === undefined) throw new Error('the chunk is known')
    return world.control.whyChunk(chunk, record)
  }
  const copies = (): number =>
    world.nodes.flatMap(({ orders }) => orders).filter((one) => one.startsWith('copy')).length

  it('is rebuilt from their intact blocks and re-replicated, and its incidents end', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'], {}, 2)
    await spoil(3)
    for (const node of world.nodes) node.salvages = true
    await world.until('whole', async () => (await world.copiesOf(chunk)).length === 3, 10_000)
    for (const node of world.nodes) expect(node.chunks.get(chunk)).to.equal('good')
    expect((await world.control.status()).chunks).to.include({ lost: 0, full: 1 })
    expect((await world.control.scrubStatus()).open).to.equal(0)
    await world.until('closed', async () => {
      const incidents = await world.machine.queries.incidentsFrom(0, 1000)
      return incidents.length === 3 && incidents.every(({ record }) => record.closedMs > 0)
    })
  })

  it('is salvaged on another disk when no disk with a corrupt replica accepts writes', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'])
    for (const node of world.nodes) node.salvages = true
    for (const node of world.nodes.slice(0, 2)) node.freeForNewBytes = 0
    await world.advance(1000)
    await spoil(2)
    await world.until('made', async () => (await world.copiesOf(chunk)).includes('s3'), 10_000)
  })

  it('reports that a pause holds it, and is salvaged as soon as the pause ends', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'], {}, 2)
    for (const node of world.nodes) node.salvages = true
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    await spoil(3)
    await world.advance(120_000)
    expect(copies()).to.equal(0)
    expect((await why()).summary).to.contain('an operator paused all repair')
    await world.propose({ kind: 'resumeRepair' })
    await world.until('made', async () => (await world.copiesOf(chunk)).length > 0, 5_000)
  })

  it('is retried with backoff while a block is corrupt everywhere, and at once when a disk returns', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'])
    await spoil(3)
    const before = copies()
    await world.advance(120_000)
    expect(copies()).to.equal(before + 3)
    expect(await why()).to.include({ need: 'lost', attempts: before + 3 })
    for (const node of world.nodes) node.salvages = true
    await world.advance(60_000)
    expect(copies()).to.equal(before + 3)
    world.node(3).restart()
    await world.until('made', async () => (await world.copiesOf(chunk)).length > 0, 10_000)
  })
})
