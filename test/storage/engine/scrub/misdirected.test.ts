/**
 * A misdirected write: the disk acknowledges a write but puts it at the wrong offset. The new data is missing and the
 * old data there is overwritten, yet each looks valid by itself. No reader may get a wrong byte of either.
 */

import { expect } from 'chai'
import { content, DiskWorld, get, put, seeded } from '../../../support/disk/world.ts'

const count = 24
const sector = 4096

const bytesOf = (id: number): Uint8Array => content(id, id % 3 === 0 ? 1000 : 30_000 + 4096 * id)

/** Moves some log sectors over others, in the page cache and on disk, and zeroes their original location. */
function misdirect(world: DiskWorld, random: () => number): void {
  const extent = world.extents.files.get(1)
  if (extent === undefined) throw new Error('the disk has an extent')
  const sectors = 150
  const length = sector * (1 + Math.floor(random() * 8))
  const from = sector * (1 + Math.floor(random() * sectors))
  const to = sector * (1 + Math.floor(random() * sectors))
  const written = extent.current.slice(from, from + length)
  extent.current.fill(0, from, from + length)
  extent.current.set(written, to)
}

describe('a misdirected write', () => {
  for (const restarts of [false, true]) {
    it(`gives no reader a wrong byte ${restarts ? 'after a start' : 'while the disk is open'}`, async () => {
      let refused = 0
      for (let seed = 1; seed <= 20; seed++) {
        const world = new DiskWorld(seed)
        let disk = await world.open()
        for (let id = 1; id <= count; id++) await put(disk, id, bytesOf(id))
        misdirect(world, seeded(seed))
        if (restarts) {
          await disk.close()
          disk = await world.open()
        }
        for (let id = 1; id <= count; id++) {
          const read = await get(disk, id).catch(() => undefined)
          if (read === undefined) refused++
          else expect(Buffer.compare(read, bytesOf(id)), `chunk ${id} of seed ${seed}`).to.equal(0)
        }
        await disk.close()
      }
      expect(refused).to.be.greaterThan(20)
    })
  }
})
