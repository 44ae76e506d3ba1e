/** An extent file that was missing during an index rebuild is put back. Its chunks are restored. */

import { expect } from 'chai'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const large = 40_000
const ids = Array.from({ length: 20 }, (_, i) => i + 1)
/** Stored while an extent is missing. */
const added = [100, 101, 102, 103]

function contentOf(id: number): Uint8Array {
  return content(id, id % 4 === 0 ? 500 : large)
}

async function filled(): Promise<DiskWorld> {
  const world = new DiskWorld(1, { extentBytes: 256 * 1024 })
  const disk = await world.open()
  for (const id of ids) await put(disk, id, contentOf(id))
  await disk.close()
  return world
}

/** Removes the files. Returns a function that restores them, unless their names are taken. */
function takeAway(world: DiskWorld, numbers: readonly number[]): () => void {
  const { files } = world.extents
  const taken = numbers.map((number) => [number, files.get(number)] as const)
  for (const number of numbers) files.delete(number)
  return () => {
    for (const [number, file] of taken) {
      expect(files.has(number), `extent ${number} has its name for itself`).to.equal(false)
      if (file !== undefined) files.set(number, file)
    }
  }
}

async function expectHeld(disk: DiskEngine, held: readonly number[]): Promise<void> {
  expect((await disk.list(0, 1000, 1000)).ids).to.deep.equal(held)
  for (const id of held) expect(await get(disk, id)).to.deep.equal(contentOf(id))
}

/** The extents that hold the log, in order. */
async function extentsOf(world: DiskWorld): Promise<number[]> {
  const isLog = (number: number): boolean => {
    const group = Buffer.from(world.extents.files.get(number)?.current.subarray(4096, 4112) ?? [])
    return group.toString('latin1', 0, 4) === 'HFGR' && Number(group.readBigUInt64BE(8)) === number
  }
  return (await world.extents.list()).filter(isLog)
}

async function spares(world: DiskWorld): Promise<number[]> {
  const log = await extentsOf(world)
  return (await world.extents.list()).filter((number) => !log.includes(number))
}

describe('an extent that returns after the index was rebuilt without it', () => {
  for (const [what, from, to] of [
    ['the first', 0, 1],
    ['one in the middle', 1, 2],
    ['the last', -1, undefined],
    ['the last two', -2, undefined],
    ['all but the last', 0, -1],
  ] as const) {
    for (const ends of ['closes', 'crashes'] as const) {
      it(`restores its chunks: ${what}, and the disk ${ends} before`, async () => {
        const world = await filled()
        const taken = (await extentsOf(world)).slice(from, to)
        // Nothing may be left that has a higher number.
        const putBack = takeAway(world, to === undefined ? [...taken, ...(await spares(world))] : taken)
        world.kv.corrupt = true
        let disk = await world.open()
        expect((await disk.list(0, 1000, 1000)).ids.length).to.be.lessThan(ids.length)
        // The first one fits where the log ends.
        for (const id of added) await put(disk, id, contentOf(id))
        if (ends === 'closes') await disk.close()
        else world.crash()
        putBack()
        for (let start = 0; start < 3; start++) {
          disk = await world.open()
          await expectHeld(disk, [...ids, ...added])
          await disk.close()
          // A rebuild from the log alone gives the same result.
          if (start === 1) world.kv.corrupt = true
        }
      })
    }
  }

  it('restores its chunks even if nothing was written between the rebuild and the next start', async () => {
    const world = await filled()
    const taken = (await extentsOf(world)).slice(-1)
    const putBack = takeAway(world, [...taken, ...(await spares(world))])
    world.kv.corrupt = true
    await (await world.open()).close()
    let disk = await world.open()
    for (const id of added) await put(disk, id, contentOf(id))
    await disk.close()
    putBack()
    disk = await world.open()
    await expectHeld(disk, [...ids, ...added])
    await disk.close()
  })

  it('is not confused with a free file that holds no part of the log', async () => {
    const world = await filled()
    const [first = 0] = await extentsOf(world)
    const header = world.extents.files.get(first)?.current.slice(0, 4096)
    let disk = await world.open()
    await disk.delete(ids.slice(0, 12))
    await world.until(() => !world.extents.files.has(first))
    await disk.close()
    await (await world.extents.create(first, 256 * 1024)).write(header ?? new Uint8Array(), 0)
    disk = await world.open()
    expect(disk.rebuilt).to.equal(false)
    expect(world.extents.files.has(first)).to.equal(false)
    await disk.close()
  })

  it('is not confused with a file whose last reader kept it from being recycled', async () => {
    const world = await filled()
    let disk = await world.open()
    const [first = 0, second = 0] = await extentsOf(world)
    const reader = await disk.openRead(1, 0, 0)
    await disk.delete(ids.slice(0, 12))
    await world.until(() => !world.extents.files.has(second))
    await disk.close()
    reader.close()
    expect(world.extents.files.has(first)).to.equal(true)
    disk = await world.open()
    expect(disk.rebuilt).to.equal(false)
    await expectHeld(disk, ids.slice(12))
    await disk.close()
  })
})
