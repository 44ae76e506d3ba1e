/** The space usage that a disk inspection reports. */

import { expect } from 'chai'
import { inspectDisk } from '../../../../src/storage/engine/inspect/inspect.ts'
import { content, DiskWorld, put, testHasher } from '../../../support/disk/world.ts'

describe('inspection of a disk', () => {
  it('counts deleted bytes as dead, but not space that was never used', async () => {
    const world = new DiskWorld(1, { extentBytes: 2 << 20 })
    const disk = await world.open()
    for (const id of [1, 2]) await put(disk, id, content(id, 300_000))
    await disk.delete([1])
    await disk.close()
    const kv = await world.kv.open('index')
    const { files, extents } = world.deps
    const parts = { files, extents, kv, indexReason: '', sum: testHasher.sumInto.bind(testHasher) }
    const found = await inspectDisk(parts, { path: '/disk', payload: true })
    expect(found?.extents[0]?.deadBytes).to.be.within(300_000, 400_000)
  })
})
