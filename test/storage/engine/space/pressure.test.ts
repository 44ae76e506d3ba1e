/** A disk that is short of space, on virtual time. */

import { expect } from 'chai'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import type { KvFactory } from '../../../../src/ports/kv.ts'
import { openReopeningDisk } from '../../../../src/storage/engine/recovery/reopening-disk.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { codeOf, failureOf } from '../../../support/outcomes.ts'
import { turns } from '../../../support/turns.ts'

const MiB = 1 << 20
const chunk = content(1, 28 * 1024)

function newWorld(bytesPerSecond = 64 * MiB): DiskWorld {
  const compaction = { liveRatio: 0.5, bytesPerSecond, idleMs: 1e12, roomBytes: 128 * 1024 }
  return new DiskWorld(1, { reserveBytes: 2 * MiB, headroomBytes: MiB, spaceWaitMs: 1000, compaction }, 16 * MiB)
}

/** Runs the clock in small steps until `work` has ended. */
async function run<T>(world: DiskWorld, work: Promise<T>): Promise<T> {
  const ended = work.then(
    () => true,
    () => true,
  )
  while ((await Promise.race([ended, turns(50)])) !== true) world.clock.advance(20)
  return work
}

async function fill(disk: DiskEngine, from = 1, freesSpace = false): Promise<number[]> {
  const ids: number[] = []
  for (let id = from; (await codeOf(put(disk, id, chunk, { freesSpace }))) === 'none'; id++) ids.push(id)
  return ids
}

describe('a disk under space pressure', () => {
  for (const every of [2, 31]) {
    it(`lets a put wait less than a second after one chunk in ${every} was deleted`, async () => {
      const world = newWorld()
      const disk = await world.open()
      const ids = await run(world, fill(disk))
      expect(disk.status().compactableBytes).to.be.below(chunk.length)
      await disk.delete(ids.filter((id) => id % every === 0))
      expect(disk.status().compactableBytes).to.be.above((0.7 * ids.length * chunk.length) / every)
      const startMs = world.clock.monotonicMs()
      await run(world, put(disk, 9000, chunk))
      expect(world.clock.monotonicMs() - startMs).to.be.below(1000)
      await disk.close()
    })
  }

  it('frees the space of a few deletes after it was restarted while full', async () => {
    const options = { extentBytes: 20 * MiB, reserveBytes: 28 * MiB, spaceWaitMs: 1000 }
    const world = new DiskWorld(1, options, 52 * MiB)
    const large = content(1, MiB)
    let disk = await world.open()
    for (let id = 1; (await codeOf(run(world, put(disk, id, large)))) === 'none'; id++);
    await disk.close()
    disk = await world.open()
    await disk.delete([1, 5, 9, 13])
    await run(world, put(disk, 9000, large))
    await disk.close()
  })

  it('asks for a retry only while compaction will make room', async () => {
    const world = newWorld(100_000)
    const disk = await world.open()
    const ids = await run(world, fill(disk))
    expect((await failureOf(put(disk, 9000, chunk))).details.retryAfterMs).to.equal(undefined)
    await disk.delete(ids.filter((id) => id % 2 === 0))
    const { code, details } = await failureOf(run(world, put(disk, 9000, chunk)))
    expect([code, details.retryAfterMs]).to.deep.equal(['NO_SPACE', 100])
    await disk.close()
  })

  it('does not call itself full to a put that waits for compaction when it closes', async () => {
    const world = newWorld(100_000)
    const disk = await world.open()
    const ids = await run(world, fill(disk))
    await disk.delete(ids.filter((id) => id % 2 === 0))
    const waiting = codeOf(put(disk, 9000, chunk))
    await turns(50)
    const [code] = await run(world, Promise.all([waiting, disk.close()]))
    expect(code).to.equal('SHUTTING_DOWN')
  })

  for (const file of ['new', 'reused']) {
    it(`does not report that it is full while it prepares a ${file} extent file`, async () => {
      const world = new DiskWorld(1, { extentBytes: 4 * MiB, reserveBytes: 4 * MiB }, 12 * MiB + 64 * 1024)
      const disk = await world.open()
      const large = content(1, MiB / 2)
      const fillExtent = async (from: number): Promise<void> => {
        for (let id = from; id < from + 8; id++) await put(disk, id, large)
      }
      if (file === 'reused') {
        await fillExtent(1)
        await disk.delete([1, 2, 3, 4, 5, 6, 7])
        await world.pass(10_000)
      }
      let isWriting = true
      const writing = fillExtent(11).finally(() => (isWriting = false))
      // Asks for space between any two I/Os, as another client would.
      const request = { id: 9000, length: 1.75 * MiB, lease: 0 }
      for (; isWriting; await turns(1)) {
        // Each request then sees the filesystem's current free space.
        world.clock.advance(1001)
        await disk.beginPut(request, new AbortController().signal).then(
          (writer) => writer.abort(),
          (error: StoreError) => expect(error.details.retryAfterMs, error.message).to.equal(100),
        )
      }
      await writing
      await disk.close()
    })
  }

  it('gives its headroom only to writes that free space, and can still compact when they have used it', async () => {
    const world = newWorld()
    const disk = await world.open()
    const ids = await run(world, fill(disk))
    const freeing = await run(world, fill(disk, 1000, true))
    expect(freeing.length * chunk.length).to.be.within(0.7 * MiB, 1.1 * MiB)
    await disk.delete(ids.filter((id) => id % 3 === 0))
    await world.until(() => disk.status().freeForNewBytes > chunk.length)
    await disk.close()
  })

  it('leaves the reserve of a meta node on its filesystem free', async () => {
    const world = newWorld()
    const disk = await world.open()
    disk.configure?.({ clusterVersion: 4, metaReserveBytes: 10 * MiB })
    expect(await run(world, fill(disk))).to.have.length.above(50)
    await run(world, fill(disk, 1000, true))
    expect((await world.extents.space()).free).to.be.above(10 * MiB)
    await disk.close()
  })

  for (const clusterVersion of [3, 4]) {
    it(`${clusterVersion < 4 ? 'keeps' : 'limits'} the index's copies of small chunks at cluster version ${clusterVersion}`, async () => {
      const world = newWorld()
      let disk = await world.open()
      disk.configure?.({ clusterVersion, metaReserveBytes: 0 })
      for (let id = 1; id <= 100; id++) await put(disk, id, content(id, 10_000))
      expect(await disk.verify(100)).to.equal('intact')
      const hasCopy: boolean[] = []
      for (const id of [1, 100])
        world.kv.tamper('index', indexKeys.chunk(id), ({ length }) => hasCopy.push(length > 10_000))
      expect(hasCopy).to.deep.equal([true, clusterVersion < 4])
      world.crash()
      disk = await world.open()
      for (let id = 1; id <= 100; id++) expect(Buffer.compare(await get(disk, id), content(id, 10_000))).to.equal(0)
      await disk.close()
    })
  }

  it('keeps the copies of small chunks in a replay, because a rollback to version 3 needs them', async () => {
    const world = newWorld()
    let disk = await world.open()
    for (let id = 1; id <= 100; id++) await put(disk, id, content(id, 10_000))
    world.crash()
    disk = await world.open()
    let valueBytes = 0
    world.kv.tamper('index', indexKeys.chunk(100), ({ length }) => (valueBytes = length))
    expect(valueBytes).to.be.above(10_000)
    await disk.close()
  })

  it('heals a small chunk without a copy in the index when only its record in the log is damaged', async () => {
    const world = newWorld()
    const disk = await world.open()
    disk.configure?.({ clusterVersion: 4, metaReserveBytes: 0 })
    for (let id = 1; id <= 70; id++) await put(disk, id, content(id, 10_000))
    const bytes = content(70, 10_000)
    const extent = Buffer.alloc(MiB)
    await (await world.extents.open(1)).read(extent, 0)
    world.extents.flip(1, extent.indexOf(bytes) - 1)
    expect(await disk.verify(70)).to.equal('intact')
    expect(disk.scrub().healed).to.equal(1)
    expect(Buffer.compare(await get(disk, 70), bytes)).to.equal(0)
    await disk.close()
  })
})

describe('a disk whose index ran out of space', () => {
  async function failedDisk(world: DiskWorld): Promise<DiskEngine> {
    const kv: KvFactory = {
      destroy: (name) => world.kv.destroy(name),
      open: async (name) => {
        const store = await world.kv.open(name)
        let hasFailed = false
        const batch: typeof store.batch = async (operations, options) => {
          hasFailed ||= (await world.extents.space()).free === 0
          if (hasFailed) throw new StoreError('NO_SPACE', 'write store: No space left on device')
          return store.batch(operations, options)
        }
        return { ...store, batch }
      },
    }
    const disk = await openReopeningDisk({ ...world.deps, kv }, world.options)
    for (const id of [1, 2]) await put(disk, id, chunk)
    world.extents.othersBytes += (await world.extents.space()).free
    await failureOf(put(disk, 3, chunk))
    expect(disk.status().state).to.equal('read-only')
    return disk
  }

  it('reopens with its ballast, deletes again, and asks to be reconciled', async () => {
    const world = newWorld()
    const disk = await failedDisk(world)
    await world.until(() => disk.status().state === 'ok')
    await disk.delete([1])
    expect(await disk.missing([1, 2])).to.deep.equal([1])
    expect(disk.status().unnamedLosses).to.equal(1)
    await disk.close()
  })

  it('serves reads until there is room to reopen', async () => {
    const world = newWorld()
    const disk = await failedDisk(world)
    world.extents.othersBytes += world.extents.ballastBytes
    world.extents.ballastBytes = 0
    await world.pass(30_000)
    expect(disk.status().state).to.equal('read-only')
    expect(Buffer.compare(await get(disk, 1), chunk)).to.equal(0)
    world.extents.othersBytes = 0
    await world.until(() => disk.status().state === 'ok')
    await put(disk, 4, chunk)
    await disk.close()
  })
})
