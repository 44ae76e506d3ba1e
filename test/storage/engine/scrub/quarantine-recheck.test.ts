/** Chunks quarantined as unreadable or missing are restored once they can be read. No other chunk is restored. */

import { expect } from 'chai'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'

const largeBytes = 200_000
const minuteMs = 60_000

async function during<T>(world: DiskWorld, work: Promise<T>): Promise<T> {
  let over = false
  const end = (): void => void (over = true)
  work.then(end, end)
  await world.until(() => over)
  return work
}

async function isHeld(disk: DiskEngine, id: number): Promise<boolean> {
  return (await disk.missing([id])).length === 0
}

/** A disk with chunk 1, which went into quarantine because extents cannot be read. */
async function unreadable(): Promise<{ world: DiskWorld; disk: DiskEngine }> {
  const world = new DiskWorld()
  const disk = await world.open()
  await put(disk, 1, content(1, largeBytes))
  // Extent 0 is the probe, whose errors would fail the disk.
  world.faults.failRead = (extent) => extent > 0
  expect(await during(world, codeOf(get(disk, 1)))).to.equal('CORRUPT')
  expect(await codeOf(get(disk, 1))).to.equal('NOT_FOUND')
  return { world, disk }
}

describe('quarantine recheck', () => {
  it('restores a chunk once it is readable, requests reconciliation of the disk, and frees the old location', async () => {
    const { world, disk } = await unreadable()
    await world.pass(minuteMs)
    expect(await codeOf(get(disk, 1))).to.equal('NOT_FOUND')
    expect(disk.status().unnamedLosses).to.equal(0)
    world.faults.failRead = undefined
    await world.until(() => isHeld(disk, 1))
    expect(await get(disk, 1)).to.deep.equal(content(1, largeBytes))
    await world.until(() => disk.status().unnamedLosses === 1)
    const { liveBytes, chunks } = disk.status()
    expect(chunks).to.equal(1)
    expect(liveBytes).to.be.lessThan(largeBytes + 2 * 4096)
    await disk.close()
  })

  it('backs off on a location that stays bad, unless readers request it', async () => {
    const { world, disk } = await unreadable()
    let reads = 0
    // Extent 0 is the probe.
    world.faults.failRead = (extent) => extent > 0 && reads++ >= 0
    await world.pass(60 * minuteMs)
    // Each recheck reads twice.
    expect(reads).to.be.within(10, 30)
    reads = 0
    await world.pass(10 * minuteMs)
    expect(reads).to.be.lessThan(3)
    world.faults.failRead = undefined
    expect(await codeOf(get(disk, 1))).to.equal('NOT_FOUND')
    await world.pass(11_000)
    expect(await get(disk, 1)).to.deep.equal(content(1, largeBytes))
    await disk.close()
  })

  for (const rebuildIndex of [false, true]) {
    it(`keeps a restored chunk after a crash${rebuildIndex ? ' and a rebuild of the index' : ''}`, async () => {
      const { world, disk } = await unreadable()
      world.faults.failRead = undefined
      await world.until(() => isHeld(disk, 1))
      const { liveBytes } = disk.status()
      world.crash(() => 0.99)
      if (rebuildIndex) world.kv.corrupt = true
      const again = await world.open()
      expect(await get(again, 1)).to.deep.equal(content(1, largeBytes))
      expect(again.status()).to.include({ liveBytes, chunks: 1 })
      await again.delete([1])
      expect(again.status()).to.include({ liveBytes: 0, chunks: 0 })
      await again.close()
    })
  }

  it('restores the chunks of an extent that was missing at one start, at the next start', async () => {
    const world = new DiskWorld()
    let disk = await world.open()
    for (let id = 1; id <= 12; id++) await put(disk, id, content(id, largeBytes))
    await disk.close()
    const file = world.extents.files.get(2)
    if (file === undefined) throw new Error('the disk has a second extent')
    world.extents.files.delete(2)
    disk = await world.open()
    const ids = Array.from({ length: 12 }, (_, i) => i + 1)
    const lost = await disk.missing(ids)
    expect(lost.length).to.be.greaterThan(2)
    // What was deleted or replaced meanwhile must not come back.
    const [deleted = 0, replaced = 0] = lost
    await disk.delete([deleted])
    await put(disk, replaced, content(99, largeBytes), { replace: true })
    await world.pass(minuteMs)
    await disk.close()
    world.extents.files.set(2, file)
    disk = await world.open()
    await world.until(async () => (await disk.missing(ids)).length === 1)
    await world.pass(minuteMs)
    expect(await disk.missing(ids)).to.deep.equal([deleted])
    for (const id of ids.filter((one) => one !== deleted))
      expect(await get(disk, id)).to.deep.equal(content(id === replaced ? 99 : id, largeBytes))
    await disk.close()
  })

  it('leaves corrupt chunks in quarantine, and rechecks them in the next scrub pass', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await put(disk, 1, content(1, largeBytes))
    const at = Buffer.from(world.extents.files.get(1)?.current ?? []).indexOf(content(1, 64))
    world.extents.flip(1, at)
    expect(await codeOf(get(disk, 1))).to.equal('CORRUPT')
    await world.pass(10 * minuteMs)
    expect(await isHeld(disk, 1)).to.equal(false)
    world.extents.flip(1, at)
    await world.pass(10 * minuteMs)
    expect(await isHeld(disk, 1)).to.equal(false)
    disk.startScrub()
    await world.until(() => isHeld(disk, 1))
    expect(await get(disk, 1)).to.deep.equal(content(1, largeBytes))
    await disk.close()
  })
})
