/** The digests that a disk keeps of its chunk ids (scale rules 1, 4, 5 and 7). */

import { expect } from 'chai'
import { digestLevels, digestOfId, DigestTree, spansEnd } from '../../../../src/core/chunk/digest-tree.ts'
import { digestChange } from '../../../../src/core/chunk/index-record.ts'
import { chunkIdOfKey, indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import type { Sum } from '../../../../src/core/chunk/sums.ts'
import { leaseSpan } from '../../../../src/model/ids.ts'
import type { Kv } from '../../../../src/ports/kv.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, put, seeded, testHasher } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'

const sum: Sum = (bytes, out, at) => testHasher.sumInto(bytes, out, at)
const settings = { clusterVersion: 5, metaReserveBytes: 0 }

async function isValid(disk: DiskEngine): Promise<boolean> {
  return (await disk.digests({ level: 2, from: 0, to: 1 })) !== undefined
}

async function built(world: DiskWorld, disk: DiskEngine): Promise<DiskEngine> {
  disk.configure?.(settings)
  await world.until(() => isValid(disk))
  await turns(20)
  return disk
}

async function expectExact(disk: DiskEngine, without: number[] = []): Promise<void> {
  const [kept, listed] = [new DigestTree(), new DigestTree()]
  for (const id of (await disk.list(0, Number.MAX_SAFE_INTEGER, 1e6)).ids) if (!without.includes(id)) listed.add(id)
  for (const level of digestLevels) {
    for (let from = 0; from < spansEnd(level);) {
      const page = await disk.digests({ level, from, to: spansEnd(level) }, without)
      if (page === undefined) throw new Error('the digests are void')
      for (const [span, digest] of page.digests) kept.level(level).set(span, digest)
      from = page.until
    }
  }
  expect(JSON.stringify(kept.entries())).to.equal(JSON.stringify(listed.entries()))
}

async function putAll(disk: DiskEngine, ids: readonly number[], bytes: number = 8): Promise<void> {
  for (let at = 0; at < ids.length; at += 256)
    await Promise.all(ids.slice(at, at + 256).map((id) => put(disk, id, content(id, bytes))))
}

function idsOf(count: number, step: number): number[] {
  return Array.from({ length: count }, (_, i) => (i + 1) * step)
}

async function withIndex<T>(world: DiskWorld, work: (kv: Kv) => Promise<T>): Promise<T> {
  const kv = await world.kv.open('index')
  try {
    return await work(kv)
  } finally {
    await kv.close()
  }
}

/** Lets `change` replace methods of each index that opens from now on. */
function onOpen(world: DiskWorld, change: (kv: Kv) => void): void {
  const open = world.kv.open.bind(world.kv)
  world.kv.open = async (name) => {
    const kv = await open(name)
    change(kv)
    return kv
  }
}

/** Calls `visit` for each chunk record that a scan reads. */
function watchScans(world: DiskWorld, visit: (id: number) => unknown): void {
  onOpen(world, (kv) => {
    const iterate = kv.iterate.bind(kv)
    kv.iterate = async function* (range) {
      for await (const entry of iterate(range)) {
        const id = chunkIdOfKey(entry.key)
        if (id !== undefined) await visit(id)
        yield entry
      }
    }
  })
}

async function scrubbed(world: DiskWorld, disk: DiskEngine): Promise<readonly string[]> {
  disk.startScrub()
  await world.until(() => disk.scrub().state !== 'running')
  await turns(20)
  return disk.scrub().notes
}

describe('the digests of a disk', () => {
  it('follow puts, replacements, deletes and compaction through crashes and clean stops', async () => {
    for (let seed = 1; seed <= 4; seed++) {
      const random = seeded(seed)
      const world = new DiskWorld(seed, { indexBufferBytes: (seed % 2) * 65_536 })
      const anId = (): number => 1 + Math.floor(random() * 4) + 2 ** (6 * Math.floor(random() * 9))
      let disk = await built(world, await world.open())
      for (let round = 0; round < 12; round++) {
        const change = (id: number): Promise<unknown> =>
          random() < 0.35 ? disk.delete([id]) : put(disk, id, content(id, id % 2 ? 50 : 60_000), { replace: true })
        await Promise.all(Array.from({ length: 20 }, anId).map(change))
        await world.pass(1500)
        const running = Promise.allSettled(Array.from({ length: 10 }, anId).map(change))
        await turns(Math.floor(random() * 4))
        if (random() < 0.7) world.crash()
        else await running.then(() => disk.close())
        disk = await world.open()
        await expectExact(disk)
      }
      await expectExact(disk, [anId(), anId(), anId()])
      expect(await scrubbed(world, disk)).to.deep.equal([])
    }
  })

  it('use the hash of docs/formats/index.md', () => {
    expect(digestOfId(2 ** 45 + 65_537)).to.deep.equal({ count: 1, low: 0xae17dbc8, high: 0x25313809 })
  })

  it('leave out a quarantined chunk until it is restored', async () => {
    const world = new DiskWorld()
    const disk = await built(world, await world.open())
    await putAll(disk, [1, 2], 60_000)
    world.faults.failRead = (extent) => extent > 0
    const verified = disk.verify(1)
    await world.until(() => disk.status().chunks === 1)
    await verified
    await expectExact(disk)
    world.faults.failRead = undefined
    await world.until(() => disk.status().chunks === 2)
    await expectExact(disk)
  })

  for (const stop of ['a clean stop', 'a crash']) {
    it(`are served after ${stop} without a scan of the chunk records`, async () => {
      const world = new DiskWorld()
      const first = await built(world, await world.open())
      await putAll(first, idsOf(300, leaseSpan))
      await (stop === 'a crash' ? world.crash() : first.close())
      let scanned = 0
      watchScans(world, () => scanned++)
      const disk = await built(world, await world.open())
      // The start reads the highest id.
      expect(scanned).to.equal(1)
      await expectExact(disk)
    })
  }

  it('are not stored below cluster version 5', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    disk.configure?.({ ...settings, clusterVersion: 4 })
    await putAll(disk, [1, 2])
    await scrubbed(world, disk)
    expect(await isValid(disk)).to.equal(false)
    await disk.close()
    await withIndex(world, async (kv) => {
      for await (const { key } of kv.iterate({})) expect('ceNPS').to.include(String.fromCharCode(key[0] ?? 0))
    })
  })

  it('are built while chunks change under the scan, and the build resumes after a crash', async () => {
    const world = new DiskWorld()
    const step = 16 * leaseSpan
    let visit = (_id: number): unknown => undefined
    watchScans(world, (id) => visit(id))
    let disk = await world.open()
    await putAll(disk, idsOf(8400, step))
    const due = new Set(idsOf(8, 1000 * step))
    let isHalted = false
    visit = (id) => {
      if (due.delete(id))
        return Promise.all([disk.delete([id - step, id + step]), putAll(disk, [id - 1, id + 1, id + leaseSpan])])
      isHalted ||= id === 8300 * step
      return isHalted && new Promise(() => undefined)
    }
    disk.configure?.(settings)
    await world.until(() => isHalted)
    await turns(2000)
    expect(await isValid(disk)).to.equal(false)
    world.crash()
    let scanned = 0
    visit = () => scanned++
    disk = await built(world, await world.open())
    expect(scanned).to.be.below(300)
    await expectExact(disk)
  })

  it('count a chunk once that the scan finds before its put is accounted', async () => {
    const world = new DiskWorld()
    let slowTurns = 0
    onOpen(world, (kv) => {
      const batch = kv.batch.bind(kv)
      kv.batch = (operations, options) => batch(operations, options).then(() => turns(slowTurns))
    })
    const disk = await world.open()
    slowTurns = 200
    const putting = putAll(disk, [7])
    await turns(50)
    expect([(await disk.list(0, 9, 9)).ids, disk.status().chunks]).to.deep.equal([[7], 0])
    await built(world, disk)
    await putting
    await expectExact(disk)
  })

  it('are built after a crash at any point', async () => {
    for (let point = 0, hasCrashed = true; hasCrashed; point++) {
      const world = new DiskWorld(point)
      const first = await world.open()
      await putAll(first, idsOf(20, 2 ** 30))
      const { faults } = world
      faults.stopAt = faults.total + 1 + point
      first.configure?.(settings)
      for (const change of [first.delete([2 ** 30]), putAll(first, [5])]) change.catch(() => undefined)
      await world.pass(3000)
      hasCrashed = faults.stopped
      expect(hasCrashed || point > 3).to.equal(true)
      world.crash()
      await expectExact(await built(world, await world.open()))
    }
  })

  const voiding: Record<string, (world: DiskWorld, disk: DiskEngine) => Promise<unknown>> = {
    'a rebuilt index': (world, disk) => disk.close().then(() => world.kv.destroy('index')),
    'a missing extent': (world, disk) => disk.close().then(() => world.extents.files.delete(2)),
    'damage in the log': async (world) => {
      world.crash(() => 0)
      await (await world.extents.open(2)).write(new Uint8Array(200 * 1024), 4096)
    },
    'damage to one of them': async (world, disk) => {
      await disk.close()
      const damaged = { type: 'put', key: indexKeys.digest(2, 0), value: content(1, 20) } as const
      await withIndex(world, (kv) => kv.batch([damaged], { sync: true }))
    },
    'a restore': (_, disk) => disk.adopt('c'.repeat(32), 's1', 2).then(() => disk.close()),
    'a run of a release that keeps none': async (world, disk) => {
      await disk.close()
      const key = indexKeys.digestState()
      const value = (await withIndex(world, (kv) => kv.get(key))) ?? expect.fail()
      await withIndex(world, (kv) => kv.batch([{ type: 'del', key }], { sync: true }))
      const older = await world.open()
      await older.delete([2 ** 30])
      await older.close()
      await withIndex(world, (kv) => kv.batch([{ type: 'put', key, value }], { sync: true }))
    },
  }
  for (const [what, happen] of Object.entries(voiding)) {
    it(`are void after ${what}, until they are built again`, async () => {
      const world = new DiskWorld()
      const first = await built(world, await world.open())
      for (const id of idsOf(30, 2 ** 30)) await putAll(first, [id], 100_000)
      await happen(world, first)
      expect(await isValid(await world.open())).to.equal(false)
      world.crash()
      const disk = await world.open()
      expect(await isValid(disk)).to.equal(false)
      await expectExact(await built(world, disk))
    })
  }

  it('are recomputed by a scrub pass, which reports a mismatch at any level and wins', async () => {
    const world = new DiskWorld()
    const first = await built(world, await world.open())
    await putAll(first, [1, 2, 2 ** 40])
    await first.close()
    const wrong = [
      digestChange(indexKeys.digest(0, 77), digestOfId(9), sum),
      digestChange(indexKeys.digest(1, 0), digestOfId(9), sum),
      { type: 'put', key: indexKeys.digest(2, 0), value: content(1, 20) },
      { type: 'del', key: indexKeys.digest(0, 2 ** 28) },
    ] as const
    await withIndex(world, (kv) => kv.batch(wrong, { sync: true }))
    const notes = await scrubbed(world, await world.open())
    expect(notes).to.deep.equal(['digests of chunk ids did not match the index: 4 corrected'])
    world.crash()
    await expectExact(await world.open())
  })
})
