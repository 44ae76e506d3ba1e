/** Compaction under faults: an index that lost a record, and hole punching that fails. */

import { expect } from 'chai'
import { equalBytes } from '../../../../src/base/bytes.ts'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'

const large = 26_000
const compaction = { liveRatio: 0.5, bytesPerSecond: 1 << 30, idleMs: 60_000, punchBytes: 16_384 }

async function filled(): Promise<{ world: DiskWorld; disk: DiskEngine }> {
  const world = new DiskWorld(1, { extentBytes: 256 * 1024, compaction })
  const disk = await world.open()
  for (let id = 1; id <= 24; id++) await put(disk, id, content(id, large))
  return { world, disk }
}

async function idle(world: DiskWorld): Promise<void> {
  for (let i = 0; i < 40; i++) {
    world.clock.advance(3000)
    await turns(30)
  }
}

describe('compaction faults', () => {
  it('keeps a chunk that the index lost until the index is rebuilt, and asks meta to reconcile the disk', async () => {
    const { world, disk } = await filled()
    world.kv.lose('index', indexKeys.chunk(3))
    await disk.delete([1, 2, 4, 5, 6])
    await idle(world)
    expect(disk.status().unnamedLosses).to.equal(1)
    await disk.close()
    const again = await world.open()
    expect(again.rebuilt).to.equal(true)
    expect((await again.list(0, 100, 100)).ids).to.deep.equal([3, ...Array.from({ length: 18 }, (_, i) => 7 + i)])
    expect(await get(again, 3)).to.deep.equal(content(3, large))
    await again.close()
  })

  it('reclaims deleted chunks next to quarantined bytes, and keeps the quarantined bytes', async () => {
    const { world, disk } = await filled()
    const blocks = world.extents.files.get(1)
    const at = Buffer.from(blocks?.current ?? []).indexOf(content(3, 64))
    world.extents.flip(1, at + 100)
    expect(await disk.verify(3)).to.equal('corrupt')
    const rotten = blocks?.current.slice(at, at + large)
    // Repaired on the same disk. The corrupt bytes are kept as long as the chunk exists.
    await put(disk, 3, content(3, large))
    await disk.delete([1, 2, 4, 5, 6, 7])
    await idle(world)
    const { liveBytes, reclaimableBytes, chunks } = disk.status()
    expect(reclaimableBytes).to.be.lessThan(liveBytes / 10)
    expect(await world.extents.holesOf(1)).to.be.greaterThan(5 * large)
    await disk.close()
    world.kv.corrupt = true
    const rebuilt = await world.open()
    expect(rebuilt.status()).to.include({ liveBytes, chunks })
    expect(await get(rebuilt, 3)).to.deep.equal(content(3, large))
    expect(blocks?.current.slice(at, at + large)).to.deep.equal(rotten)
    await rebuilt.delete([3])
    await idle(world)
    expect(world.extents.files.has(1)).to.equal(false)
    await rebuilt.close()
  })

  it('reclaims a chunk deleted during a read when the reader finishes, even if nothing else changes', async () => {
    const { world, disk } = await filled()
    const reader = await disk.openRead(1, 0, 0)
    await disk.delete([1, 2, 4])
    // Long enough for compaction to stop waiting for the reader.
    await idle(world)
    await idle(world)
    expect(await world.extents.holesOf(1)).to.equal(0)
    expect(await reader.next()).to.deep.equal(content(1, large))
    reader.close()
    await idle(world)
    expect(await world.extents.holesOf(1)).to.be.greaterThan(3 * large)
    await disk.close()
  })

  it('frees nothing twice when deletes of the same chunks abort for lack of process resources', async () => {
    const world = new DiskWorld(1, { extentBytes: 256 * 1024, compaction })
    const disk = await world.open()
    for (let id = 1; id <= 16; id++) await put(disk, id, content(id, large))
    await put(disk, 200, content(200, large))
    // Chunks 1 and 2 are all that is left in their extent.
    await disk.delete([3, 4, 5, 6, 7, 8])
    world.faults.failLookup = (key) => {
      if (!equalBytes(key, indexKeys.chunk(200))) return false
      throw Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
    }
    // Enough chunks that the bad one is looked up while the first one's record is in flight.
    const ids = [1, ...Array.from({ length: 64 }, (_, i) => 101 + i), 200]
    const ends = await Promise.allSettled([disk.delete(ids), disk.delete(ids)])
    expect(ends.map(({ status }) => status)).to.deep.equal(['rejected', 'rejected'])
    await idle(world)
    expect(await get(disk, 2)).to.deep.equal(content(2, large))
    expect(disk.status()).to.include({ state: 'ok', chunks: 10 })
    await disk.close()
  })

  it('moves chunks when hole punching fails', async () => {
    const { world, disk } = await filled()
    world.extents.punch = () => Promise.reject(new StoreError('IO', 'give a part back: operation not permitted'))
    await disk.delete([3, 5, 12, 14])
    await idle(world)
    const { liveBytes, reclaimableBytes } = disk.status()
    expect(reclaimableBytes).to.be.lessThan(liveBytes / 10)
    await disk.close()
  })
})
