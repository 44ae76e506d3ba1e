/** fsck on the real state machine and fake nodes: it reports under-replicated, corrupt and lost chunks. */

import { expect } from 'chai'
import { noSettings } from '../../../../src/core/meta/schema/bucket-settings.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: fsck', () => {
  let world: ControlWorld

  beforeEach(async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
  })

  afterEach(() => world.stop())

  const object = (key: string, on: readonly (readonly number[])[]): Promise<number[]> => world.put({ [key]: on })

  async function everyObject(): Promise<{ objects: number; damage: holdfast.v1.ObjectDamage.$Properties[] }> {
    const damage: holdfast.v1.ObjectDamage.$Properties[] = []
    let objects = 0
    let place: holdfast.v1.FsckPlace.$Properties | null | undefined = {}
    while (place !== null && place !== undefined) {
      const asked = { bucket: '', key: '', page: 0, offset: 0, version: 0, ...place }
      const page = await world.control.checkObjects(asked as holdfast.v1.FsckPlace)
      objects += page.objects ?? 0
      damage.push(...(page.damage ?? []))
      place = page.next
    }
    return { objects, damage }
  }

  it('reports the unavailable bytes of an object, and since when', async () => {
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await world.propose({ kind: 'createBucket', name: 'zoo', commitId: hex(8) })
    await object('cat', [[2], [3]])
    const [, second, third] = await object('dog', [[2], [1], [1], [2]])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    const { objects, damage } = await everyObject()
    expect(objects).to.equal(2)
    expect(damage.map(({ key, offset, length, chunk }) => [key, offset, length, chunk])).to.deep.equal([
      ['dog', 1000, 1000, second],
      ['dog', 2000, 1000, third],
    ])
    expect(damage[0]?.sinceMs).to.equal((await world.machine.queries.node('s1'))?.sinceMs)
    expect(await world.control.checkChunks(0, false)).to.deep.include({ chunks: 6, lost: 2, short: 0, next: 0 })
  })

  it('reports the unavailable bytes of older versions, across pages of one key', async () => {
    await world.propose({ kind: 'raiseVersion', version: 3 })
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    const change = { set: { ...noSettings, versioning: 'Enabled' as const }, documents: [], removed: [] }
    await world.propose({ kind: 'configureBucket', name: 'pets', change })
    const [oldest] = await object('cat', [[1]])
    const lease = await world.lease()
    for (let i = 0; i < 520; i++) await world.put({ cat: [] }, lease)
    await object('cat', [[2]])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    const { objects, damage } = await everyObject()
    expect(objects).to.equal(522)
    expect(damage.map(({ key, chunk }) => [key, chunk])).to.deep.equal([['cat', oldest]])
    expect(damage[0]?.versionId).to.match(/^[0-9a-f]{16}$/)
  })

  it('does not report chunks as healthy on nodes that died with the previous leader, and detects that within a second', async () => {
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await object('cat', [[1], [2]])
    world.resign()
    for (const node of world.nodes) node.kill()
    const nowMs = world.clock.monotonicMs()
    world.back({ leader: 'm2', lastHeardMs: nowMs - 1000, detectedMs: nowMs })
    world.node(2).attach()
    await world.advance(500)
    for (const check of [world.control.checkChunks(0, false), everyObject()]) {
      const error = await failureOf(check)
      expect(error).to.include({ code: 'OVERLOADED' })
      expect(error.message).to.match(/^not known yet: the meta leader has no heartbeat from storage s1, s3, /)
    }
    await world.advance(500)
    expect(await world.control.checkChunks(0, false)).to.include({ chunks: 2, lost: 1 })
    expect((await everyObject()).damage).to.have.length(1)
  })

  it('does not report chunks as lost while nodes are about to report after a cluster restart, but does if none reports', async () => {
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await object('cat', [[1], [2]])
    const restart = async (): Promise<void> => {
      world.resign()
      for (const node of world.nodes) node.kill()
      world.back()
      for (const node of world.nodes) node.restart()
      await world.advance(1000)
    }
    for (const node of world.nodes) node.reportDelayMs = 3000
    await restart()
    for (const check of [world.control.checkChunks(0, false), everyObject()]) {
      const error = await failureOf(check)
      expect(error).to.include({ code: 'OVERLOADED' })
      expect(error.message).to.match(/^not known yet: storage s[12] is back and is still reporting its replicas/)
    }
    await world.advance(10_000)
    expect(await world.control.checkChunks(0, false)).to.include({ chunks: 2, short: 0, lost: 0 })
    expect((await everyObject()).damage).to.deep.equal([])
    for (const node of world.nodes) node.mute = true
    await restart()
    await world.advance(30_000)
    expect(await world.control.checkChunks(0, false)).to.include({ lost: 2 })
  })

  it('names the objects of the chunks that are asked for', async () => {
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await object('cat', [[1], [2]])
    const [, second = 0, third = 0] = await object('dog', [[1], [2], [3]])
    const asked = { bucket: '', key: '', page: 0, offset: 0, version: 0, named: [third, second] }
    const { uses } = await world.control.checkObjects(asked as never)
    expect(uses?.map(({ chunk, bucket, key }) => [chunk, bucket, key])).to.deep.equal([
      [second, 'pets', 'dog'],
      [third, 'pets', 'dog'],
    ])
  })

  it('reports the same time after the down node is removed', async () => {
    await world.propose({ kind: 'raiseVersion', version: 2 })
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await object('cat', [[1]])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    const [before] = (await everyObject()).damage
    await world.advance(5000)
    await world.propose({ kind: 'remove', node: 's1', disk: 0 })
    await world.settle()
    expect((await everyObject()).damage).to.deep.equal([before])
    expect(before?.sinceMs).to.be.greaterThan(0)
  })

  it('skips no object at a page boundary', async () => {
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    const copy = [1]
    for (let i = 0; i < 12; i++) await object(`cat${10 + i}`, Array(200).fill(copy))
    await object('dog', [[2], [1]])
    expect(await everyObject()).to.deep.equal({ objects: 13, damage: [] })
  })

  it('reports since when bytes are lost through a disk of a running node, or through corruption', async () => {
    await world.propose({ kind: 'raiseVersion', version: 2 })
    await world.advance(100)
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    const [onDisk, bad = 0] = await object('cat', [[1], [2]])
    world.node(1).state = 'failed'
    await world.until('failed', async () => (await world.machine.queries.disk(1))?.live === false)
    await world.advance(5000)
    world.node(2).chunks.set(bad, 'bad')
    world.node(2).corrupt = [{ chunk: bad, disk: world.node(2).disk, finding: 'block 7 differs' }]
    await world.until('both are recorded', async () => (await world.machine.queries.incidents())?.open.length === 2)
    const { damage } = await world.control.checkObjects({
      bucket: '',
      key: '',
      page: 0,
      offset: 0,
      version: 0,
    } as never)
    const [disk, corruption] = await world.machine.queries.incidentsFrom(1, 3)
    expect(damage?.map(({ chunk, sinceMs }) => [chunk, sinceMs])).to.deep.equal([
      [onDisk, disk?.record.detectedMs],
      [bad, corruption?.record.detectedMs],
    ])
    expect(corruption?.record.detectedMs).to.be.greaterThan(disk?.record.detectedMs ?? 0)
  })

  it('verifies every replica on request, and has corrupt ones repaired', async () => {
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    await world.chunk(lease, 1, 3, [1, 2, 3])
    world.node(2).chunks.set(chunk, 'bad')
    expect(await world.control.checkChunks(0, false)).to.deep.include({ chunks: 2, short: 0 })
    const found = await world.control.checkChunks(0, true)
    expect(found).to.deep.include({ chunks: 2, short: 1, copiesRead: 6, copiesUnread: 0 })
    expect(found.problems?.[0]).to.deep.include({ chunk, node: 's2', disk: world.node(2).disk, kind: 'corrupt' })
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3)
    expect(await world.control.checkChunks(0, true)).to.deep.include({ short: 0, copiesRead: 6, problems: [] })
  })

  it('reports a corrupt replica each time until it is repaired', async () => {
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const bad = { chunk, node: 's2', disk: world.node(2).disk, kind: 'corrupt' }
    world.node(2).chunks.set(chunk, 'bad')
    for (const node of world.nodes) node.copyCode = 'OVERLOADED'
    for (let run = 0; run < 2; run++) {
      const { problems = [] } = await world.control.checkChunks(0, true)
      expect(problems.filter(({ kind }) => kind !== 'short')).to.deep.equal([bad])
      await world.advance(1000)
    }
    expect((await world.control.checkChunks(0, false)).problems?.map(({ kind }) => kind)).to.deep.equal(['short'])
    for (const node of world.nodes) node.copyCode = ''
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3)
    expect((await world.control.checkChunks(0, true)).problems).to.deep.equal([])
  })

  it('replaces a corrupt replica once, although the node reported it before the verification finished', async () => {
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    const bad = world.node(2)
    bad.chunks.set(chunk, 'bad')
    bad.checkAnswerMs = 3000
    const checked = world.control.checkChunks(0, true)
    await world.until('it is being read', () => bad.orders.includes(`verify ${chunk}`))
    bad.corrupt = [{ chunk, disk: bad.disk, finding: 'block 7 differs' }]
    await world.until('replaced', () => world.copied.length === 1, 2000)
    await world.advance(5000)
    expect((await checked).problems?.[0]).to.deep.include({ chunk, disk: bad.disk, kind: 'corrupt' })
    expect(await world.copiesOf(chunk)).to.have.length(3)
    expect(await world.control.scrubStatus()).to.include({ found: 1, open: 0 })
    expect(world.copied).to.deep.equal([chunk])
  })

  it('does not report a replica as corrupt that was trimmed during its verification', async () => {
    const late = new FakeNode(world, 4, 'b')
    world.nodes.push(late)
    Object.assign(late, { usedBytes: late.capacityBytes / 2, checkAnswerMs: 5000 })
    late.attach()
    await world.advance(1000)
    for (const number of [1, 2, 3]) world.node(number).checkAnswerMs = 500
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3, 4])
    const checked = world.control.checkChunks(0, true)
    await world.until('the copy too many is gone', () => !late.chunks.has(chunk), 3000)
    await world.advance(10_000)
    expect(late.orders).to.include.members([`delete ${chunk}`, `verify ${chunk}`])
    expect(await checked).to.deep.include({ chunks: 1, short: 0, copiesRead: 3, copiesUnread: 0, problems: [] })
  })
})
