/** Repair by the controllers, on the real state machine: what is copied, in which order, from whom, and what is not. */

import { expect } from 'chai'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

const whole = { commitId: '', copies: 2, replicas: [], references: 0, pinned: true }

describe('controllers: repair', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('fences a killed node within two seconds and repairs its chunks, last replicas first', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'], {
      repair: {
        waitDegradedMs: 0,
        waitAtRiskMs: 0,
        stopGraceMs: 0,
        copiesMax: 1,
        copiesPerNode: 1,
        stormMs: 1_800_000,
      },
    })
    // Small chunks are copied with more concurrency than is configured.
    world.chunkBytes = 4 * 1024 * 1024
    const lease = await world.lease()
    const degraded: number[] = []
    for (let i = 0; i < 5; i++) degraded.push(await world.chunk(lease, i, 3, [1, 2, 4]))
    const last: number[] = []
    for (let i = 5; i < 10; i++) last.push(await world.chunk(lease, i, 2, [1, 2]))
    await world.advance(1000)
    expect(world.copied).to.deep.equal([])
    world.node(1).kill()
    await world.until('fenced', async () => (await world.machine.queries.disk(1))?.live === false, 2000)
    expect(world.events('node suspected')).to.have.length(1)
    expect(world.events('node down')).to.have.length(1)
    await world.until('repaired', () => world.copied.length >= 10)
    expect(world.copied.slice(0, 5)).to.deep.equal(last)
    expect(world.copied.slice(5).sort((a, b) => a - b)).to.deep.equal(degraded)
    await world.settle()
    for (const chunk of degraded) expect(await world.copiesOf(chunk)).to.have.length(3)
    for (const chunk of last) expect(await world.copiesOf(chunk)).to.have.length(2)
    const status = await world.control.status()
    expect(status.repair.repaired).to.equal(10)
    expect(status.chunks).to.deep.include({ total: 10, full: 10, degraded: 0, lastCopy: 0, lost: 0 })
    expect(status.codes.map((code) => code.code)).to.deep.equal(['NODE_DOWN'])
    expect(world.events('repair started')).to.have.length(1)
    expect(world.events('repair finished')).to.have.length(1)
  })

  it('starts a copy as soon as another finishes, and commits them in small entries, the last one at once', async () => {
    const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 2, copiesPerNode: 2, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'c', 'a'], { repair }, 2)
    world.chunkBytes = 4 * 1024 * 1024
    const lease = await world.lease()
    for (let i = 0; i < 110; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(1).kill()
    await world.until('queued', async () => (await world.control.status()).chunks.degraded === 110)
    await world.advance(2000)
    const counted: number[] = []
    const apply = world.machine.apply.bind(world.machine)
    world.machine.apply = async (entries) => {
      const results = await apply(entries)
      counted.push(results.flatMap(({ effects }) => effects).filter(({ kind }) => kind === 'chunk').length)
      return results
    }
    // No time passes from here on.
    await world.propose({ kind: 'resumeRepair' })
    await world.settle()
    expect((await world.control.status()).repair).to.include({ repaired: 110, bytesPerSecond: 0 })
    expect(Math.max(...counted)).to.be.within(10, 64)
  })

  it('waits for the zone without a replica, and does not copy twice because its nodes are busy', async () => {
    const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 1, stormMs: 0 }
    world = await ControlWorld.make(['a', 'a', 'b', 'b', 'c', 'c'], { repair }, 2)
    world.chunkBytes = 4 * 1024 * 1024
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 8; i++) chunks.push(await world.chunk(lease, i, 3, [1, 3, 5]))
    for (const node of world.nodes) node.copyAnswerMs = 200
    world.node(5).kill()
    await world.until('repaired', () => world.events('repair finished').length > 0, 20_000)
    for (const chunk of chunks) expect(await world.copiesOf(chunk)).to.include('s6')
    expect(world.copied).to.have.length(chunks.length)
  })

  it('spreads chunks written during a zone outage over the zones when it returns', async () => {
    const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }
    world = await ControlWorld.make(['a', 'a', 'a', 'b'], { repair }, 2)
    const away = world.node(4)
    away.kill()
    await world.until('down', async () => (await world.machine.queries.disk(4))?.live === false)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.advance(5000)
    expect(world.copied).to.deep.equal([])
    away.restart()
    await world.until('a copy in the other zone', async () => (await world.copiesOf(chunk)).includes('s4'))
    await world.until('none too many', async () => (await world.copiesOf(chunk)).length === 3)
  })

  it('extends the copy timeout with each attempt, for slow links', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    await world.chunk(await world.lease(), 0, 2, [1, 2])
    const node = world.node(3)
    node.copyCode = 'TIMEOUT'
    world.node(1).kill()
    await world.until('tried', () => node.copyDeadlines.length === 6, 240_000)
    expect(node.copyDeadlines).to.deep.equal([30_000, 60_000, 120_000, 240_000, 480_000, 600_000])
  })

  it('replaces a corrupt replica in its place and closes the finding', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    world.node(2).chunks.set(chunk, 'bad')
    world.node(2).corrupt = [{ chunk, disk: world.node(2).disk, finding: 'block 7 differs' }]
    await world.until('found', async () => (await world.machine.queries.findings()).length === 1, 2000)
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3, 2000)
    expect(world.node(2).orders).to.include(`copy ${chunk} replace`)
    expect(world.node(2).chunks.get(chunk)).to.equal('good')
    const status = await world.control.status()
    expect(status.corruptions).to.have.length(1)
    expect(status.corruptions.at(0)).to.deep.include({ chunk, node: 's2', finding: 'block 7 differs', repaired: true })
    expect(status.verdict).to.equal('healthy')
    expect(world.events('corrupt replica found')).to.have.length(1)
    expect(world.events('corrupt replica replaced')).to.have.length(1)
  })

  it('verifies a replica that a client reports as bad before acting on it', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    const report = { chunk, disk: world.node(1).disk, code: 'CORRUPT' }
    await world.control.reportReplica(report)
    await world.settle()
    expect(world.node(1).orders).to.deep.equal([`check ${chunk}`, `verify ${chunk}`])
    expect(await world.copiesOf(chunk)).to.have.length(3)
    expect(world.copied).to.deep.equal([])
    world.node(1).chunks.set(chunk, 'bad')
    await world.control.reportReplica(report)
    await world.until('repaired', () => world.copied.length === 1, 1000)
    expect(world.node(1).chunks.get(chunk)).to.equal('good')
  })

  it('checks a source that lacks the chunk, although another source served the copy', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 4; i++) chunks.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    for (const chunk of chunks) world.node(2).chunks.delete(chunk)
    world.node(1).kill()
    await world.until('copied', () => world.copied.length >= chunks.length)
    await world.advance(5000)
    // Sources rotate, so this one was not asked for the other chunks.
    const missed = chunks.filter((chunk) => world.node(2).orders.includes(`check ${chunk}`))
    expect(missed).to.have.length(2)
    for (const chunk of missed) {
      expect(world.node(2).chunks.get(chunk)).to.equal('good')
      expect(await world.copiesOf(chunk)).to.have.length(3)
    }
  })

  it('verifies the source that made a copy fail, and reports that no replica is left', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 2, [1, 2])
    world.node(2).chunks.delete(chunk)
    world.node(1).kill()
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1, 10_000)
    expect(world.events('repair copy failed')).to.have.length(1)
    world.node(1).attach()
    await world.until('whole again', async () => (await world.copiesOf(chunk)).length === 2)
  })

  it('does not promise the return of a chunk that no disk has any more', async () => {
    world = await ControlWorld.make(['a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 1, [1])
    const summary = async (): Promise<string | undefined> =>
      (await world.control.whyChunk(chunk, (await world.machine.queries.chunk(chunk)) ?? whole)).summary
    world.node(1).kill()
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1)
    expect(await summary()).to.include('readable again when one of its disks returns')
    world.node(1).chunks.clear()
    world.node(1).attach()
    await world.until(
      'missed',
      async () => (await world.machine.queries.chunk(chunk))?.replicas[0]?.state === 'missing',
    )
    expect(await summary()).to.include('no disk has an intact replica')
  })

  it('asks for no action on an unreferenced chunk without a valid replica', async () => {
    world = await ControlWorld.make(['a', 'b'], { gcGraceMs: 20_000 })
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 1, [1])
    await world.propose({ kind: 'expireLease', id: lease })
    world.node(1).kill()
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1)
    await world.propose({ kind: 'unpinChunk', chunk })
    const record = () => world.machine.queries.chunk(chunk)
    const why = async () => world.control.whyChunk(chunk, (await record()) ?? whole)
    const deleted = { need: 'none', state: 'idle', readyInMs: 0 }
    expect(await why()).to.deep.include(deleted)
    await world.until('reclaimed', async () => (await record())?.replicas[0]?.state === 'deleting')
    expect(await why()).to.deep.include(deleted)
    expect((await why()).summary).to.include('unreferenced: its replicas are deleted')
    world.node(1).restart()
    await world.until('gone', async () => (await record()) === undefined)
  })

  it('counts a straggler of a commit as soon as it is there', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2], [3])
    world.node(3).chunks.set(chunk, 'good')
    expect((await world.control.status()).chunks.degraded).to.equal(0)
    await world.until('counted', async () => (await world.copiesOf(chunk)).length === 3, 2000)
    expect(world.copied).to.deep.equal([])
  })

  it('abandons a straggler 10 s after the commit and copies at once', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {
      repair: {
        waitDegradedMs: 300_000,
        waitAtRiskMs: 300_000,
        stopGraceMs: 0,
        copiesMax: 8,
        copiesPerNode: 4,
        stormMs: 1_800_000,
      },
    })
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2], [3])
    await world.advance(9500)
    expect(world.copied).to.deep.equal([])
    await world.until('copied', async () => (await world.copiesOf(chunk)).length === 3, 2000)
    expect(world.copied).to.deep.equal([chunk])
  })

  it('parks chunks without a target, says why, and continues when a node joins', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    world.node(3).kill()
    await world.until('parked', async () => (await world.control.status()).repair.parked?.['no-target'] === 1, 3000)
    const status = await world.control.status()
    expect(status.verdict).to.equal('degraded')
    expect(status.canLose).to.equal(1)
    world.node(3).chunks.clear()
    world.node(3).restart()
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3)
  })

  it('continues after the only target was suspected for a while', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    world.node(4).silent = true
    await world.until('suspected', () => world.events('node suspected').length === 1, 5000)
    world.node(3).kill()
    await world.until('parked', async () => (await world.control.status()).repair.parked?.['no-target'] === 1, 5000)
    world.node(4).wake()
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3, 5000)
    expect(await world.copiesOf(chunk)).to.include('s4')
  })

  it('deletes a replica from an abandoned copy when the chunk is fully replicated without it', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'])
    const lease = await world.lease(1000)
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    for (const target of [4, 5]) world.node(target).copyAnswerMs = 60_000
    world.node(1).kill()
    await world.until('given up', () => world.events('repair copy failed').length === 1)
    for (const target of [4, 5]) world.node(target).copyAnswerMs = 0
    const late = world.nodes.find(
      (node) => node.id !== 's1' && node.chunks.has(chunk) && node.orders.includes(`copy ${chunk}`),
    )
    const other = world.node(late?.id === 's4' ? 5 : 4)
    other.chunks.set(chunk, 'good')
    await world.propose({
      kind: 'replicas',
      changes: [{ chunk, disk: other.disk, generation: other.generation, change: 'copied', finding: '' }],
    })
    await world.until('cleaned', () => late !== undefined && !late.chunks.has(chunk), 30_000)
    expect(await world.copiesOf(chunk)).to.have.length(3)
    expect(world.nodes.filter((node) => node.alive && node.chunks.get(chunk) === 'good')).to.have.length(3)
  })

  it('copies to a disk as soon as an orphan of the same chunk was deleted there', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(1000), 0, 2, [1, 2])
    world.node(3).chunks.set(chunk, 'good')
    world.node(3).deleteMs = 10_000
    await world.until('ordered away', () => world.node(3).orders.includes(`delete ${chunk}`))
    world.node(2).kill()
    await world.until(
      'waits for the deletion',
      async () => (await world.control.whyChunk(chunk, whole)).reason === 'being-deleted',
    )
    await world.until('whole again', async () => (await world.copiesOf(chunk)).length === 2, 15_000)
    expect(world.node(3).chunks.get(chunk)).to.equal('good')
  })

  it('does not report an unreferenced chunk as lost', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(1000)
    const chunk = await world.chunk(lease, 0, 1, [1])
    await world.advance(5000)
    world.node(1).mute = true
    await world.propose({ kind: 'unpinChunk', chunk })
    await world.advance(61_000)
    await world.propose({ kind: 'reclaim', graceMs: 60_000, chunks: [chunk] })
    world.node(1).kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    await world.settle()
    expect((await world.control.status()).chunks.lost).to.equal(0)
  })

  it('ignores an entry that changed while it was being read', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {
      repair: {
        waitDegradedMs: 0,
        waitAtRiskMs: 0,
        stopGraceMs: 0,
        copiesMax: 0,
        copiesPerNode: 4,
        stormMs: 1_800_000,
      },
    })
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    // A disk scan begins, and gets its page only after the replica was found missing and handled.
    const { queries } = world.machine
    const scanDisk = queries.scanDisk.bind(queries)
    let pages = 0
    let release = (): void => undefined
    const held = new Promise<void>((resolve) => {
      release = resolve
    })
    queries.scanDisk = async function* (disk, from, limit) {
      for await (const entry of scanDisk(disk, from, limit)) {
        if (disk === world.node(2).disk && pages++ === 0) await held
        yield entry
      }
    }
    for (const node of world.nodes) node.mute = true
    world.node(2).cut()
    world.node(2).attach()
    await world.advance(1000)
    expect(pages).to.equal(1)
    const { disk, generation } = world.node(1)
    world.node(1).chunks.delete(chunk)
    await world.propose({ kind: 'replicas', changes: [{ chunk, disk, generation, change: 'missing', finding: '' }] })
    await world.settle()
    release()
    await world.settle()
    expect((await world.control.status()).chunks.degraded).to.equal(1)
  })

  it('ignores the record of a changed chunk that changed again while it was being read', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 1, [1])
    await world.advance(1000)
    const { queries } = world.machine
    const chunks = queries.chunks.bind(queries)
    const answers: (() => void)[] = []
    queries.chunks = async (ids) => {
      const records = await chunks(ids)
      await new Promise<void>((resolve) => answers.push(resolve))
      return records
    }
    const news = async (node: FakeNode, change: 'missing' | 'copied'): Promise<void> => {
      const { disk, generation } = node
      await world.propose({ kind: 'replicas', changes: [{ chunk, disk, generation, change, finding: '' }] })
      await world.settle()
    }
    await news(world.node(1), 'missing')
    world.node(2).chunks.set(chunk, 'good')
    await news(world.node(2), 'copied')
    answers.shift()?.()
    await world.settle()
    queries.chunks = chunks
    expect((await world.control.status()).chunks.lost).to.equal(0)
    for (const answer of answers) answer()
  })

  it('cancels a planned copy when the chunk became fully replicated meanwhile', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const { queries } = world.machine
    const read = queries.chunk.bind(queries)
    let release = (): void => undefined
    const held = new Promise<void>((resolve) => {
      release = resolve
    })
    queries.chunk = async (id) => {
      await held
      return read(id)
    }
    world.node(1).kill()
    await world.until('planned', async () => (await world.control.status()).repair.running === 1)
    const { id, disk, generation } = world.node(
      (await world.control.whyChunk(chunk, whole)).summary?.endsWith('s4') ? 5 : 4,
    )
    world.nodes.find((node) => node.id === id)?.chunks.set(chunk, 'good')
    await world.propose({ kind: 'replicas', changes: [{ chunk, disk, generation, change: 'copied', finding: '' }] })
    release()
    await world.advance(1000)
    expect(world.copied).to.deep.equal([])
    expect(await world.copiesOf(chunk)).to.have.length(3)
  })

  it('reports unavailable chunks, and counts them again when the disk returns', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 1, [1])
    world.node(1).kill()
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1, 3000)
    expect((await world.control.status()).verdict).to.equal('data-lost')
    world.node(1).restart()
    await world.until('back', async () => (await world.copiesOf(chunk)).length === 1, 3000)
    expect((await world.control.status()).chunks.lost).to.equal(0)
    expect((await world.control.status()).verdict).to.equal('healthy')
  })

  it('places nothing on a disk while its node has no space above its reserve', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'])
    const place = (): number[] =>
      world.control.place({ chunks: 20, copies: 3, chunkBytes: 1000 }).placements?.[0]?.disks ?? []
    await world.advance(1000)
    expect(place()).to.have.length(3)
    world.node(2).freeForNewBytes = 8 * 2 ** 20 - 1
    await world.advance(1000)
    expect(place()).to.have.length(2)
    expect(place()).not.to.include(world.node(2).disk)
    for (const node of world.nodes) node.freeForNewBytes = 0
    await world.advance(1000)
    expect(place).to.throw(/every disk that is up is full;/)
    world.node(2).reason = 'no inodes are left'
    await world.advance(1000)
    expect(place).to.throw(/every disk that is up is full \(disk \d of s2: no inodes are left\);/)
    world.node(2).reason = ''
    for (const node of world.nodes) node.freeForNewBytes = 2 ** 30
    await world.advance(1000)
    expect(place()).to.have.length(3)
  })

  it('avoids a disk for half a minute after its node had no space for a copy', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'])
    world.node(3).copyCode = 'NO_SPACE'
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2])
    const copies = (): number => world.node(3).orders.filter((order) => order === `copy ${chunk}`).length
    await world.until('tried', () => copies() === 1)
    await world.advance(28_000)
    expect(copies()).to.equal(1)
    world.node(3).copyCode = ''
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3, 10_000)
    expect(copies()).to.equal(2)
  })

  it('does not wait for the report of a disk that came back failed', async () => {
    const waits = { waitDegradedMs: 60_000, waitAtRiskMs: 60_000, stopGraceMs: 0, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair: { ...waits, copiesMax: 8, copiesPerNode: 4 } })
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    world.node(1).state = 'failed'
    world.node(1).attach()
    await world.until('repaired', async () => (await world.copiesOf(chunk)).join() === 's2,s3,s4', 20_000)
  })
})
