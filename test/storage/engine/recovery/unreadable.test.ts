/** A disk with unreadable sectors still starts, and keeps all data outside them. */

import { expect } from 'chai'
import { equalBytes } from '../../../../src/base/bytes.ts'
import { indexKeys, isQuarantineKey } from '../../../../src/core/chunk/keyspace.ts'
import type { KvOperation } from '../../../../src/ports/kv.ts'
import { inspectDisk } from '../../../../src/storage/engine/inspect/inspect.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put, testHasher } from '../../../support/disk/world.ts'
import { turn } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const largeBytes = 300_000
/** The log size of a large chunk: header and payload, in whole sectors. */
const groupBytes = 75 * 4096

/** Advances time until `work` is done, because failed reads are retried after a delay. */
async function through<T>(world: DiskWorld, work: Promise<T>): Promise<T> {
  let over = false
  const done = work.finally(() => (over = true))
  done.catch(() => undefined)
  while (!over) {
    world.clock.advance(100)
    await turn()
  }
  return done
}

async function filled(end: 'stop' | 'crash'): Promise<DiskWorld> {
  const world = new DiskWorld(1, { extentBytes: 2 << 20 })
  const disk = await world.open()
  for (let id = 1; id <= 4; id++) await put(disk, id, content(id, largeBytes))
  await put(disk, 5, content(5, 500))
  if (end === 'stop') await disk.close()
  else world.crash(() => 1)
  return world
}

function spoil(world: DiskWorld, ...sectors: readonly number[]): void {
  world.faults.failRead = (_, offset, length) => sectors.some((at) => offset <= at && at < offset + length)
}

describe('unreadable sectors at startup', () => {
  for (const rebuilt of [false, true]) {
    it(`lose only the chunks in them ${rebuilt ? 'when the index is rebuilt' : 'after a crash'}`, async () => {
      const world = await filled('crash')
      world.kv.corrupt = rebuilt
      const payloadOf2 = 4096 + groupBytes + 4096
      const headOf3 = 4096 + 2 * groupBytes
      spoil(world, payloadOf2, headOf3)
      const disk = await through(world, world.open())
      expect(disk.rebuilt).to.equal(rebuilt)
      for (const id of [1, 4]) expect(await get(disk, id)).to.deep.equal(content(id, largeBytes))
      expect(await get(disk, 5)).to.deep.equal(content(5, 500))
      expect(await through(world, codeOf(get(disk, 2)))).to.equal('CORRUPT')
      expect(await disk.missing([1, 2, 3, 4, 5])).to.deep.equal([2, 3])
      await through(world, disk.close())
    })
  }

  it('lose nothing after a clean stop if they are where the log continues', async () => {
    const world = await filled('stop')
    // After the small chunk and the mark that closes the log.
    spoil(world, 4096 + 4 * groupBytes + 2 * 4096)
    const disk = await through(world, world.open())
    for (let id = 1; id <= 4; id++) expect(await get(disk, id)).to.deep.equal(content(id, largeBytes))
    await put(disk, 6, content(6, 500))
    await through(world, disk.close())
  })

  it('do not abort an inspection, which lists them', async () => {
    const world = await filled('stop')
    spoil(world, 0, 4096 + groupBytes + 4096)
    const kv = await world.kv.open('index')
    const { files, extents } = world.deps
    const parts = { files, extents, kv, indexReason: '', sum: testHasher.sumInto.bind(testHasher) }
    const found = await inspectDisk(parts, { path: '/disk', payload: true })
    expect(found?.findings).to.deep.equal(['chunk 0000000000000002: it cannot be read: EIO: i/o error, read'])
    expect(found?.notes.join()).to.contain('extent 1: one of the two copies of its header is damaged')
    expect(found?.chunks.verified).to.equal(4)
  })

  it('abort the start when there are too many', async () => {
    const world = await filled('crash')
    world.faults.failRead = (_, offset) => offset >= 4096 + groupBytes
    expect(await through(world, codeOf(world.open()))).to.match(/EIO/)
  })
})

describe('transient read errors at startup', () => {
  const ids = [1, 2, 3, 4, 5, 6]
  const log = 1

  /** Kills the process after chunk 6. The index is from the previous stop, or missing. */
  async function killed(index: 'old' | 'gone'): Promise<DiskWorld> {
    const world = await filled('stop')
    const before = await entriesOf(world)
    await put(await world.open(), 6, content(6, largeBytes))
    world.crash(() => 0)
    await world.kv.destroy('index')
    if (index === 'gone') return world
    const kv = await world.kv.open('index')
    await kv.batch(before, { sync: true })
    await kv.close()
    return world
  }

  async function entriesOf(world: DiskWorld): Promise<KvOperation[]> {
    const kv = await world.kv.open('index')
    const entries: KvOperation[] = []
    for await (const { key, value } of kv.iterate({})) entries.push({ type: 'put', key, value })
    await kv.close()
    return entries
  }

  async function expectAll(disk: DiskEngine): Promise<void> {
    for (const id of ids) expect(await get(disk, id)).to.deep.equal(content(id, id === 5 ? 500 : largeBytes))
    expect(disk.status().chunks).to.equal(ids.length)
  }

  /** Reads of the extent that `isBad` selects fail for the given time. */
  function failing(world: DiskWorld, ms: number, isBad: (offset: number, end: number) => boolean): void {
    const untilMs = world.clock.monotonicMs() + ms
    world.faults.failRead = (extent, offset, length) =>
      extent === log && isBad(offset, offset + length) && world.clock.monotonicMs() < untilMs
  }

  const isHeader = (offset: number): boolean => offset === 0 || offset === (2 << 20) - 4096
  for (const index of ['old', 'gone'] as const) {
    it(`lose nothing if they hit the headers of an extent, and the index is ${index}`, async () => {
      const world = await killed(index)
      failing(world, 2000, isHeader)
      const disk = await through(world, world.open())
      await expectAll(disk)
      await disk.close()
    })

    it(`keep the disk closed and unchanged while no header can be read, and the index is ${index}`, async () => {
      const world = await killed(index)
      failing(world, Number.POSITIVE_INFINITY, isHeader)
      const opening = through(world, world.open())
      expect(await codeOf(opening)).to.equal('IO')
      await opening.catch((error: Error) => expect(error.message).to.match(/^the header of extent 1 cannot be read/))
      world.faults.failRead = undefined
      const disk = await world.open()
      await expectAll(disk)
      await disk.close()
    })

    it(`lose nothing if they hit the last written data, and the index is ${index}`, async () => {
      // After the small chunk and the mark that closes the log: a header and a payload.
      const last = 4096 + 4 * groupBytes + 2 * 4096
      for (const place of [last, last + 3 * 4096]) {
        for (const ms of [500, 2500]) {
          const world = await killed(index)
          failing(world, ms, (offset, end) => offset <= place && place < end)
          const disk = await through(world, world.open())
          await expectAll(disk)
          await disk.close()
        }
      }
    })
  }
})

describe('a part of the index that cannot be read', () => {
  it('makes the scrub skip only the chunks in that part', async () => {
    const world = new DiskWorld(1, {
      extentBytes: 1 << 20,
      compaction: { liveRatio: 0, bytesPerSecond: 1, idleMs: 1e12 },
    })
    const disk = await world.open()
    const told: number[] = []
    disk.onCorrupt((id) => told.push(id))
    for (let id = 1; id <= 9; id++) await put(disk, id, content(id, largeBytes))
    const blocks = Buffer.from(world.extents.files.get(3)?.current ?? [])
    world.extents.flip(3, blocks.indexOf(content(8, 64)))
    world.faults.failLookup = (key) => equalBytes(key, indexKeys.chunk(2))
    disk.startScrub()
    await through(world, scrubbed(disk))
    expect(told).to.deep.equal([8])
    expect(disk.scrub().notes.join()).to.contain('extent 1: what the index has of chunk 0000000000000002')
    await disk.close()
  })
})

describe('an extent that does not open', () => {
  /** Six large chunks in each extent, and a small one in the first. */
  async function closedWorld(on = false): Promise<{ world: DiskWorld; disk: DiskEngine }> {
    const scrub = { on, periodMs: 1e12, rateMin: 1, rateMax: 1 << 30 }
    const world = new DiskWorld(1, { extentBytes: 2 << 20, scrub })
    const before = await world.open()
    await put(before, 50, content(50, 500))
    for (let id = 1; id <= 8; id++) await put(before, id, content(id, largeBytes))
    // The next pass is not due for years.
    if (on) await world.until(() => before.scrub().state === 'resting')
    await before.close()
    world.extents.denied.add(1)
    return { world, disk: await through(world, world.open()) }
  }

  it('is found by the scrub: its chunks are unavailable until it opens again, and then all are restored', async () => {
    const { world, disk } = await closedWorld()
    const told = new Map<number, string>()
    disk.onCorrupt((id, finding) => told.set(id, finding))
    disk.startScrub()
    await through(world, scrubbed(disk))
    const lost = [...told.keys()].sort((a, b) => a - b)
    expect(lost).to.deep.equal([1, 2, 3, 4, 5, 6])
    expect(told.get(1)).to.equal('its extent 1 cannot be opened: EACCES: permission denied, open extent 1')
    expect(await disk.missing([...lost, 50])).to.deep.equal(lost)
    expect(await get(disk, 50)).to.deep.equal(content(50, 500))
    world.extents.denied.clear()
    await world.until(async () => (await disk.missing(lost)).length === 0)
    for (const id of lost) expect(await get(disk, id)).to.deep.equal(content(id, largeBytes))
    await disk.close()
  })

  it('is found soon after startup when the process lacks permission to open it', async () => {
    const { world, disk } = await closedWorld(true)
    await world.pass(60_000)
    expect(await disk.missing([1, 2, 3, 4, 5, 6, 7, 8])).to.deep.equal([1, 2, 3, 4, 5, 6])
    await disk.close()
  })

  it('also has no available chunks when a later release created it', async () => {
    const { world, disk } = await closedWorld()
    world.extents.denied.clear()
    const header = world.extents.files.get(1)?.current.subarray(0, 72) ?? new Uint8Array(72)
    header[11] = 2
    testHasher.sumInto(header.subarray(0, 64), header, 64)
    expect(await through(world, disk.verify(1))).to.equal('corrupt')
    expect(await through(world, codeOf(get(disk, 2)))).to.equal('CORRUPT')
    expect(await disk.missing([1, 2, 3])).to.deep.equal([1, 2])
    await disk.close()
  })

  it('sends a reader to another replica, and is not reused when all its chunks are deleted', async () => {
    const { world, disk } = await closedWorld()
    expect(await through(world, codeOf(get(disk, 1)))).to.equal('CORRUPT')
    expect(await through(world, disk.verify(2))).to.equal('corrupt')
    await disk.delete([1, 2, 3, 4, 5, 6, 50])
    await world.until(() => !world.extents.files.has(1))
    for (let id = 10; id < 24; id++) await through(world, put(disk, id, content(id, largeBytes)))
    expect(disk.status()).to.include({ state: 'ok', chunks: 16 })
    await disk.close()
  })
})

describe('a delete of many chunks', () => {
  it('deletes the rest when the index is unreadable for some chunks, and reports those', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    for (let id = 1; id <= 5; id++) await put(disk, id, content(id, 40_000))
    world.extents.flip(1, Buffer.from(world.extents.files.get(1)?.current ?? []).indexOf(content(4, 64)))
    expect(await codeOf(get(disk, 4))).to.equal('CORRUPT')
    world.faults.failLookup = (key) => equalBytes(key, indexKeys.chunk(2)) || isQuarantineKey(key)
    expect(await disk.delete([1, 2, 3, 4, 99])).to.deep.equal([2, 4])
    world.faults.failLookup = undefined
    expect((await disk.list(0, 100, 100)).ids).to.deep.equal([2, 5])
    expect(await disk.delete([2, 4])).to.deep.equal([])
    expect(disk.status()).to.include({ chunks: 1, state: 'ok' })
    await disk.close()
  })
})

async function scrubbed(disk: DiskEngine): Promise<void> {
  for (let turns = 0; disk.scrub().state === 'running' || disk.scrub().suspects > 0; turns++) {
    if (turns > 20_000) throw new Error(`the pass did not end: ${JSON.stringify(disk.scrub())}`)
    await turn()
  }
}
