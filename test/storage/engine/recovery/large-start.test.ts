/** A start examines few of a disk's extents, and still serves no damage in the others. */

import { expect } from 'chai'
import type { ExtentFiles } from '../../../../src/ports/extents.ts'
import { readOpenMarker } from '../../../../src/storage/engine/index/open-marker.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { examinedAtStart } from '../../../../src/storage/engine/recovery/extent-sizes.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put, testHasher } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'

const bytes = content(1, 50_000)
const compaction = { liveRatio: 0, bytesPerSecond: 1, idleMs: 1e9, punchBytes: 1e9 }

async function filled(extents: number): Promise<{ world: DiskWorld; disk: DiskEngine }> {
  const world = new DiskWorld(1, { extentBytes: 256 * 1024, compaction })
  const disk = await world.open()
  for (let id = 1; id <= 4 * extents; id++) await put(disk, id, bytes)
  return { world, disk }
}

describe('the start of a disk with many extents', () => {
  it('examines only the newest files, after a clean stop and after a crash', async () => {
    const { world, disk } = await filled(2 * examinedAtStart)
    await disk.close()
    for (const isClean of [true, false]) {
      const { deps } = world
      const touched = new Set<number>()
      const note = (number: number): number => (touched.add(number), number)
      const extents: ExtentFiles = {
        ...deps.extents,
        sizeOf: (number) => deps.extents.sizeOf(note(number)),
        open: (number) => deps.extents.open(note(number)),
      }
      const again = await openDisk({ ...deps, extents }, world.options)
      expect(again.clean).to.equal(isClean)
      expect(touched.size).to.be.within(examinedAtStart, examinedAtStart + 8)
      expect(await get(again, 1)).to.deep.equal(bytes)
      world.crash()
    }
  })

  it('finds the dead bytes of old extents in the background', async () => {
    const { world, disk } = await filled(examinedAtStart + 8)
    await disk.delete([1, 2, 3, 5, 6, 7])
    await disk.close()
    const again = await world.open()
    const before = again.status().reclaimableBytes
    await world.pass(1000)
    expect(again.status().reclaimableBytes - before).to.be.at.least(2 * bytes.length)
  })

  it('reports a missing old extent at once, and serves nothing from a truncated one', async () => {
    const { world, disk } = await filled(examinedAtStart + 8)
    await disk.close()
    await world.deps.extents.remove(1)
    for (const extent of [2, 3]) world.extents.files.get(extent)?.truncate(8192)
    const again = await world.open()
    expect(await again.quarantined()).to.deep.equal([1, 2, 3, 4])
    expect(await codeOf(get(again, 5))).to.equal('CORRUPT')
    await world.until(async () => (await again.quarantined()).length === 12)
  })

  it('finds truncated full extents without a read, and scans the index once for all', async () => {
    const world = new DiskWorld(1, { extentBytes: 2 << 20, compaction })
    const [old, quarter] = [await world.open(), content(1, 495_000)]
    for (let id = 1; id <= 80; id++) await put(old, id, quarter)
    await old.close()
    // Small extents make the first twenty old at little cost.
    const [disk, half] = [
      await openDisk(world.deps, { ...world.options, extentBytes: 256 * 1024 }),
      content(1, 125_000),
    ]
    for (let id = 100; id < 140 + examinedAtStart; id++) await put(disk, id, half)
    await disk.close()
    world.extents.files.get(1)?.truncate(8192)
    // This file loses its headers too.
    world.extents.files.get(20)?.truncate(10)
    const { deps } = world
    const scanned = 'extents are missing or cut off'
    const errors: string[] = []
    const log = Object.assign(Object.create(deps.log) as typeof deps.log, {
      error: (line: string) => errors.push(line),
    })
    const again = await openDisk({ ...deps, log }, world.options)
    await deps.extents.remove(2)
    await world.pass(20_000, () => errors.includes(scanned))
    expect(await again.quarantined()).to.deep.equal([1, 2, 3, 4, 5, 6, 7, 8, 77, 78, 79, 80])
    expect(errors.filter((line) => line === scanned)).to.have.length(1)
  })

  it('does not take crashes after long runs for a crash loop', async () => {
    const world = new DiskWorld(1, { indexBufferBytes: 1 << 20, probeMs: 1e9 })
    for (let id = 1; id <= 2; id++) {
      const disk = await world.open()
      world.clock.advance(600_000)
      await put(disk, id, bytes)
      const marker = await readOpenMarker(world.files, (...args) => testHasher.sumInto(...args))
      expect(marker.crashes).to.equal(1)
      world.crash(() => 0)
    }
  })
})
