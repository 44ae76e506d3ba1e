/** The log keeps all that an index rebuild needs when extents are recycled after a restart or a crash. */

import { expect } from 'chai'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const large = 40_000
/** Too large to fit after four large chunks, so the log rolls over to another extent. */
const larger = 100_000

async function idsOf(disk: DiskEngine): Promise<number[]> {
  return (await disk.list(0, 1000, 1000)).ids
}

/** Opens the disk with an index rebuilt from the log. */
async function rebuilt(world: DiskWorld): Promise<DiskEngine> {
  world.kv.corrupt = true
  const disk = await world.open()
  expect(disk.rebuilt).to.equal(true)
  return disk
}

describe('a rebuild of the index after extents were recycled', () => {
  for (const restarts of [true, false]) {
    const when = restarts ? 'and a restart' : 'which came before any closing watermark'
    it(`has the chunk that was acknowledged last, in an extent of its own, before a crash ${when}`, async () => {
      const world = new DiskWorld(1, { extentBytes: 256 * 1024, idleMs: 1e9 })
      let disk = await world.open()
      for (const id of [1, 2, 3, 4, 5]) await put(disk, id, content(id, large))
      for (const id of [6, 7]) await put(disk, id, content(id, larger))
      // The notes are in the same extent as the chunks, so none has to be rewritten.
      await disk.delete([6, 7])
      await put(disk, 8, content(8, larger))
      expect([...world.extents.files.keys()].slice(0, 3)).to.deep.equal([1, 2, 3])
      if (restarts) {
        world.crash(() => 0)
        disk = await world.open()
      }
      await world.until(() => !world.extents.files.has(2))
      if (restarts) await disk.close()
      else world.crash(() => 0)

      disk = await rebuilt(world)
      expect(await idsOf(disk)).to.deep.equal([1, 2, 3, 4, 5, 8])
      expect(await get(disk, 8)).to.deep.equal(content(8, larger))
      await disk.close()
    })
  }

  it('distinguishes corruption from a torn write in the last acknowledged data before a crash, and keeps what follows', async () => {
    const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
    let disk = await world.open()
    // Written together, so that no group records another as synced.
    await Promise.all([1, 2, 3].map((id) => put(disk, id, content(id, large))))
    world.crash(() => 0)

    disk = await world.open()
    await disk.close()
    world.extents.flip(1, 8192 + 5)
    disk = await rebuilt(world)
    expect(await idsOf(disk)).to.deep.equal([1, 2, 3])
    const found = await Promise.all([1, 2, 3].map((id) => disk.verify(id)))
    expect(found.sort()).to.deep.equal(['corrupt', 'intact', 'intact'])
    await disk.close()
  })

  for (const how of ['deleted', 'quarantined'] as const) {
    it(`keeps a chunk ${how} if that was recorded in the extent that was active at a restart`, async () => {
      const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
      let disk = await world.open()
      for (const id of [1, 2, 3, 4, 5]) await put(disk, id, content(id, large))
      await put(disk, 6, content(6, larger))
      if (how === 'deleted') await disk.delete([1])
      else {
        world.extents.flip(1, 8192 + 5)
        expect(await disk.verify(1)).to.equal('corrupt')
      }
      await disk.close()

      disk = await world.open()
      for (const id of [7, 8]) await put(disk, id, content(id, larger))
      await disk.delete([6, 7])
      await world.until(() => !world.extents.files.has(2))
      await disk.close()
      disk = await rebuilt(world)
      expect(await idsOf(disk)).to.deep.equal([2, 3, 4, 5, 8])
      expect(await disk.quarantined([1])).to.deep.equal(how === 'deleted' ? [] : [1])
      await disk.close()
    })
  }
})
