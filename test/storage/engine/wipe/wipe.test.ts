/** After a wipe, no file of the disk has a byte of a deleted chunk, and every live chunk is intact. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import { limits } from '../../../../src/model/limits.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskOptions } from '../../../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { openRealDisk } from '../../../support/disk/real-engine.ts'
import { content, DiskWorld, get, put, seeded } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { until } from '../../../support/processes.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const mib = 2 ** 20
/** Compaction must not do the work by chance. */
const compaction = { liveRatio: 0.01, bytesPerSecond: 1 << 30, idleMs: 1e12 }
const bytesOf = (id: number): Uint8Array => content(id, id % 3 === 0 ? 40_000 : 700 + id)
const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i)

function newWorld(options: Partial<DiskOptions> = {}, capacityBytes?: number): DiskWorld {
  return new DiskWorld(1, { extentBytes: 256 * 1024, compaction, ...options }, capacityBytes)
}

/** In batches, so that small chunks share sectors. */
async function fill(disk: DiskEngine, ids: readonly number[]): Promise<void> {
  for (let at = 0; at < ids.length; at += 8)
    await Promise.all(ids.slice(at, at + 8).map((id) => put(disk, id, bytesOf(id))))
}

/** The chunks whose first, middle or last bytes are in a file. */
function foundIn(files: readonly Uint8Array[], ids: readonly number[]): number[] {
  const buffers = files.map((file) => Buffer.from(file.buffer, file.byteOffset, file.length))
  return ids.filter((id) => {
    const bytes = bytesOf(id)
    const pieces = [0, bytes.length >> 1, bytes.length - 16].map((at) => bytes.subarray(at, at + 16))
    return pieces.some((piece) => buffers.some((file) => file.includes(Buffer.from(piece))))
  })
}

const filesOf = ({ extents }: DiskWorld): Uint8Array[] => [...extents.files.values()].map(({ current }) => current)
const wipe = (world: DiskWorld, disk: DiskEngine, request = 'a'): Promise<void> =>
  world.until(() => disk.wipe(request) === 0)

async function expectIntact(disk: DiskEngine, ids: readonly number[]): Promise<void> {
  expect((await disk.list(0, 1e6, 4096)).ids).to.eql(ids)
  for (const id of ids) expect(await disk.verify(id), `chunk ${id}`).to.equal('intact')
}

function placeOf(world: DiskWorld, id: number): { extent: number; offset: number } {
  for (const [extent, { current }] of world.extents.files) {
    const offset = Buffer.from(current).indexOf(bytesOf(id).subarray(0, 16))
    if (offset >= 0) return { extent, offset }
  }
  throw new Error(`chunk ${id} is in no file`)
}

describe('the wipe of a disk', () => {
  const all = range(1, 48)
  const gone = all.filter((id) => id % 5 === 0 || id === 48)
  const live = all.filter((id) => !gone.includes(id))

  async function filled(world = newWorld()): Promise<{ world: DiskWorld; disk: DiskEngine }> {
    const disk = await world.open()
    await fill(disk, all)
    await disk.delete(gone)
    return { world, disk }
  }

  it('overwrites small and large chunks in sealed and open extents, and moves nothing', async () => {
    const { world, disk } = await filled()
    const places = live.map((id) => placeOf(world, id))
    expect(foundIn(filesOf(world), gone)).to.eql(gone)
    await wipe(world, disk)
    expect(foundIn(filesOf(world), gone)).to.eql([])
    expect(live.map((id) => placeOf(world, id))).to.eql(places)
    await disk.delete([1, 3])
    await wipe(world, disk, 'b')
    expect(foundIn(filesOf(world), [1, 3])).to.eql([])
    await disk.close()
    const rebuilt = await openDisk(world.deps, { ...world.options, rebuildIndex: true })
    await expectIntact(
      rebuilt,
      live.filter((id) => id !== 1 && id !== 3),
    )
    expect(await rebuilt.quarantined()).to.eql([])
    await rebuilt.close()
  })

  it('reaches free files, the old bytes of a reused file, and a copy that a move has left', async () => {
    const { world, disk } = await filled()
    await put(disk, 100, bytesOf(100))
    await fill(disk, range(101, 130))
    await put(disk, 100, bytesOf(100), { replace: true })
    await disk.delete([...all, 100])
    await world.pass(10_000)
    const newest = Math.max(...world.extents.files.keys())
    const later: number[] = []
    while (later.length === 0 || placeOf(world, later.at(-1)!).extent <= newest - 2) {
      later.push(201 + 3 * later.length)
      await fill(disk, later.slice(-1))
    }
    expect(foundIn(filesOf(world), all).length).to.be.above(10)
    await wipe(world, disk)
    expect(foundIn(filesOf(world), [...all, 100])).to.eql([])
    await expectIntact(disk, [...range(101, 130), ...later])
    await disk.close()
  })

  it('works beside a quarantined replica, and wipes one that was deleted', async () => {
    const { world, disk } = await filled()
    for (const id of [6, 9]) {
      const { extent, offset } = placeOf(world, id)
      world.extents.flip(extent, offset + 100)
      expect(await disk.verify(id)).to.equal('corrupt')
    }
    await disk.delete([9])
    await wipe(world, disk)
    expect(foundIn(filesOf(world), [6, 9, ...gone])).to.eql([6])
    await disk.close()
  })

  it('moves the live chunks out of a damaged extent, and removes its file', async () => {
    const { world, disk } = await filled()
    const { extent, offset } = placeOf(world, 12)
    for (const at of [20, 30]) world.extents.flip(extent, offset - 4096 + at)
    await wipe(world, disk)
    expect(world.extents.files.has(extent)).to.equal(false)
    expect(foundIn(filesOf(world), gone)).to.eql([])
    await expectIntact(disk, live)
    await disk.close()
  })

  it('keeps a chunk whose index record is lost, and reports no success', async () => {
    const { world, disk: first } = await filled()
    await first.close()
    world.kv.lose('index', indexKeys.chunk(12))
    const disk = await world.open()
    const attempt = (): Promise<string> => codeOf(Promise.resolve().then(() => expect(disk.wipe('a')).to.be.above(0)))
    await world.until(async () => (await attempt()) === 'CORRUPT')
    expect(foundIn(filesOf(world), [12])).to.eql([12])
    await disk.close()
  })

  it('waits for a read that began before the delete, and for no later one', async () => {
    const { world, disk } = await filled()
    const reader = await disk.openRead(6, 0, 0)
    await disk.delete([6])
    await world.pass(30_000, () => disk.wipe('a') === 0)
    expect(await reader.next()).to.eql(bytesOf(6))
    const later = await disk.openRead(3, 0, 0)
    reader.close()
    await wipe(world, disk)
    later.close()
    expect(foundIn(filesOf(world), [6])).to.eql([])
    await disk.close()
  })

  it('works on a full disk without holes', async () => {
    const world = newWorld({ extentBytes: 12 * mib, reserveBytes: 16 * mib }, 40 * mib)
    world.extents.punches = false
    const disk = await world.open()
    await fill(disk, [1, 2, 3])
    for (let id = 10; disk.status().freeForNewBytes >= limits.chunkBytesMax; id++) await put(disk, id, content(id, mib))
    world.extents.othersBytes = (await world.extents.space()).free - mib
    await disk.delete([1, 3])
    await wipe(world, disk)
    expect(foundIn(filesOf(world), [1, 2, 3])).to.eql([2])
    await disk.close()
  })

  it('keeps to the rate of compaction, and reads no unchanged extent again', async () => {
    const { world, disk } = await filled(newWorld({ compaction: { ...compaction, bytesPerSecond: 20_000 } }))
    const timeOf = async (request: string): Promise<number> => {
      const startMs = world.clock.monotonicMs()
      await wipe(world, disk, request)
      return world.clock.monotonicMs() - startMs
    }
    const firstMs = await timeOf('a')
    expect(firstMs).to.be.above(50_000)
    expect(await timeOf('b')).to.be.below(firstMs / 3)
    await disk.close()
  })

  it('loses nothing in a crash at any step, and ends after the restart', async () => {
    let step = 1
    for (let isDone = false; !isDone; step++) {
      const { world, disk: first } = await filled()
      const { faults } = world
      faults.stopAt = faults.total + step
      await world.until(() => faults.stopped || first.wipe('a') === 0)
      isDone = !faults.stopped
      world.crash(seeded(step))
      if (isDone) expect(foundIn(filesOf(world), gone)).to.eql([])
      const disk = await openDisk(world.deps, { ...world.options, rebuildIndex: step % 2 === 0 })
      await expectIntact(disk, live)
      await wipe(world, disk)
      expect(foundIn(filesOf(world), gone), `step ${step}`).to.eql([])
      await disk.close()
    }
    expect(step).to.be.above(10)
  })
})

describe('the wipe of a disk with real files', () => {
  const path = temporaryDirectory()
  const files = (): Uint8Array[] =>
    readdirSync(path(), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name)))

  for (const isRebuilt of [false, true]) {
    it(`leaves no copy in the log and the tables of ${isRebuilt ? 'a rebuilt' : 'the'} index`, async () => {
      let disk = await openRealDisk(path(), { compaction })
      await fill(disk, range(1, 20))
      await disk.delete([4, 6, 20])
      if (isRebuilt) {
        await disk.close()
        disk = await openRealDisk(path(), { compaction, rebuildIndex: true })
      }
      try {
        await until('the disk is wiped', () => disk.wipe('a') === 0)
        expect(foundIn(files(), [4, 5, 6, 20])).to.eql([5])
        expect(await get(disk, 5)).to.eql(bytesOf(5))
      } finally {
        await disk.close()
      }
    })
  }
})
