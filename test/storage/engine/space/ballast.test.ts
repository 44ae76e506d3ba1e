/** Restarts of a disk on a filesystem that other programs have filled completely. */

import { expect } from 'chai'
import type { IndexChange } from '../../../../src/core/chunk/index-record.ts'
import type { Kv } from '../../../../src/ports/kv.ts'
import { ChunkIndex } from '../../../../src/storage/engine/index/chunk-index.ts'
import { rebuildIndex } from '../../../../src/storage/engine/recovery/rebuild.ts'
import { content, DiskWorld, get, put, testHasher } from '../../../support/disk/world.ts'
import { MemoryKvFactory } from '../../../support/fakes/memory-kv.ts'
import { codeOf } from '../../../support/outcomes.ts'

const MiB = 1 << 20
const bytes = 200_000

function newWorld(reserveBytes = 6 * MiB, extentBytes = MiB): DiskWorld {
  const world = new DiskWorld(1, { reserveBytes, extentBytes }, 20 * MiB)
  world.kv.freeBytes = async () => (await world.extents.space()).free
  return world
}

/** A closed disk with chunks 1 to 3. Other programs have since taken all free space. */
async function filledWorld(): Promise<DiskWorld> {
  const world = newWorld()
  const disk = await world.open()
  for (const id of [1, 2, 3]) await put(disk, id, content(id, bytes))
  await disk.close()
  await fill(world)
  return world
}

async function fill(world: DiskWorld): Promise<void> {
  world.extents.othersBytes += (await world.extents.space()).free
}

/** Removes the extents that hold nothing. */
async function removeSpares({ extents }: DiskWorld): Promise<void> {
  const [, ...spares] = await extents.list()
  for (const number of spares) await extents.remove(number)
}

describe('a disk without a free byte', () => {
  it('opens even if others take the space that it released: reads and deletes work, puts are rejected', async () => {
    const world = await filledWorld()
    for (let start = 1; start <= 3; start++) {
      const disk = await world.open()
      expect(Buffer.compare(await get(disk, 3), content(3, bytes)), `start ${start}`).to.equal(0)
      expect(await codeOf(put(disk, 9, content(9, bytes)))).to.equal('NO_SPACE')
      expect(disk.status()).to.include({ state: 'ok', freeForNewBytes: 0 })
      if (start < 3) await disk.delete([start])
      expect(await disk.missing([1, 2, 3])).to.deep.equal([1, 2].slice(0, start))
      await disk.close()
      await fill(world)
    }
  })

  it('accepts puts again when there is space, and restores its ballast', async () => {
    const world = await filledWorld()
    const disk = await world.open()
    expect(world.extents.ballastBytes).to.be.within(1, MiB / 2)
    world.extents.othersBytes = 0
    expect(await codeOf(put(disk, 9, content(9, bytes)))).to.equal('none')
    await world.until(() => world.extents.ballastBytes === MiB)
    expect(world.extents.ballastBytes).to.equal(MiB)
    await disk.close()
  })

  it('releases ballast for its index while running, and keeps some for the next start', async () => {
    const world = newWorld()
    const disk = await world.open()
    for (const left of [MiB / 2, MiB / 4]) {
      await fill(world)
      await world.until(() => world.extents.ballastBytes === left)
      expect(world.extents.ballastBytes).to.equal(left)
    }
    await fill(world)
    await world.pass(120_000)
    expect(world.extents.ballastBytes).to.equal(MiB / 4)
    await disk.close()
  })

  it('opens without ballast if an extent is empty, and otherwise says how much to free', async () => {
    const world = newWorld()
    const disk = await world.open()
    // More than half an extent, so the next one is preallocated.
    for (const id of [1, 2, 3, 4]) await put(disk, id, content(id, bytes))
    await disk.close()
    world.extents.ballastBytes = 0
    await fill(world)
    expect(await world.extents.list()).to.have.length(2)
    const again = await world.open()
    for (const id of [1, 2, 3, 4]) expect(Buffer.compare(await get(again, id), content(id, bytes))).to.equal(0)
    expect(again.status().state).to.equal('ok')
    await again.close()
    world.extents.ballastBytes = 0
    await removeSpares(world)
    await fill(world)
    const refused = await world.open().then(undefined, (error: unknown) => error)
    expect(refused).to.include({ code: 'NO_SPACE' })
    expect(String(refused)).to.match(/disk \/disk: its filesystem is full; free 64 MiB there and start again/)
    expect(await world.extents.list()).to.have.length(1)
  })

  it('does not rewrite unchanged index records at startup', async () => {
    const kv = await new MemoryKvFactory().open('index')
    const written: string[] = []
    const batch: Kv['batch'] = (operations, options) => {
      for (const { type, key } of operations) written.push(`${type} ${key[0]}`)
      return kv.batch(operations, options)
    }
    const index = new ChunkIndex({ ...kv, batch }, (bytes, out, at) => testHasher.sumInto(bytes, out, at))
    const change = (key: number, value?: number): IndexChange =>
      value === undefined
        ? { type: 'del', key: Uint8Array.of(key) }
        : { type: 'put', key: Uint8Array.of(key), value: Uint8Array.of(value) }
    const changes = [change(1, 7), change(2, 7), change(1), change(3, 7), change(3, 8)]
    await index.applyAgain(changes)
    await index.applyAgain(changes)
    expect(written).to.deep.equal(['put 2', 'put 3'])
    await index.applyAgain([change(2), change(3, 8), change(3, 7), change(1, 7)])
    expect(written.splice(2)).to.deep.equal(['del 2', 'put 3', 'put 1'])
  })

  it('can rebuild its index with all its chunks', async () => {
    const world = await filledWorld()
    const report = await rebuildIndex(world.deps, world.options)
    expect(report).to.include({ chunks: 3, chunksBefore: 3 })
  })

  it('keeps its old index if that cannot be opened before a rebuild', async () => {
    const world = await filledWorld()
    world.extents.ballastBytes = 0
    await removeSpares(world)
    await fill(world)
    expect(await codeOf(rebuildIndex(world.deps, world.options))).to.equal('NO_SPACE')
    expect(world.files.contents.has('index-rebuild')).to.equal(false)
  })

  it('rejects puts despite space in its extents, until the space of deleted chunks is reclaimed', async () => {
    const world = newWorld(2 * MiB, 4 * MiB)
    const disk = await world.open()
    // Two extents and a part of a third one.
    const ids = Array.from({ length: 45 }, (_, i) => i + 1)
    for (const id of ids) await put(disk, id, content(id, bytes))
    await fill(world)
    await world.until(() => disk.status().freeForNewBytes === 0)
    expect(await codeOf(put(disk, 900, content(900, bytes)))).to.equal('NO_SPACE')
    await disk.delete(ids.slice(0, 40))
    await world.until(() => disk.status().freeForNewBytes > MiB)
    expect(await codeOf(put(disk, 900, content(900, bytes)))).to.equal('none')
    await disk.close()
  })

  it('loses no chunk capacity to its ballast', async () => {
    const world = newWorld()
    const disk = await world.open()
    const { freeForNewBytes } = disk.status()
    await world.until(() => world.extents.ballastBytes === MiB)
    await world.pass(120_000, () => disk.status().freeForNewBytes !== freeForNewBytes)
    expect(disk.status()).to.include({ freeForNewBytes })
    expect(world.extents.ballastBytes).to.equal(MiB)
    await disk.close()
  })
})
