/** A dropped log tail stays dropped, even when no record is left of where the log continued. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import type { ExtentFile } from '../../../../src/ports/extents.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turn } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const large = 40_000
const groupSectors = 11

describe('a dropped log tail', () => {
  it('from a crash does not return when the index is rebuilt after the next extent is gone', async () => {
    const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
    let disk = await world.open()
    for (let id = 1; id <= 3; id++) await put(disk, id, content(id, large))
    // Two groups are written and not synced. The first one is lost, the second, other bytes for chunk 1, is whole.
    world.faults.stopAt = world.faults.total + 3
    const stopped = world.faults.whenStopped()
    for (const id of [2, 1]) put(disk, id, content(9, large), { replace: true }).catch(() => undefined)
    await stopped
    expect(world.extents.files.get(1)?.dirty.size).to.equal(2 * groupSectors)
    let sectors = 0
    world.crash(() => (sectors++ < groupSectors ? 1 : 0))

    disk = await world.open()
    expect(await get(disk, 1)).to.deep.equal(content(1, large))
    await goOnAndRebuild(world, disk)
  })

  for (const restarts of [false, true]) {
    const when = restarts ? 'and the disk is opened again' : 'in the same life'
    it(`does not return either if it was rolled back on a full filesystem, ${when}`, async () => {
      const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
      const filesystem = { full: false }
      let disk = await openOn(world, filesystem)
      for (let id = 1; id <= 3; id++) await put(disk, id, content(id, large))
      // Of two groups the first does not fit; the second, other bytes for chunk 1, is written.
      filesystem.full = true
      const codes = [2, 1].map((id) => codeOf(put(disk, id, content(9, large), { replace: true })))
      expect(await Promise.all(codes)).to.deep.equal(['NO_SPACE', 'NO_SPACE'])
      if (restarts) {
        await disk.close()
        disk = await world.open()
      }
      await goOnAndRebuild(world, disk)
    })
  }

  it('is not mistaken after a crash for the successor of the write that replaced it, which would leak an extent', async () => {
    const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
    const filesystem = { full: false }
    let disk = await openOn(world, filesystem)
    // The last one lies in the second extent.
    for (let id = 1; id <= 6; id++) await put(disk, id, content(id, large))
    filesystem.full = true
    const codes = [3, 2].map((id) => codeOf(put(disk, id, content(id, large), { replace: true })))
    expect(await Promise.all(codes)).to.deep.equal(['NO_SPACE', 'NO_SPACE'])
    // The same put again. Its group has the size of the rejected one, and is followed by the group that was written.
    await put(disk, 2, content(2, large), { replace: true })
    world.crash(() => 0)
    disk = await world.open()
    await disk.delete([1, 2, 3, 4, 5, 6])
    expect(disk.status()).to.include({ chunks: 0, liveBytes: 0 })
    await disk.close()
  })
})

/** The test disk, on a filesystem that rejects the next write when `full` is set. */
function openOn(world: DiskWorld, filesystem: { full: boolean }): Promise<DiskEngine> {
  const { deps } = world
  const filling = (file: ExtentFile): ExtentFile => ({
    ...file,
    write: async (bytes, offset) => {
      if (!filesystem.full) return file.write(bytes, offset)
      filesystem.full = false
      throw new StoreError('NO_SPACE', 'ENOSPC: no space left on device')
    },
  })
  const extents = { ...deps.extents, open: async (number: number) => filling(await deps.extents.open(number)) }
  return openDisk({ ...deps, extents }, world.options)
}

/** Moves the log past this extent and the next, recycles the next, and loses the index. Chunks 1 to 3 must survive. */
async function goOnAndRebuild(world: DiskWorld, disk: DiskEngine): Promise<void> {
  // Too large for the remaining space, so the log rolls over to another extent, which is emptied and recycled.
  for (const id of [6, 7, 8]) await put(disk, id, content(id, 100_000))
  const next = [...world.extents.files.keys()][1] ?? 0
  await disk.delete([6, 7])
  for (let i = 0; i < 400 && world.extents.files.has(next); i++) {
    if (i % 20 === 0) world.clock.advance(1000)
    await turn()
  }
  expect(world.extents.files.has(next)).to.equal(false)
  await disk.close()

  world.kv.corrupt = true
  const rebuilt = await world.open()
  expect(rebuilt.rebuilt).to.equal(true)
  expect((await rebuilt.list(0, 100, 100)).ids).to.deep.equal([1, 2, 3, 8])
  for (let id = 1; id <= 3; id++) expect(await get(rebuilt, id)).to.deep.equal(content(id, large))
  await rebuilt.close()
}
