/** New chunks wait in memory for a shared index write, and are visible meanwhile. */

import { expect } from 'chai'
import { indexKeys, numberOfKey } from '../../../../src/core/chunk/keyspace.ts'
import { BufferedRecords } from '../../../../src/storage/engine/index/buffered-records.ts'
import { content, DiskWorld, get, put, seeded } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'

const small = content(1, 2000)

async function start() {
  const world = new DiskWorld(1, { indexBufferBytes: 10_000 })
  const disk = await world.open()
  const before = world.faults.count('batch')
  for (const id of [3, 1, 2]) await put(disk, id, small)
  return { world, disk, writes: () => world.faults.count('batch') - before }
}

describe('buffered index records', () => {
  it('are read and listed without a write, and are written when the buffer is full or the log is idle', async () => {
    const { world, disk, writes } = await start()
    expect(await get(disk, 2)).to.deep.equal(small)
    expect(await disk.missing([1, 3, 4])).to.deep.equal([4])
    expect(await disk.list(0, 100, 2)).to.deep.equal({ ids: [1, 2], until: 3 })
    expect(writes()).to.equal(0)
    for (const id of [4, 5, 6]) await put(disk, id, small)
    expect(writes()).to.equal(1)
    await world.pass(3000)
    expect(writes()).to.equal(2)
    await disk.close()
  })

  it('come back from the log after a crash, unless they were deleted', async () => {
    const { world, disk } = await start()
    await disk.delete([2])
    await put(disk, 4, small)
    expect(await disk.missing([1, 2, 3, 4])).to.deep.equal([2])
    world.crash()
    const again = await world.open()
    expect(await again.missing([1, 2, 3, 4])).to.deep.equal([2])
    await again.close()
  })

  it('are written before a checkpoint that covers them', async () => {
    const { world, disk } = await start()
    const large = [10, 11, 12, 13, 14, 15]
    for (const id of large) await put(disk, id, content(id, 400_000))
    await world.pass(500)
    // The emptied extent asks for a checkpoint in one second, which is between two watermarks.
    await disk.delete([1, 2, 3, ...large])
    await world.pass(500)
    await put(disk, 20, small)
    const flushes = world.faults.count('flush')
    world.clock.advance(500)
    await turns(20)
    expect(world.faults.count('flush')).to.be.above(flushes)
    world.crash()
    const again = await world.open()
    expect(await get(again, 20)).to.deep.equal(small)
    await again.close()
  })

  it('merge with stored records in scans of any range, direction and limit', async () => {
    const random = seeded(7)
    const below = (bound: number): number => Math.floor(random() * bound)
    for (let round = 0; round < 200; round++) {
      const records = new BufferedRecords(await new DiskWorld().kv.open('index'))
      const model = new Map<number, number>()
      for (let step = 0; step < 10; step++) {
        const id = below(12)
        records.add({ type: 'put', key: indexKeys.chunk(id), value: Uint8Array.of(step) })
        model.set(id, step)
        if (random() < 0.2) await records.write([])
      }
      const [from, to, limit, reverse] = [below(4), 8 + below(5), 1 + below(8), random() < 0.5]
      const range = { gte: indexKeys.chunk(from), lt: indexKeys.chunk(to), limit, reverse }
      const found = []
      for await (const { key, value } of records.iterate(range)) found.push([numberOfKey(key), value[0]])
      const all = [...model].filter(([id]) => id >= from && id < to).sort(([a], [b]) => (reverse ? b - a : a - b))
      expect(found).to.deep.equal(all.slice(0, limit))
    }
  })
})
