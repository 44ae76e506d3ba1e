/** Extents and the ballast start small and grow with use. */

import { expect } from 'chai'
import { nextExtentBytes } from '../../../../src/core/chunk/extent-size.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { turns } from '../../../support/turns.ts'

const KiB = 1024
const MiB = 1024 * KiB
const step = 256 * KiB
/** A step holds one chunk. Steps this small need the difference for headers and tombstones. */
const chunkBytes = 228 * KiB

function newWorld(extentBytes = 16 * MiB): DiskWorld {
  return new DiskWorld(1, { extentBytes, extentStepBytes: step, reserveBytes: 384 * MiB })
}

async function sizesOf({ extents }: DiskWorld): Promise<number[]> {
  await turns(40)
  return [...extents.files.values()].map(({ current }) => current.length)
}

async function putRange(disk: DiskEngine, from: number, count: number): Promise<void> {
  for (let id = from; id < from + count; id++) await put(disk, id, content(id, chunkBytes))
}

async function expectRange(disk: DiskEngine, from: number, count: number): Promise<void> {
  for (let id = from; id < from + count; id++)
    expect(Buffer.compare(await get(disk, id), content(id, chunkBytes))).to.equal(0)
}

/** Like LevelDB's thread, the index answers some lookups at a time. Moves therefore reach the log in small groups. */
function answerInBatches({ kv }: DiskWorld): void {
  const open = kv.open.bind(kv)
  let waiting = 0
  kv.open = async (name) => {
    const store = await open(name)
    const read = store.get.bind(store)
    store.get = async (key) => {
      await turns(2 * Math.floor(waiting++ / 125))
      waiting--
      return read(key)
    }
    return store
  }
}

describe('the space that a disk takes', () => {
  it('stays below 1.1 bytes for each byte of 1 GiB with low preallocation', () => {
    const sizes = { extentBytes: 256 * MiB, extentStepBytes: 4 * MiB, hasLowPreallocation: true }
    let taken = 0
    for (let chunks = 0; chunks < 256;) {
      const size = nextExtentBytes(sizes, taken)
      taken += size
      chunks += Math.floor(size / (4 * MiB))
    }
    const [prepared, ballast] = [nextExtentBytes(sizes, taken), 16 * MiB]
    expect(taken + prepared + ballast).to.be.below(1.1 * 1024 * MiB)
  })

  it('stays within a third of its chunks and two small extents', async () => {
    const world = newWorld()
    const disk = await world.open()
    for (let count = 1; count <= 100; count++) {
      await putRange(disk, count, 1)
      const taken = (await sizesOf(world)).reduce((sum, size) => sum + size, 0)
      expect(taken, `${count} chunks`).to.be.at.most(((count * 4) / 3 + 10) * step)
    }
    expect(world.extents.ballastBytes).to.be.at.most(8 * MiB)
    await disk.close()
  })

  it('falls to its chunks and two small extents after deletes, although reads go on', async () => {
    const world = newWorld()
    const disk = await world.open()
    await putRange(disk, 1, 200)
    await disk.delete(Array.from({ length: 190 }, (_, i) => i + 1))
    for (let minute = 0; minute < 7; minute++) {
      await expectRange(disk, 200, 1)
      await world.pass(60_000)
    }
    expect((await sizesOf(world)).reduce((sum, size) => sum + size)).to.be.at.most((10 + 10) * step)
    const settled = [...world.extents.files.keys()]
    await world.pass(30_000)
    expect([...world.extents.files.keys()]).to.deep.equal(settled)
    await putRange(disk, 201, 10)
    world.crash()
    const again = await world.open()
    expect(again.status().chunks).to.equal(20)
    await expectRange(again, 191, 20)
    await again.close()
  })

  it('settles although moves of tiny chunks leave padding', async () => {
    const world = new DiskWorld(1, { extentBytes: 64 * KiB })
    answerInBatches(world)
    const disk = await world.open()
    for (let first = 1000; first < 3000; first += 25)
      await Promise.all(Array.from({ length: 25 }, (_, i) => put(disk, first + i, content(i, 32))))
    for (let id = 1; id <= 60; id++) await put(disk, id, content(id, 20 * KiB))
    await world.pass(420_000)
    const settled = [...world.extents.files.keys()]
    await world.pass(60_000)
    expect([...world.extents.files.keys()]).to.deep.equal(settled)
    await disk.close()
  })

  it('grows in extents that reach the configured size and never pass it', () => {
    const sizes = { extentBytes: 256 * MiB, extentStepBytes: 4 * MiB }
    const used = [0, 4.5 * MiB, 512 * MiB, 2048 * MiB, 2 ** 50]
    expect(used.map((bytes) => nextExtentBytes(sizes, bytes) / MiB)).to.deep.equal([4.5, 16.5, 64.5, 256, 256])
  })

  it('grows from its live bytes after a restart', async () => {
    const world = newWorld()
    const first = await world.open()
    await putRange(first, 1, 60)
    await first.close()
    const before = await sizesOf(world)
    const disk = await world.open()
    await putRange(disk, 61, 20)
    const added = (await sizesOf(world)).slice(before.length)
    expect(Math.min(...added)).to.be.within(6 * step, 16 * step)
    await disk.close()
  })

  it('grows to full extents when chunks are deleted as fast as they come', async () => {
    const world = newWorld(2 * MiB)
    const disk = await world.open()
    for (let id = 1; id <= 120; id++) {
      await putRange(disk, id, 1)
      await disk.delete([id])
      await world.pass(500)
    }
    expect(await sizesOf(world)).to.include(2 * MiB)
    await disk.close()
  })

  it('rejects a put with NO_SPACE at each step at which it cannot grow, and loses nothing', async () => {
    const world = newWorld()
    const { create } = world.extents
    const disk = await world.open()
    let id = 1
    for (let round = 0; round < 12; round++) {
      world.extents.create = () => Promise.reject(new StoreError('NO_SPACE', 'make an extent: ENOSPC'))
      let code = 'none'
      while ((code = await codeOf(putRange(disk, id, 1))) === 'none') id++
      expect([code, disk.status().state]).to.deep.equal(['NO_SPACE', 'ok'])
      Object.assign(world.extents, { create })
      await world.until(() => disk.status().reason === '')
      await putRange(disk, id++, 1)
    }
    world.crash()
    const again = await world.open()
    expect(again.status().chunks).to.equal(id - 1)
    await expectRange(again, 1, id - 1)
    await again.close()
  })

  it('includes a ballast that grows with the index, without waiting for a probe', async () => {
    const world = newWorld()
    const disk = await world.open()
    await put(disk, 1, content(1, 3))
    expect(world.extents.ballastBytes).to.equal(4 * MiB)
    for (let id = 2; id <= 200; id++) await put(disk, id, content(id, 16 * KiB))
    await turns(40)
    expect(world.extents.ballastBytes).to.equal(16 * MiB)
    await disk.close()
    world.extents.ballastBytes = 0
    const again = await world.open()
    await turns(40)
    expect(world.extents.ballastBytes).to.equal(16 * MiB)
    await again.close()
  })
})
