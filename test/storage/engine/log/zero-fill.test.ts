/** Small appends overwrite zeros that an earlier append has written, so that each needs one flush of the device. */

import { expect } from 'chai'
import { concatBytes } from '../../../../src/base/bytes.ts'
import type { ExtentFile } from '../../../../src/ports/extents.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const extentBytes = 4 << 20

async function openCounted(world: DiskWorld, overwritesInPlace = true) {
  const counts = { intoNewSpace: 0, bytes: 0 }
  const counted = (file: ExtentFile): ExtentFile => {
    let writtenEnd = 0
    file.writeSynced = async (pieces, offset) => {
      const bytes = concatBytes(pieces)
      if (offset + bytes.length > writtenEnd) counts.intoNewSpace++
      writtenEnd = Math.max(writtenEnd, offset + bytes.length)
      counts.bytes += bytes.length
      await file.write(bytes, offset)
      return 'unsynced'
    }
    return file
  }
  const { deps } = world
  const extents = {
    ...deps.extents,
    overwritesInPlace,
    open: async (number: number) => counted(await deps.extents.open(number)),
  }
  return { counts, disk: await openDisk({ ...deps, extents }, world.options) }
}

describe('disk engine, zeros ahead of small appends', () => {
  it('lets most of them overwrite, also across extents, and loses none in a crash', async () => {
    const world = new DiskWorld(1, { extentBytes })
    const { disk, counts } = await openCounted(world)
    const ids = Array.from({ length: 800 }, (_, i) => i + 1)
    for (const id of ids) await put(disk, id, content(id, 4096))
    expect(counts.intoNewSpace).to.be.within(1, ids.length / 6)
    world.crash()
    const again = await world.open()
    for (const id of ids) expect(Buffer.compare(await get(again, id), content(id, 4096))).to.equal(0)
    await again.close()
  })

  it('writes none between large appends', async () => {
    const { disk, counts } = await openCounted(new DiskWorld(1, { extentBytes }))
    for (let id = 1; id <= 40; id++) await put(disk, id, content(id, id % 2 === 0 ? 4096 : 65_536))
    expect(counts.bytes).to.equal(20 * (8192 + 69_632))
    await disk.close()
  })

  it('writes none on a copy-on-write filesystem', async () => {
    const { disk, counts } = await openCounted(new DiskWorld(1, { extentBytes }), false)
    for (let id = 1; id <= 40; id++) await put(disk, id, content(id, 4096))
    expect(counts.bytes).to.equal(40 * 8192)
    await disk.close()
  })

  it('writes none on a disk without room for another extent', async () => {
    const { disk, counts } = await openCounted(new DiskWorld(1, { extentBytes }, 1.5 * extentBytes))
    for (let id = 1; id <= 40; id++) await put(disk, id, content(id, 4096))
    expect(counts.bytes).to.equal(40 * 8192)
    await disk.close()
  })
})
