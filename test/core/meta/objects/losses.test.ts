/** A staged upload commits only with replicas that are valid at that moment (docs/RULES.md, rules 3, 10 and 11). */

import { expect } from 'chai'
import type { WriteConcern } from '../../../../src/model/states.ts'
import { checkInvariants } from '../invariants.ts'
import { id, World } from '../world.ts'

describe('replica losses', () => {
  let world: World
  let lease: number
  const upload = id(7)

  const page = (disks: readonly number[], concern: WriteConcern = 'all', number = 0, from = lease + number * 512) =>
    ({
      kind: 'stagePage',
      commitId: upload,
      lease,
      page: number,
      chunks: Array.from({ length: number === 0 ? 512 : 2 }, (_, i) => world.acked(from + i, disks)),
      copies: 3,
      concern,
    }) as const
  const finish = (concern: WriteConcern = 'all', under = lease) =>
    ({
      kind: 'commit',
      commitId: upload,
      lease: under,
      operations: [world.put('big', [], { stagedPages: 2, size: 5140, concern })],
    }) as const
  const stage = (concern?: WriteConcern): void => {
    world.ok(page([1, 2, 3], concern))
    world.ok(page([1, 2, 3], concern, 1))
  }
  /** Runs a count that finds `durable` replicas. `meanwhile` runs after the count has read everything. */
  const recount = (durable: number, meanwhile: () => void = () => undefined): void => {
    world.ok({ kind: 'beginRecount', manifest: upload })
    const losses = world.losses
    const counts = world.manifest(upload)?.counts ?? 0
    meanwhile()
    world.ok({ kind: 'recountUpload', manifest: upload, losses, counts, durable })
  }
  const change = (chunk: number, disk: number, what: 'corrupt' | 'missing' | 'copied' | 'copy-failed'): void => {
    const { generation } = world.disk(disk)
    world.ok({ kind: 'replicas', changes: [{ chunk, disk, generation, change: what, finding: '' }] })
  }
  const down = (node: string): void => void world.ok({ kind: 'nodeDown', node, incarnation: id(1) })

  beforeEach(() => {
    world = World.founded(5, 2)
    lease = world.lease()
  })

  afterEach(() => checkInvariants(world))

  it('add no cost when there are none', () => {
    stage()
    expect(world.ok(finish())).to.include({ durable: 3 })
  })

  it('block the commit of an upload staged earlier until its replicas are recounted', () => {
    stage('quorum')
    down('n1')
    world.refused(finish('quorum'), 'FENCED')
    recount(2)
    expect(world.ok(finish('quorum'))).to.include({ durable: 2 })
    expect(world.manifest(upload)).to.include({ losses: 0, counts: 0, durable: 2 })
  })

  it('block the commit when too few replicas are left', () => {
    stage()
    down('n1')
    recount(2)
    expect(world.refused(finish(), 'FENCED')).to.include('has 2 copies left, all needs 3')
    // A replica that returned, or that repair created.
    recount(3)
    expect(world.ok(finish())).to.include({ durable: 3 })
  })

  it('are counted cluster-wide when a whole disk becomes invalid', () => {
    const lossesOf = (event: () => void): number => {
      const before = world.losses
      event()
      return world.losses - before
    }
    stage()
    expect(
      lossesOf(() => world.register('n2', [id(0xd2)])),
      'the same process again',
    ).to.equal(0)
    expect(
      lossesOf(() => world.register('n2', [id(0xd2)], id(2))),
      'a restart',
    ).to.equal(1)
    expect(
      lossesOf(() => down('n3')),
      'a node that is down',
    ).to.equal(1)
    expect(
      lossesOf(() => world.register('n3', [id(0xd3)], id(2))),
      'one that is back',
    ).to.equal(0)
    const { generation } = world.disk(4)
    expect(lossesOf(() => world.ok({ kind: 'diskState', disk: 4, generation, state: 'failed' }))).to.equal(1)
  })

  it('are recorded on the upload that staged the chunk', () => {
    stage('quorum')
    const known = (): number | undefined => world.manifest(upload)?.durable
    change(lease, 1, 'corrupt')
    expect(known(), 'damage').to.equal(2)
    change(lease + 1, 2, 'missing')
    expect(known(), 'a copy that is gone, of another chunk').to.equal(2)
    change(lease, 1, 'missing')
    change(lease, 1, 'copied')
    change(lease, 2, 'copy-failed')
    expect(known(), 'what did not count, a new copy, and one that stays').to.equal(2)
    expect(world.ok(finish('quorum')), 'no count is due').to.include({ durable: 2 })
    change(lease, 3, 'corrupt')
    expect(known(), 'after the commit').to.equal(2)
  })

  it('do not affect other uploads, however many there are', () => {
    stage()
    const other = world.lease()
    const chunks = [world.acked(other, [1, 2, 3]), world.acked(other + 1, [1, 2, 3])]
    world.ok({ kind: 'commitChunks', commitId: id(8), lease: other, chunks, copies: 3, concern: 'all' })
    change(other, 1, 'corrupt')
    change(other + 1, 1, 'missing')
    expect(world.ok(finish())).to.include({ durable: 3 })
  })

  it('are tracked if they happen during a count, and earlier ones are not subtracted from its result', () => {
    stage('quorum')
    change(lease, 1, 'corrupt')
    change(lease, 2, 'corrupt')
    expect(world.refused(finish('quorum'), 'FENCED')).to.include('has 1 copies left')
    change(lease, 1, 'copied')
    change(lease, 2, 'copied')
    recount(3, () => change(lease + 9, 3, 'corrupt'))
    expect(world.manifest(upload)).to.include({ durable: 2 })
    expect(world.ok(finish('quorum'))).to.include({ durable: 2 })
  })

  it('are not tracked for a count that a newer one has replaced', () => {
    stage('quorum')
    down('n5')
    recount(3, () => {
      change(lease, 1, 'corrupt')
      change(lease, 2, 'corrupt')
      world.ok({ kind: 'beginRecount', manifest: upload })
    })
    world.refused(finish('quorum'), 'FENCED')
  })

  it('are recorded on one upload only: a chunk of another commit cannot be staged', () => {
    const { chunks } = page([1, 2, 3])
    const pin = { kind: 'commitChunks', commitId: id(8), lease, copies: 3, concern: 'all' } as const
    world.ok({ ...pin, chunks: chunks.slice(7, 8) })
    expect(world.refused(page([1, 2, 3]), 'CONFLICT')).to.include('belongs to another commit: use a fresh id')
  })

  it('are not cleared by a count that predates them', () => {
    stage()
    recount(3, () => down('n1'))
    world.refused(finish(), 'FENCED')
  })

  it('are cleared by new chunks with the same content, under any open lease', () => {
    stage()
    down('n1')
    const other = world.lease()
    const kept = page([], 'all')
    const fresh = { ...world.acked(other, [2, 3, 4]), root: kept.chunks[5]?.root ?? new Uint8Array(8) }
    const again = { ...kept, lease: other, chunks: kept.chunks.with(5, fresh) }
    world.ok(again)
    world.ok(again)
    expect(world.chunk(lease + 5)).to.include({ references: 0 })
    expect(world.chunk(other)).to.include({ references: 1 })
    expect(world.manifest(upload)).to.include({ lease: other, chunks: 514, size: 5140 })
    world.refused(finish('all', other), 'FENCED')
    recount(3)
    change(lease + 5, 2, 'corrupt')
    expect(world.manifest(upload), 'the old chunk is on no page').to.include({ durable: 3 })
    world.ok(finish('all', other))
    world.refused({ ...again, chunks: kept.chunks }, 'CONFLICT')
  })

  it('are not cleared by new chunks with too few replicas or different content', () => {
    stage()
    const kept = page([], 'all')
    const { root } = kept.chunks[0] ?? { root: new Uint8Array(8) }
    const withFirst = (disks: readonly number[], more = {}) => {
      const fresh = { ...world.acked(lease + 600, disks), root, ...more }
      return { ...kept, chunks: kept.chunks.with(0, fresh) }
    }
    world.refused(withFirst([2, 3]), 'FENCED')
    world.refused(withFirst([2, 3, 4], { root: new Uint8Array(8) }), 'CONFLICT')
    world.refused(withFirst([2, 3, 4], { length: 9 }), 'CONFLICT')
  })

  it('are unknown for an upload staged at version 1, which is counted once', () => {
    world = World.founded(5, 1)
    lease = world.lease()
    stage('quorum')
    down('n1')
    expect(world.losses).to.equal(0)
    world.ok({ kind: 'raiseVersion', version: 2 })
    world.refused(finish('quorum'), 'FENCED')
    recount(2)
    expect(world.ok(finish('quorum'))).to.include({ durable: 2 })
  })

  it('block nothing at version 1, as in that release', () => {
    world = World.founded(5, 1)
    lease = world.lease()
    stage()
    down('n1')
    expect(world.ok(finish())).to.include({ durable: 3 })
  })
})
