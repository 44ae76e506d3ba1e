/**
 * Notes are log records that only hide data elsewhere: deletes and quarantines. Compaction rewrites a note as long as
 * its target exists. The rewriting must stop on a disk that receives no writes.
 */

import { expect } from 'chai'
import { getU64 } from '../../../../src/base/bytes.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, put } from '../../../support/disk/world.ts'

const extentBytes = 128 * 1024
const large = 20_000
const larger = 60_000
const tiny = 10
/** This many chunks, with their records, fill an extent beside a large chunk. */
const tinyMany = 1200
const compaction = { liveRatio: 0.5, bytesPerSecond: 1 << 30, idleMs: 60_000 }
const finding = 'does not match its checksum'

/** Corrupts a large chunk and lets the disk detect it. */
async function rot(world: DiskWorld, disk: DiskEngine, id: number): Promise<void> {
  const start = content(id, large).subarray(0, 64)
  for (const [number, { current }] of world.extents.files) {
    const at = Buffer.from(current.buffer).indexOf(start)
    if (at >= 0) world.extents.flip(number, at)
  }
  expect(await disk.verify(id)).to.equal('corrupt')
}

const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, i) => from + i)

/** Creates extents that each hold a quarantined chunk and deleted small ones. Returns the quarantined ids. */
async function pinned(world: DiskWorld, disk: DiskEngine, extents: number): Promise<number[]> {
  const corrupt: number[] = []
  const gone: number[] = []
  for (let id = 1; corrupt.length < extents; id += tinyMany + 1) {
    await put(disk, id, content(id, large))
    corrupt.push(id)
    const small = range(id + 1, tinyMany)
    await Promise.all(small.map((one) => put(disk, one, content(one, tiny))))
    gone.push(...small)
  }
  await world.pass(2000)
  for (const id of corrupt) await rot(world, disk, id)
  await disk.delete(gone)
  return corrupt
}

/** A snapshot of all extent files. */
function logOf(world: DiskWorld): Buffer {
  return Buffer.concat([...world.extents.files.values()].map(({ current }) => current))
}

/** Counts the quarantine notes in the extents in use. */
function quarantineNotes(world: DiskWorld): number {
  let notes = 0
  for (const [number, { current }] of world.extents.files) {
    // The header of a free file names another number.
    if (getU64(current, 16) === number)
      notes += Buffer.from(current.buffer).toString('latin1').split(finding).length - 1
  }
  return notes
}

describe('notes in the log', () => {
  it('are not rewritten endlessly on an idle disk, and disappear with their target', async () => {
    const world = new DiskWorld(1, { extentBytes, compaction })
    const disk = await world.open()
    const corrupt = await pinned(world, disk, 6)
    await Promise.all(range(100_001, 60).map((id) => put(disk, id, content(id, 12_000))))
    await world.pass(5 * compaction.idleMs)
    const before = logOf(world)
    await world.pass(5 * compaction.idleMs)
    expect(Buffer.compare(logOf(world), before), 'the log of a disk at rest').to.equal(0)

    await disk.delete(corrupt)
    await world.pass(5 * compaction.idleMs)
    const { liveBytes, reclaimableBytes } = disk.status()
    expect(reclaimableBytes).to.be.lessThan(liveBytes / 10)
    await disk.close()
  })

  it('are reduced to one per quarantined location, however often crashes duplicated them', async () => {
    const world = new DiskWorld(1, { extentBytes, compaction })
    let disk = await world.open()
    await put(disk, 1, content(1, large))
    for (const id of [2, 3, 4]) await put(disk, id, content(id, larger))
    await rot(world, disk, 1)
    await put(disk, 5, content(5, larger))
    // The extent with the note is empty. The note is rewritten, and power fails before the extent is released.
    await disk.delete([3, 4])
    for (let notes = 2; notes <= 4; notes++) {
      await world.until(() => quarantineNotes(world) === notes)
      world.crash(() => 0)
      disk = await world.open()
    }
    await disk.delete([5])
    for (const id of [6, 7]) await put(disk, id, content(id, larger))
    await world.pass(2 * compaction.idleMs)
    expect(quarantineNotes(world)).to.equal(1)
    await disk.close()
  })
})
