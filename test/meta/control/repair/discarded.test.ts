/** Chunks of deleted objects that are lost during their grace period do not count as lost. */

import { expect } from 'chai'
import { hex } from '../fake-node.ts'
import { always, ControlWorld } from '../world.ts'

describe('controllers: chunks of deleted objects', () => {
  let world: ControlWorld

  beforeEach(async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { gcGraceMs: 900_000 }, 2)
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
  })

  afterEach(() => world.stopWithoutErrors())

  const remove = (key: string) => world.commit([{ kind: 'delete', bucket: 'pets', key, condition: always }])
  const lostNow = async () => {
    const [status, found] = [await world.control.status(), await world.control.checkChunks(0, false)]
    expect(found.lost).to.equal(status.chunks.lost)
    return found.lost
  }
  const killFirst = async () => {
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    await world.settle()
  }
  const removeFirst = () => world.control.directNode({ node: 's1', action: 'remove', forMs: 0, disk: 0, force: false })

  it('are not lost and keep no removed node listed, whether the object or the node went first', async () => {
    await world.put({ cat: [[2], [1]], dog: [[1], [1], [2]], owl: [[1]] })
    await remove('dog')
    await killFirst()
    expect(await lostNow()).to.equal(2)
    expect(await removeFirst()).to.deep.include({ done: false })
    await remove('cat')
    await world.settle()
    expect(await lostNow()).to.equal(1)
    await remove('owl')
    await world.settle()
    expect(await lostNow()).to.equal(0)
    expect((await world.control.status()).codes.map(({ code }) => code)).to.deep.equal(['NODE_DOWN'])
    expect(await removeFirst()).to.deep.include({ done: true })
  })

  it('are ignored by a deep check, whether their corrupt replicas are new or known', async () => {
    const [cat = 0, dog = 0, owl = 0] = await world.put({ cat: [[1, 2]], dog: [[1, 2]], owl: [[1, 2]] }, undefined, 2)
    const named = async () => {
      const { problems = [] } = await world.control.checkChunks(0, true)
      return [...new Set(problems.map(({ chunk }) => chunk))]
    }
    for (const number of [1, 2]) for (const chunk of [cat, dog]) world.node(number).chunks.set(chunk, 'bad')
    expect(await named()).to.have.members([cat, dog])
    await world.settle()
    await remove('dog')
    await remove('owl')
    world.node(1).chunks.set(owl, 'bad')
    expect(await named()).to.deep.equal([cat])
  })

  it('do not block the removal of a running node, or affect the number of tolerated failures', async () => {
    await world.put({ cat: [[1]], dog: [[1], [2]] })
    await world.put(
      {
        owl: [
          [1, 2],
          [2, 1],
        ],
      },
      undefined,
      2,
    )
    const direct = (action: 'show' | 'maintenance') =>
      world.control.directNode({ node: 's1', action, forMs: 0, disk: 0, force: false })
    const seen = async () => {
      await world.settle()
      const { chunks, lost, belowFloor } = (await direct('show')).impact ?? {}
      return { chunks, lost, belowFloor, canLose: (await world.control.status()).canLose }
    }
    await world.until('healthy', async () => (await world.control.status()).verdict === 'healthy')
    expect(await seen()).to.deep.equal({ chunks: 4, lost: 2, belowFloor: 4, canLose: 0 })
    await remove('cat')
    expect(await seen()).to.deep.equal({ chunks: 3, lost: 1, belowFloor: 3, canLose: 0 })
    await remove('dog')
    expect(await seen()).to.deep.equal({ chunks: 2, lost: 0, belowFloor: 2, canLose: 1 })
    expect((await direct('maintenance')).done).to.equal(false)
    await remove('owl')
    expect(await seen()).to.deep.equal({ chunks: 0, lost: 0, belowFloor: 0, canLose: 3 })
    expect((await direct('maintenance')).done).to.equal(true)
  })

  it('count as lost when a copy of the object exists, or another object refers to them', async () => {
    const [shared = 0, own = 0] = await world.put({ cat: [[1], [1]] })
    await world.commit([
      { kind: 'copy', fromBucket: 'pets', fromKey: 'cat', bucket: 'pets', key: 'dog', condition: always },
    ])
    await world.put({ owl: [[1]] }, shared)
    await remove('cat')
    await killFirst()
    expect(await lostNow()).to.equal(2)
    await remove('dog')
    await world.settle()
    expect(await lostNow()).to.equal(1)
    const problems = (await world.control.checkChunks(0, false)).problems ?? []
    expect(problems.map(({ chunk }) => chunk))
      .to.deep.equal([shared])
      .and.not.include(own)
  })

  it('need a new upload when the last replica is corrupt, and are deleted with the object instead of repaired', async () => {
    const [bad = 0] = await world.put({ cat: [[1]], dog: [[2]] })
    world.node(1).chunks.set(bad, 'bad')
    world.node(1).corrupt = [{ chunk: bad, disk: world.node(1).disk, finding: 'block 7 differs' }]
    const lost = async () => (await world.control.status()).codes.find(({ code }) => code === 'CHUNKS_LOST')?.summary
    await world.until('lost', async () => (await lost()) !== undefined)
    expect(await lost()).to.match(
      /^1 chunk with no available replica: no intact replica is left: upload the objects again/,
    )
    expect(await world.control.checkChunks(0, false)).to.include({ lost: 1, ruined: 1 })
    world.node(2).kill()
    await world.until('both', async () => (await lost())?.startsWith('2 chunks') === true)
    expect(await lost()).to.match(/: bring nodes back, .*; no intact replica is left of 1/)
    expect(await world.control.repairStatus()).to.include({ lost: 2, ruined: 1 })
    expect(await world.control.checkChunks(0, false)).to.include({ lost: 2, ruined: 1 })
    const why = async () => world.control.whyChunk(bad, (await world.machine.queries.chunk(bad)) ?? expect.fail())
    expect((await why()).summary).to.contain('upload the object again')
    await remove('cat')
    expect((await why()).summary).to.contain('unreferenced: its replicas are deleted')
    expect((await why()).need).to.not.equal('lost')
    const state = async () => (await world.control.scrubStatus()).findings?.[0]?.state
    expect([await state(), (await world.control.status()).scrub.open]).to.deep.equal(['deleted', 0])
    expect((await world.control.status()).corruptions).to.deep.equal([])
    await world.advance(910_000)
    expect((await world.machine.queries.findings())[0]?.repaired).to.equal(true)
    expect(await state()).to.equal('deleted')
  })

  it('are not lost either when the object was uploaded in pages', async () => {
    const upload = hex(0xabc)
    const lease = await world.lease()
    const { disk, generation } = world.node(1)
    const chunks = Array.from({ length: 513 }, (_, i) => {
      return { id: lease + i, length: 1, root: new Uint8Array(8), acks: [{ disk, generation }], copying: [] }
    })
    for (const [page, taken] of [chunks.slice(0, 512), chunks.slice(512)].entries()) {
      await world.propose({
        kind: 'stagePage',
        commitId: upload,
        lease,
        page,
        chunks: taken,
        copies: 1,
        concern: 'one',
      })
    }
    await killFirst()
    expect(await lostNow()).to.equal(513)
    await world.propose({ kind: 'expireLease', id: lease })
    await world.propose({ kind: 'abortUpload', manifest: upload })
    await world.settle()
    expect(await lostNow()).to.equal(0)
  })

  it('do not make the status more expensive when many clients poll it', async () => {
    const objects = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`cat-${i}`, [[1, 2]]]))
    await world.put(objects, undefined, 2)
    for (const key of Object.keys(objects)) await remove(key)
    await world.settle()
    const answers = await Promise.all(Array.from({ length: 20 }, () => world.control.status()))
    expect(answers[0]?.canLose).to.equal(3)
    expect(new Set(answers).size).to.equal(1)
  })
})
