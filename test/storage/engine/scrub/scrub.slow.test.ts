/** The disk scrub over in-memory ports: what it detects, what it ignores, its rate, and where it resumes. */

import { expect } from 'chai'
import { decodeChunkRecord, encodeChunkRecord } from '../../../../src/core/chunk/index-record.ts'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put, seeded, testHasher } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const large = 100_000
const dayMs = 24 * 60 * 60 * 1000
/** Extents stay as they are. */
const none = { liveRatio: 0, bytesPerSecond: 1, idleMs: 1e12 }
const week = { periodMs: 7 * dayMs, rateMin: 1 << 20, rateMax: 128 << 20 }

/** Lets the scrub run for `ms` of the world's time, in steps of `stepMs`. */
async function run(world: DiskWorld, ms: number, stepMs = 20): Promise<void> {
  for (let at = 0; at < ms; at += stepMs) {
    world.clock.advance(stepMs)
    await turns(4)
  }
}

/** Runs a whole pass at the maximum rate. */
async function pass(world: DiskWorld, disk: DiskEngine): Promise<void> {
  const before = disk.scrub().pass
  disk.startScrub()
  for (let round = 0; round < 5000; round++) {
    world.clock.advance(20)
    await turns(4)
    const { state, pass: now, suspects } = disk.scrub()
    if (now > before && state !== 'running' && suspects === 0) return
  }
  throw new Error(`the pass did not end: ${JSON.stringify(disk.scrub())}`)
}

interface Filled {
  readonly world: DiskWorld
  readonly disk: DiskEngine
  readonly findings: string[]
}

/** Chunks 1 to 30 over several extents; every third one is large. The last extents are still written. */
async function filled(seed = 1): Promise<Filled> {
  const world = new DiskWorld(seed, { extentBytes: 1 << 20, compaction: none })
  const disk = await world.open()
  const findings: string[] = []
  disk.onCorrupt((id, finding) => findings.push(`${id}: ${finding}`))
  for (let id = 1; id <= 60; id++) await put(disk, id, content(id, id % 3 === 0 ? large : 700 + id))
  return { world, disk, findings }
}

describe('scrub', () => {
  it('reads all live data, finds nothing on an intact disk, and reports its progress', async () => {
    const { world, disk, findings } = await filled()
    expect(disk.scrub()).to.include({ state: 'off', pass: 0, finishedMs: 0, direct: false })
    await disk.delete([1, 3, 30])
    await put(disk, 6, content(6, large), { replace: true })
    await pass(world, disk)
    const { scannedBytes, totalBytes, finishedMs, pass: number, debtSeconds, notes } = disk.scrub()
    expect(findings).to.deep.equal([])
    expect([number, debtSeconds, notes]).to.deep.equal([1, 0, []])
    expect(finishedMs).to.be.greaterThan(0)
    expect(totalBytes).to.be.within(18 * large, 22 * large)
    expect(scannedBytes).to.equal(totalBytes)
    await disk.close()
  })

  it('finds a flipped bit in the payload of a large chunk, in closed extents and in the active one', async () => {
    for (const id of [6, 60]) {
      const { world, disk, findings } = await filled()
      const place = await placeOf(disk, world, id)
      world.extents.flip(place.extent, place.group + 4096 + 70_000)
      await pass(world, disk)
      expect(findings).to.deep.equal([`${id}: block 1 does not match its checksum`])
      expect(await codeOf(disk.openRead(id, 0, 0))).to.equal('NOT_FOUND')
      expect(disk.scrub()).to.include({ findings: 1, healed: 0 })
      // Everything else is served.
      expect(await get(disk, 9)).to.deep.equal(content(9, large))
      await disk.close()
    }
  })

  it('rewrites a large chunk if only its header in the log is damaged, since it may be the last replica', async () => {
    const heads: [number, string][] = [
      [110, 'its record in the log is damaged'],
      [20, 'the header of its group is damaged'],
    ]
    for (const id of [6, 60]) {
      for (const [offset, finding] of heads) {
        const { world, disk, findings } = await filled()
        const place = await placeOf(disk, world, id)
        world.extents.flip(place.extent, place.group + offset)
        await pass(world, disk)
        expect(findings).to.deep.equal([])
        expect(disk.scrub()).to.include({ findings: 0, healed: 1 })
        expect(disk.scrub().notes[0]).to.include(finding)
        await pass(world, disk)
        expect(disk.scrub()).to.include({ findings: 0, healed: 1 })
        await disk.close()
        world.kv.corrupt = true
        const rebuilt = await world.open()
        expect(await get(rebuilt, id)).to.deep.equal(content(id, large))
        await rebuilt.close()
      }
    }
  })

  it('bypasses the page cache, from which readers still get the right bytes', async () => {
    const { world, disk, findings } = await filled()
    const place = await placeOf(disk, world, 6)
    world.extents.cacheAll()
    world.extents.flip(place.extent, place.at)
    expect(await get(disk, 6)).to.deep.equal(content(6, large))
    await pass(world, disk)
    expect(findings).to.deep.equal(['6: block 0 does not match its checksum'])
    await disk.close()
  })

  it('detects missing data at the end of a closed extent from the space accounting alone', async () => {
    const { world, disk, findings } = await filled()
    let last: Place & { id: number } = { id: 0, extent: 1, group: 0, at: 0 }
    for (let id = 1; id <= 30; id++) {
      const place = await placeOf(disk, world, id)
      if (place.extent === 1 && place.group > last.group) last = { ...place, id }
    }
    world.extents.flip(1, last.group + 20)
    await pass(world, disk)
    // A small chunk is renewed from the index.
    expect(findings.length + disk.scrub().healed, `chunk ${last.id}`).to.equal(1)
    await disk.close()
  })

  it('reports a damaged copy of an extent header, and checks each chunk when both copies are gone', async () => {
    const { world, disk, findings } = await filled()
    const last = (world.extents.files.get(1)?.current.length ?? 0) - 4096
    world.extents.flip(1, 20)
    await pass(world, disk)
    expect(disk.scrub().notes).to.deep.equal(['extent 1: the first copy of its header is damaged'])
    world.extents.flip(1, last + 20)
    await pass(world, disk)
    expect(disk.scrub().notes).to.deep.equal(['extent 1: both copies of its header are damaged'])
    expect(findings).to.deep.equal([])
    await disk.close()
    // The nonce is lost with the last process that knew it.
    const again = await world.open()
    const told: string[] = []
    again.onCorrupt((id, finding) => told.push(`${id}: ${finding}`))
    await pass(world, again)
    // Their bytes match their checksums, so all are rewritten.
    expect(told).to.deep.equal([])
    expect(again.scrub().healed).to.be.greaterThan(5)
    expect(again.scrub().notes.join()).to.include('both headers of its extent are damaged')
    for (let id = 3; id <= 60; id += 3) expect(await get(again, id)).to.deep.equal(content(id, large))
    await again.close()
  })

  it('renews the bad one of the two copies of a small chunk, in the index or in the log', async () => {
    const { world, disk, findings } = await filled()
    const key = indexKeys.chunk(4)
    world.kv.tamper('index', key, (value) => {
      value[value.length - 1] = (value.at(-1) ?? 0) ^ 1
    })
    await pass(world, disk)
    expect(disk.scrub()).to.include({ healed: 1, findings: 0 })
    const place = await placeOf(disk, world, 5)
    world.extents.flip(place.extent, place.at)
    const other = await placeOf(disk, world, 8)
    // The header of its frame. Later records of the group can no longer be found.
    world.extents.flip(other.extent, other.at - 20)
    await pass(world, disk)
    expect(findings).to.deep.equal([])
    expect(disk.scrub()).to.include({ healed: 3, findings: 0 })
    await pass(world, disk)
    expect(disk.scrub()).to.include({ healed: 3, findings: 0 })
    for (const id of [4, 5, 8]) expect(await get(disk, id)).to.deep.equal(content(id, 700 + id))
    await disk.close()
    world.kv.corrupt = true
    const rebuilt = await world.open()
    for (const id of [4, 5, 8]) expect(await get(rebuilt, id)).to.deep.equal(content(id, 700 + id))
    await rebuilt.close()
  })

  it('finds an index record that is damaged, and one that disagrees with the log', async () => {
    const { world, disk, findings } = await filled()
    const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => testHasher.sumInto(bytes, out, at)
    world.kv.tamper('index', indexKeys.chunk(12), (value) => {
      const record = decodeChunkRecord(12, value, sum)
      if (record !== undefined) value.set(encodeChunkRecord(12, { ...record, lease: 1 }, sum))
    })
    await pass(world, disk)
    expect(findings.splice(0)).to.deep.equal(['12: its record in the index differs from the one in the log'])
    await disk.close()
  })

  it('detects that the index lost a record, and schedules a rebuild for the next start', async () => {
    const { world, disk: first } = await filled()
    await first.close()
    world.kv.lose('index', indexKeys.chunk(3))
    const disk = await world.open()
    expect(disk.rebuilt).to.equal(false)
    expect(await codeOf(get(disk, 3))).to.equal('NOT_FOUND')
    expect(disk.status().unnamedLosses).to.equal(0)
    await pass(world, disk)
    // Until then, meta finds the missing chunk by reconciling the disk.
    expect(disk.status().unnamedLosses).to.equal(1)
    await disk.close()
    const again = await world.open()
    expect(again.rebuilt).to.equal(true)
    expect(await get(again, 3)).to.deep.equal(content(3, large))
    await pass(world, again)
    await again.close()
    const sound = await world.open()
    expect(await world.files.read('index-rebuild').then((bytes) => Buffer.from(bytes ?? []).toString())).to.match(
      /^done/,
    )
    await sound.close()
  })

  it('heals a damaged index record from the log, and reports one whose bytes in the log are not intact', async () => {
    const { world, disk, findings } = await filled()
    const tamper = (id: number): void =>
      world.kv.tamper('index', indexKeys.chunk(id), (value) => {
        value[20] = (value[20] ?? 0) ^ 1
      })
    // Small and large, in a closed extent and in the active one.
    for (const id of [8, 9, 59, 60]) tamper(id)
    // Another operation hits one of them before the scrub does.
    expect(await disk.verify(9)).to.equal('corrupt')
    expect(findings.splice(0)).to.deep.equal(['9: its record in the index is damaged'])
    await pass(world, disk)
    expect(findings).to.deep.equal([])
    expect(disk.scrub()).to.include({ healed: 4, findings: 1 })
    const rotten = await placeOf(disk, world, 12)
    world.extents.flip(rotten.extent, rotten.at)
    tamper(12)
    await pass(world, disk)
    await pass(world, disk)
    expect(findings).to.deep.equal(['12: its record in the index is damaged'])
    for (const id of [8, 59]) expect(await get(disk, id)).to.deep.equal(content(id, 700 + id))
    for (const id of [9, 60]) expect(await get(disk, id)).to.deep.equal(content(id, large))
    expect(await disk.verify(12)).to.equal('corrupt')
    expect(disk.status().chunks).to.equal(60)
    await disk.close()
    const rebuilt = await world.open()
    expect(rebuilt.rebuilt).to.equal(true)
    for (const id of [8, 59]) expect(await get(rebuilt, id)).to.deep.equal(content(id, 700 + id))
    expect(await codeOf(get(rebuilt, 12))).to.equal('CORRUPT')
    await rebuilt.close()
  })

  it('does not restore a damaged index record from an older version of the same chunk', async () => {
    const { world, disk, findings } = await filled()
    await put(disk, 9, content(900, large), { replace: true })
    const newest = await placeOf(disk, world, 9)
    world.extents.flip(newest.extent, newest.group + 20)
    world.kv.tamper('index', indexKeys.chunk(9), (value) => {
      value[20] = (value[20] ?? 0) ^ 1
    })
    await pass(world, disk)
    expect(await disk.verify(9)).to.equal('corrupt')
    expect(findings).to.deep.equal(['9: its record in the index is damaged'])
    await disk.close()
  })

  it('treats an unreadable sector as the loss of its bytes, and continues', async () => {
    const { world, disk, findings } = await filled()
    const payload = await placeOf(disk, world, 6)
    const head = await placeOf(disk, world, 33)
    const bad = [
      [payload.extent, payload.group + 4096 + 70_000],
      [head.extent, head.group],
    ] as const
    world.faults.failRead = (extent, offset, length) =>
      bad.some(([number, at]) => extent === number && offset <= at && at < offset + length)
    await pass(world, disk)
    expect(findings.map((line) => line.replace(/:.*EIO.*/, ': EIO'))).to.deep.equal(['6: EIO'])
    expect(disk.status().chunks).to.equal(59)
    expect(await get(disk, 33)).to.deep.equal(content(33, large))
    await disk.close()
  })

  it('finds corruption on a full disk too, after small chunks that it has no space to rewrite', async () => {
    const { world, disk, findings } = await filled()
    const [small, damaged, rotten] = [await placeOf(disk, world, 4), indexKeys.chunk(5), await placeOf(disk, world, 6)]
    world.extents.othersBytes = world.extents.capacityBytes
    for (let id = 1001; (await codeOf(put(disk, id, content(id, 16_000)))) === 'none';) id++
    world.extents.flip(small.extent, small.at)
    world.kv.tamper('index', damaged, (value) => {
      value[30] = (value[30] ?? 0) ^ 1
    })
    world.extents.flip(rotten.extent, rotten.at + 70_000)
    await pass(world, disk)
    expect(findings).to.deep.equal(['5: its record in the index is damaged', '6: block 1 does not match its checksum'])
    expect(await get(disk, 4)).to.deep.equal(content(4, 704))
    world.extents.othersBytes = 0
    world.clock.advance(2000)
    await pass(world, disk)
    expect(disk.scrub()).to.include({ healed: 2 })
    await disk.close()
  })

  it('reports nothing for chunks that are written, replaced, deleted, moved or truncated while it reads', async () => {
    for (const seed of [1, 2]) {
      const compaction = { liveRatio: 0.5, bytesPerSecond: 1 << 30, idleMs: 100 }
      const world = new DiskWorld(seed, { extentBytes: 1 << 20, compaction })
      const next = seeded(seed)
      let disk = await world.open()
      const held = new Map<number, number>()
      for (let round = 0, id = 1; round < 70; round++) {
        if (disk.scrub().state === 'off') disk.startScrub()
        const size = next() < 0.5 ? 500 : large
        held.set(id, size)
        const work = [put(disk, id, content(id, size))]
        const old = [...held.keys()][Math.floor(next() * held.size)] ?? id
        const oldSize = held.get(old) ?? 0
        if (old !== id && next() < 0.3) work.push(put(disk, old, content(old, oldSize), { replace: true }))
        else if (old !== id && next() < 0.7) {
          held.delete(old)
          await disk.delete([old])
        }
        await Promise.all(work)
        id++
        world.clock.advance(Math.floor(next() * 40))
        if (next() < 0.5) await turns(4)
        if (next() > 0.02) continue
        world.crash(next)
        disk = await world.open()
      }
      await pass(world, disk)
      expect(disk.scrub(), `seed ${seed}`).to.deep.include({ findings: 0, healed: 0, notes: [] })
      for (const [id, size] of held) expect(await get(disk, id)).to.deep.equal(content(id, size))
      await disk.close()
    }
  })

  it('resumes at its cursor after a crash and after a clean stop', async () => {
    const scrub = { ...week, rateMin: 200_000, rateMax: 200_000, on: true }
    const world = new DiskWorld(1, { extentBytes: 1 << 20, scrub, compaction: none })
    let disk = await world.open()
    for (let id = 1; id <= 60; id++) await put(disk, id, content(id, large))
    let before = disk.scrub()
    for (const end of ['crash', 'close'] as const) {
      await run(world, 22_000, 200)
      before = disk.scrub()
      expect(before).to.include({ state: 'running', pass: 1 })
      expect(before.scannedBytes).to.be.within(500_000, before.totalBytes - 1)
      if (end === 'close') await disk.close()
      else {
        // Writes handed to LevelDB survive the process.
        world.crash(() => 0)
      }
      disk = await world.open()
      const after = disk.scrub()
      expect(after).to.include({
        state: 'running',
        pass: 1,
        totalBytes: before.totalBytes,
        startedMs: before.startedMs,
      })
      // Not more than one extent is read again.
      expect(before.scannedBytes - after.scannedBytes).to.be.within(0, 1 << 20)
    }
    await run(world, 60_000, 200)
    expect(disk.scrub()).to.include({ state: 'resting', pass: 1, findings: 0 })
    await disk.close()
  })

  it('takes its whole period on a busy disk, and less on an idle one', async () => {
    const periodMs = 100_000
    const scrub = { periodMs, rateMin: 0, rateMax: 1 << 30, on: true }
    const took: number[] = []
    for (const busy of [true, false]) {
      const world = new DiskWorld(1, { extentBytes: 1 << 20, scrub, compaction: none })
      const disk = await world.open()
      for (let id = 1; id <= 60; id++) await put(disk, id, content(id, large))
      await run(world, 10_100, 100)
      const { startedMs } = disk.scrub()
      for (let at = 0; disk.scrub().state === 'running' && at < 2 * periodMs; at += 100) {
        if (busy) await get(disk, 1)
        await run(world, 100, 100)
        // The whole pass is only seven windows, so the remainder is a rough estimate.
        expect(disk.scrub().debtSeconds).to.be.lessThan(5)
      }
      took.push(disk.scrub().finishedMs - startedMs)
      await disk.close()
    }
    expect(took[0]).to.be.within(0.7 * periodMs, periodMs)
    expect(took[1]).to.be.lessThan(0.6 * periodMs)
  })

  it('reports how overdue the pass will be after the disk was off for a long time', async () => {
    const scrub = { ...week, rateMin: 0, rateMax: 100_000, on: true }
    const world = new DiskWorld(1, { extentBytes: 1 << 20, scrub, compaction: none })
    let disk = await world.open()
    for (let id = 1; id <= 60; id++) await put(disk, id, content(id, large))
    await run(world, 11_000, 200)
    await disk.close()
    world.clock.advance(9 * dayMs)
    disk = await world.open()
    expect(disk.scrub().debtSeconds).to.be.within((2 * dayMs) / 1000, (2.5 * dayMs) / 1000)
    disk.startScrub()
    await run(world, 80_000, 200)
    expect(disk.scrub()).to.include({ state: 'resting', pass: 2, debtSeconds: 0 })
    await disk.close()
  })

  it('checks suspects first, keeps few of them, and pauses on request', async () => {
    const scrub = { ...week, rateMin: 1000, rateMax: 1 << 30, on: true }
    const world = new DiskWorld(1, { extentBytes: 1 << 20, scrub, compaction: none })
    const disk = await world.open()
    const findings: string[] = []
    disk.onCorrupt((id) => findings.push(String(id)))
    for (let id = 1; id <= 60; id++) await put(disk, id, content(id, large))
    await run(world, 11_000, 200)
    const [named, near] = [await placeOf(disk, world, 50), await placeOf(disk, world, 51)]
    expect(near.extent).to.equal(named.extent)
    for (const { extent, at } of [named, near]) world.extents.flip(extent, at)
    disk.suspect(50)
    // The data next to a finding is checked next, long before the pass gets there.
    await run(world, 1000)
    expect(findings).to.deep.equal(['50', '51'])
    expect(disk.scrub().scannedBytes).to.be.lessThan(3_000_000)
    disk.pauseScrub()
    for (let id = 1; id <= 10_000; id++) disk.suspect(id)
    await run(world, 1000)
    expect(disk.scrub()).to.include({ state: 'paused', bytesPerSecond: 0 })
    expect(disk.scrub().suspects).to.be.within(4000, 4200)
    world.clock.advance(dayMs)
    await run(world, 1000)
    expect(disk.scrub().state).to.equal('running')
    await disk.close()
  })

  it('checks the data near a finding even between passes', async () => {
    const scrub = { ...week, rateMin: 1 << 20, on: true }
    const world = new DiskWorld(1, { extentBytes: 1 << 20, scrub, compaction: none })
    const disk = await world.open()
    const findings: number[] = []
    disk.onCorrupt((id) => findings.push(id))
    for (let id = 1; id <= 20; id++) await put(disk, id, content(id, large))
    await run(world, 60_000, 200)
    expect(disk.scrub()).to.include({ state: 'resting', pass: 1 })
    for (const { extent, at } of [await placeOf(disk, world, 2), await placeOf(disk, world, 3)])
      world.extents.flip(extent, at)
    expect(await codeOf(get(disk, 2))).to.equal('CORRUPT')
    await run(world, 10_000, 200)
    expect(findings).to.deep.equal([2, 3])
    expect(disk.scrub()).to.include({ state: 'resting', pass: 1, suspects: 0 })
    await disk.close()
  })

  it('reports chunks that are still quarantined again at the next start, but not restored ones', async () => {
    const { world, disk } = await filled()
    for (const id of [6, 9]) {
      const place = await placeOf(disk, world, id)
      world.extents.flip(place.extent, place.at)
    }
    await pass(world, disk)
    await put(disk, 9, content(9, large), { replace: true })
    await disk.close()
    const again = await world.open()
    const told: string[] = []
    again.onCorrupt((id, finding) => told.push(`${id}: ${finding}`))
    expect(told).to.deep.equal(['6: block 0 does not match its checksum'])
    await pass(world, again)
    expect(told).to.have.length(1)
    // The bytes are kept until meta orders their deletion.
    const { liveBytes } = again.status()
    await again.delete([6, 9])
    expect(liveBytes - again.status().liveBytes).to.be.within(3 * large, 3.4 * large)
    await again.close()
    const last = await world.open()
    last.onCorrupt((id) => told.push(String(id)))
    expect(told).to.have.length(1)
    await last.close()
  })
})

interface Place {
  readonly extent: number
  readonly group: number
  /** The offset of the chunk's first byte. */
  readonly at: number
}

/** Locates a chunk's group by searching the disk for its bytes, so that the test does not depend on the index. */
async function placeOf(disk: DiskEngine, world: DiskWorld, id: number): Promise<Place> {
  const bytes = await get(disk, id)
  for (const [extent, blocks] of world.extents.files) {
    const at = Buffer.from(blocks.current.buffer).indexOf(bytes.subarray(0, 64))
    if (at >= 0) return { extent, group: Math.floor((at - 96) / 4096) * 4096, at }
  }
  throw new Error(`chunk ${id} is not on the disk`)
}
