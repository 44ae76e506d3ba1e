/** A full disk recovers its free space automatically, whichever resource ran out. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import { limits } from '../../../../src/model/limits.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const mib = 1024 * 1024
const chunkBytes = 2 * mib
const compaction = { liveRatio: 0.5, bytesPerSecond: 1 << 30, idleMs: 1e12 }

/** True while meta sends no chunk here. */
function isFull(disk: DiskEngine): boolean {
  return disk.status().freeForNewBytes < limits.chunkBytesMax
}

/** Puts chunks until the disk is full, and returns their number. */
async function fill(disk: DiskEngine, from = 1): Promise<number> {
  let id = from
  for (; !isFull(disk); id++) await put(disk, id, content(id, chunkBytes))
  return id - from
}

describe('a full disk', () => {
  for (const punches of [true, false]) {
    it(`has space again when the last written chunks are deleted${punches ? '' : ', without hole punching'}`, async () => {
      const options = { extentBytes: 12 * mib, reserveBytes: 16 * mib, compaction }
      const world = new DiskWorld(1, options, 40 * mib)
      world.extents.punches = punches
      const disk = await world.open()
      const count = await fill(disk)
      const last = Array.from({ length: 4 }, (_, i) => count - i)
      await disk.delete(last)
      await world.until(() => !isFull(disk))
      const writes = world.faults.count('write')
      await world.pass(120_000)
      // The probe writes every five seconds.
      expect(world.faults.count('write') - writes).to.be.lessThan(32)
      for (let id = 1; id <= count; id++)
        if (!last.includes(id)) expect(await get(disk, id)).to.deep.equal(content(id, chunkBytes))
      await disk.close()
    })
  }

  it('has space again after deletes alone when it filled up while its extents were growing', async () => {
    const options = { extentBytes: 12 * mib, extentStepBytes: mib, reserveBytes: 16 * mib, compaction }
    const world = new DiskWorld(1, options, 48 * mib)
    world.extents.punches = false
    const disk = await world.open()
    const count = await fill(disk)
    expect(count).to.be.greaterThan(7)
    await disk.delete((await disk.list(1, 1e6, 1000)).ids.filter((id) => id % 4 !== 0))
    await world.until(() => !isFull(disk))
    await put(disk, 1000, content(1000, chunkBytes))
    expect(Buffer.compare(await get(disk, 4), content(4, chunkBytes))).to.equal(0)
    await disk.close()
  })

  it('regains its full capacity each time it is emptied, also after a restart', async () => {
    const options = { extentBytes: 12 * mib, reserveBytes: 16 * mib, compaction }
    const world = new DiskWorld(1, options, 32 * mib)
    let disk = await world.open()
    const count = await fill(disk)
    expect(count).to.be.greaterThan(2)
    for (let round = 1; round <= 3; round++) {
      await disk.delete((await disk.list(1, 1e6, 1000)).ids)
      if (round === 2) {
        await disk.close()
        disk = await world.open()
      }
      await world.until(() => !isFull(disk))
      expect(await fill(disk, round * 1000)).to.be.within(count - 1, count + 1)
    }
    await disk.close()
  })
})

describe('a disk whose filesystem refuses new files despite free space', () => {
  it('counts only the space in its existing files, reports why, and recovers when files can be created', async () => {
    const world = new DiskWorld(1, { extentBytes: 24 * mib, reserveBytes: mib, compaction }, 200 * mib)
    const disk = await world.open()
    await put(disk, 1, content(1, 1000))
    const { create } = world.extents
    world.extents.create = () => Promise.reject(new StoreError('NO_SPACE', 'make an extent: ENOSPC'))
    const count = await fill(disk, 2)
    expect(count).to.be.within(5, 12)
    expect(disk.status()).to.include({ state: 'ok' })
    expect(disk.status().reason).to.match(/no inodes are left, or a quota is used up/)
    await world.pass(60_000)
    expect(isFull(disk)).to.equal(true)
    Object.assign(world.extents, { create })
    await world.until(() => !isFull(disk))
    expect(disk.status()).to.include({ state: 'ok', reason: '' })
    await put(disk, 100, content(100, chunkBytes))
    await disk.close()
  })
})
