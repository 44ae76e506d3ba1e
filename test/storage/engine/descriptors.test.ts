/** A disk whose process temporarily runs out of file descriptors loses no data and needs no restart. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../support/disk/world.ts'
import { turns } from '../../support/turns.ts'
import { codeOf } from '../../support/outcomes.ts'

const cluster = 'a'.repeat(32)
const large = 26_000
/** Disables compaction and hole punching. */
const none = { liveRatio: 0, bytesPerSecond: 1 << 30, idleMs: 1e12 }

function lacking(): Promise<never> {
  return Promise.reject(Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' }))
}

/** Makes opening, renaming and removing extents fail until the returned function is called. */
function lackDescriptors({ extents }: DiskWorld): () => void {
  const { open, rename, remove } = extents
  Object.assign(extents, { open: lacking, rename: lacking, remove: lacking })
  return () => Object.assign(extents, { open, rename, remove })
}

/** LevelDB cannot create its next file. Its error gives the cause only in the message. */
function lackForIndex({ faults }: DiskWorld): () => void {
  const pass = faults.pass.bind(faults)
  faults.pass = (operation) =>
    operation === 'batch'
      ? Promise.reject(new StoreError('IO', 'write store index: IO error: index/000012.log: Too many open files'))
      : pass(operation)
  return () => Object.assign(faults, { pass })
}

async function run(world: DiskWorld, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 100) {
    world.clock.advance(100)
    await turns(8)
  }
}

/** Seven chunks in each extent, from 1 on. */
async function filled(chunks: number): Promise<{ world: DiskWorld; disk: DiskEngine }> {
  const world = new DiskWorld(1, { extentBytes: 256 * 1024, compaction: none })
  const disk = await world.open()
  for (let id = 1; id <= chunks; id++) await put(disk, id, content(id, large))
  return { world, disk }
}

describe('a disk without file descriptors', () => {
  it('reclaims its empty extents once descriptors are available', async () => {
    const { world, disk } = await filled(20)
    const restore = lackDescriptors(world)
    await disk.delete([1, 2, 3, 4, 5, 6, 7, 8, 9])
    await run(world, 5000)
    expect(world.extents.files.has(1)).to.equal(true)
    restore()
    await run(world, 2000)
    expect(world.extents.files.has(1)).to.equal(false)
    expect(disk.status()).to.include({ state: 'ok', chunks: 11 })
    for (let id = 100; id < 120; id++) await put(disk, id, content(id, large))
    for (const id of [10, 20, 100, 119]) expect(await get(disk, id)).to.deep.equal(content(id, large))
    await disk.close()
  })

  it('keeps the deletes in an empty extent until they are rewritten', async () => {
    const { world, disk } = await filled(9)
    // The delete of 1 lies in the second extent, its bytes in the first, which stays in use.
    await disk.delete([1])
    for (let id = 10; id <= 20; id++) await put(disk, id, content(id, large))
    await disk.close()
    const again = await world.open()
    const restore = lackDescriptors(world)
    await again.delete([8, 9, 10, 11, 12, 13, 14, 15, 16])
    await run(world, 10_000)
    restore()
    await run(world, 10_000)
    expect(world.extents.files.has(2)).to.equal(false)
    await again.close()
    world.kv.corrupt = true
    const rebuilt = await world.open()
    expect(rebuilt.rebuilt).to.equal(true)
    expect((await rebuilt.list(0, 17, 100)).ids).to.deep.equal([2, 3, 4, 5, 6, 7])
    await rebuilt.close()
  })

  it('does not fail when its identity cannot be written, and writes it on the next attempt', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await disk.adopt(cluster, 'n1')
    const { write } = world.files
    world.files.write = lacking
    expect(await codeOf(disk.adopt(cluster, 'n1', 5))).to.equal('OVERLOADED')
    expect([disk.status().state, disk.clusterIncarnation]).to.deep.equal(['ok', 1])
    world.files.write = write
    await disk.adopt(cluster, 'n1', 5)
    expect(disk.clusterIncarnation).to.equal(5)
    await disk.close()
  })

  it('waits when its index needs a descriptor, and is suspect until it gets one', async () => {
    const { world, disk } = await filled(2)
    const restore = lackForIndex(world)
    const putting = codeOf(put(disk, 3, content(3, large)))
    await run(world, 8000)
    expect(disk.status()).to.include({ state: 'suspect', chunks: 2 })
    restore()
    await run(world, 1000)
    expect(await putting).to.equal('none')
    await run(world, 61_000)
    expect(disk.status()).to.include({ state: 'ok', chunks: 3 })
    expect(await get(disk, 3)).to.deep.equal(content(3, large))
    await disk.close()
  })

  it('keeps an emptied extent until a flush of its index succeeds, and stays writable', async () => {
    const { world, disk } = await filled(16)
    const pass = world.faults.pass.bind(world.faults)
    world.faults.pass = (operation) => (operation === 'flush' ? lacking() : pass(operation))
    const [first] = await world.extents.list()
    for (let id = 1; id <= 7; id++) await disk.delete([id])
    await run(world, 3000)
    expect(await world.extents.list()).to.include(first)
    world.faults.pass = pass
    await run(world, 3000)
    expect(await world.extents.list()).not.to.include(first)
    expect(await codeOf(put(disk, 17, content(17, large)))).to.equal('none')
    await disk.close()
  })

  it('turns read-only until reopened, not failed, when its index gets no descriptor for a long time', async () => {
    const { world, disk } = await filled(2)
    const restore = lackForIndex(world)
    const putting = codeOf(put(disk, 3, content(3, large)))
    await run(world, 20_000)
    expect(await putting).to.equal('DISK_FAILED')
    restore()
    expect(disk.status().state).to.equal('read-only')
    expect(disk.status().reason).to.match(/writing the index: .*Too many open files/)
    expect(await get(disk, 1)).to.deep.equal(content(1, large))
    await disk.close()
    const again = await world.open()
    expect(again.status().state).to.equal('ok')
    await put(again, 4, content(4, large))
    await again.close()
  })

  it('is scrubbed once descriptors are available, and marks no suspect or extent as checked before that', async () => {
    const { world, disk: before } = await filled(20)
    await before.close()
    // No file but the last is open.
    const disk = await world.open()
    const found: number[] = []
    disk.onCorrupt((id) => found.push(id))
    const bytes = Buffer.from(world.extents.files.get(1)?.current ?? [])
    for (const id of [2, 5]) world.extents.flip(1, bytes.indexOf(content(id, 64)))
    const restore = lackDescriptors(world)
    disk.suspect(2)
    await run(world, 30_000)
    expect(disk.scrub().suspects).to.equal(1)
    restore()
    await run(world, 30_000)
    expect(found).to.include(2)
    await disk.close()

    const again = await world.open()
    again.onCorrupt((id) => found.push(id))
    const restoreAgain = lackDescriptors(world)
    again.startScrub()
    await run(world, 30_000)
    expect(again.scrub()).to.include({ state: 'running', scannedBytes: 0 })
    restoreAgain()
    await run(world, 60_000)
    expect(again.scrub()).to.include({ state: 'off', suspects: 0 })
    expect(found).to.include(5)
    await again.close()
  })
})
