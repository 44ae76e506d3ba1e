/** Missing or truncated extent files: every chunk in them is reported and none is served. */

import { expect } from 'chai'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turn, turnsUntil } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const large = 100_000
const count = 60

async function filled(world: DiskWorld): Promise<DiskEngine> {
  const disk = await world.open()
  for (let id = 1; id <= count; id++) await put(disk, id, content(id, id % 3 === 0 ? 1000 : large))
  return disk
}

const all = Array.from({ length: count }, (_, i) => i + 1)

/**
 * Asserts that each chunk is either readable, or reported and rejected. Returns the reported ones. After a crash the
 * index may lack a chunk whose log record is gone. The disk then does not list it, and reports an unclean stop.
 */
async function lostOf(disk: DiskEngine): Promise<number[]> {
  const found: number[] = []
  disk.onCorrupt((id) => found.push(id))
  if (!disk.clean) found.push(...(await disk.missing(all)).filter((id) => !found.includes(id)))
  for (let id = 1; id <= count; id++) {
    if (found.includes(id)) expect(await codeOf(disk.openRead(id, 0, 0))).to.equal('NOT_FOUND')
    else expect(await get(disk, id)).to.deep.equal(content(id, id % 3 === 0 ? 1000 : large))
  }
  expect(new Set(found).size).to.equal(found.length)
  return found
}

describe('missing or truncated extents', () => {
  for (const stop of ['clean', 'crash'] as const) {
    it(`reports every chunk of an extent that is gone at the start (${stop})`, async () => {
      const world = new DiskWorld()
      const first = await filled(world)
      await (stop === 'clean' ? first.close() : world.crash())
      expect(world.extents.files.size).to.be.greaterThan(4)
      world.extents.files.delete(2)
      const disk = await world.open()
      const found = await lostOf(disk)
      expect(found.length).to.be.greaterThan(5)
      expect(await disk.missing(found)).to.have.members(found)
      // The index has the bytes of small chunks as well.
      if (stop === 'clean') expect(found.filter((id) => id % 3 === 0)).to.deep.equal([])
      for (const id of found) await put(disk, id, content(id, id % 3 === 0 ? 1000 : large), { replace: true })
      await disk.close()
      const repaired = await world.open()
      expect(await lostOf(repaired)).to.deep.equal([])
    })
  }

  for (const [what, left] of [
    ['all', 0],
    ['all but the first', 1],
    ['the newest two', -3],
    ['the newest', -2],
  ] as const) {
    for (const index of ['as the process left it', 'without most of what was not synced'] as const) {
      it(`reports what was begun after the last checkpoint, and does not reuse its location: ${what} gone, the index ${index}`, async () => {
        const world = new DiskWorld()
        await filled(world)
        let kept = 0
        world.crash(() => (index === 'as the process left it' ? 0 : ([0.9, 0.9, 0][kept++ % 3] ?? 0)))
        const numbers = await world.extents.list()
        for (const number of numbers.slice(left)) world.extents.files.delete(number)
        const disk = await world.open()
        const found = await lostOf(disk)
        expect(found.length).to.be.greaterThan(left < 0 ? 0 : 5)
        const added = Array.from({ length: 60 }, (_, i) => 101 + i)
        for (const id of added) await put(disk, id, content(id, large))
        // Stale index records of the old chunks must not free bytes of the new ones.
        await disk.delete(all)
        for (let i = 0; i < 200; i++) {
          world.clock.advance(100)
          await turn()
        }
        for (const id of added) expect(await get(disk, id)).to.deep.equal(content(id, large))
        await disk.close()
        const again = await world.open()
        for (const id of added) expect(await get(again, id)).to.deep.equal(content(id, large))
        await again.close()
      })
    }
  }

  it('does not overwrite the last chunk if its header is damaged after a kill, and serves it', async () => {
    const world = new DiskWorld()
    let disk = await world.open()
    for (const id of [1, 2]) await put(disk, id, content(id, large))
    const [log = 0] = await world.extents.list()
    const before = world.extents.files.get(log)?.current.slice() ?? new Uint8Array()
    await put(disk, 3, content(3, large))
    world.crash(() => 0)
    const bytes = world.extents.files.get(log)?.current ?? new Uint8Array()
    const head = bytes.findIndex((byte, at) => byte !== before[at])
    bytes[head + 20] = (bytes[head + 20] ?? 0) ^ 1
    disk = await world.open()
    expect(await get(disk, 3)).to.deep.equal(content(3, large))
    const added = Array.from({ length: 60 }, (_, i) => 101 + i)
    for (const id of added) await put(disk, id, content(id, large))
    const { liveBytes } = disk.status()
    await disk.delete([3])
    // That frees its own bytes, and no others.
    expect(disk.status().liveBytes).to.equal(liveBytes * (1 - 1 / (added.length + 3)))
    await disk.delete([1, 2])
    for (let i = 0; i < 200; i++) {
      world.clock.advance(100)
      await turn()
    }
    for (const id of added) expect(await get(disk, id)).to.deep.equal(content(id, large))
    await disk.close()
  })

  it('ignores a file that another disk created, and leaves it untouched', async () => {
    for (const index of ['whole', 'lost'] as const) {
      const world = new DiskWorld()
      await (await filled(world)).close()
      const other = new DiskWorld(2)
      const theirs = await other.open()
      for (let id = 1; id <= count; id++) await put(theirs, id, content(1000 + id, large))
      await theirs.delete(all.slice(0, 40))
      await theirs.close()
      const foreign = (await other.extents.list()).filter((number) => number > 1)
      const copies = new Map(foreign.map((number) => [number, other.extents.files.get(number)?.current.slice()]))
      for (const number of foreign) {
        const file = other.extents.files.get(number)
        if (file !== undefined) world.extents.files.set(number, file)
      }
      if (index === 'lost') world.kv.corrupt = true
      const disk = await world.open()
      const found: number[] = []
      disk.onCorrupt((id) => found.push(id))
      for (const id of all) {
        const code = await codeOf(get(disk, id))
        if (code === 'none') expect(await get(disk, id)).to.deep.equal(content(id, id % 3 === 0 ? 1000 : large))
        else expect(code).to.be.oneOf(['NOT_FOUND', 'CORRUPT'])
      }
      expect((await disk.missing(all)).length).to.be.lessThan(count)
      for (let id = 101; id <= 130; id++) await put(disk, id, content(id, large))
      if (index === 'lost') {
        for (const [number, bytes] of copies)
          expect(
            Buffer.compare(world.extents.files.get(number)?.current ?? Buffer.of(), bytes ?? Buffer.of()),
          ).to.equal(0)
      }
      await disk.close()
    }
  })

  it('reports the chunks beyond the end of a truncated extent, and serves those before it', async () => {
    const world = new DiskWorld()
    await (await filled(world)).close()
    world.extents.truncate(1, 4096 * 100)
    const found = await lostOf(await world.open())
    expect(found.length).to.be.greaterThan(1)
    expect(found).not.to.include(1)
  })

  it('accepts new chunks when the active extent is missing or truncated', async () => {
    for (const harm of ['remove', 'truncate'] as const) {
      const world = new DiskWorld()
      let disk = await world.open()
      await put(disk, 1, content(1, large))
      await put(disk, 2, content(2, large))
      await disk.close()
      if (harm === 'remove') world.extents.files.delete(1)
      else world.extents.truncate(1, 4096 * 40)
      disk = await world.open()
      const found: number[] = []
      disk.onCorrupt((id) => found.push(id))
      expect(found).to.deep.equal(harm === 'remove' ? [1, 2] : [2])
      await put(disk, 3, content(3, large))
      await disk.close()
      expect(await get(await world.open(), 3)).to.deep.equal(content(3, large))
    }
  })

  it('reports all chunks of an extent as soon as one read finds it missing', async () => {
    const world = new DiskWorld()
    await (await filled(world)).close()
    const disk = await world.open()
    const found: number[] = []
    disk.onCorrupt((id) => found.push(id))
    world.extents.files.delete(2)
    let met = 0
    for (let id = 1; met === 0; id++) if ((await codeOf(get(disk, id))) === 'CORRUPT') met = id
    await turnsUntil(() => found.length > 5)
    await disk.close()
    expect(found[0]).to.equal(met)
    const again = await world.open()
    // Meta may have missed the first report.
    const told: number[] = []
    again.onCorrupt((id) => told.push(id))
    for (const id of told) if (!found.includes(id)) found.push(id)
    for (let id = 1; id <= count; id++) {
      expect(await codeOf(get(again, id))).to.equal(found.includes(id) ? 'NOT_FOUND' : 'none')
    }
    expect(new Set(found).size).to.equal(found.length)
    expect(told.toSorted((a, b) => a - b)).to.deep.equal(found.toSorted((a, b) => a - b))
  })

  it('fails the disk and quarantines nothing when its whole directory is gone', async () => {
    const world = new DiskWorld()
    await (await filled(world)).close()
    const disk = await world.open()
    const found: number[] = []
    disk.onCorrupt((id) => found.push(id))
    const files = new Map(world.extents.files)
    const identity = world.files.contents.get('identity')
    world.extents.files.clear()
    world.files.contents.clear()
    expect(await codeOf(get(disk, 1))).to.equal('DISK_FAILED')
    expect(disk.status().state).to.equal('failed')
    await disk.close()
    expect(found).to.deep.equal([])
    for (const [number, file] of files) world.extents.files.set(number, file)
    if (identity !== undefined) world.files.contents.set('identity', identity)
    expect(await lostOf(await world.open())).to.deep.equal([])
  })

  it('reports a chunk in an extent that is gone as corrupt when it is verified', async () => {
    const world = new DiskWorld()
    await (await filled(world)).close()
    const disk = await world.open()
    world.extents.files.delete(1)
    expect(await disk.verify(1)).to.equal('corrupt')
    expect(await disk.verify(1)).to.equal('missing')
  })

  for (const use of ['used', 'free'] as const) {
    it(`keeps working when an extent truncated inside a sector would be reused (${use} when it was cut)`, async () => {
      const world = new DiskWorld()
      let disk = await filled(world)
      if (use === 'free') await disk.delete(all)
      await disk.close()
      for (const number of world.extents.files.keys()) world.extents.truncate(number, 4096 * 200 + 100)
      disk = await world.open()
      await disk.delete(all)
      for (let id = 101; id <= 160; id++) {
        world.clock.advance(2000)
        await put(disk, id, content(id, large))
      }
      expect(disk.status()).to.include({ state: 'ok', chunks: 60 })
      await disk.close()
    })
  }

  it('keeps correct counters after a crash that follows the truncation of an open extent, whatever the log lacks', async () => {
    for (const draw of [0, 0.99]) {
      const world = new DiskWorld()
      let disk = await filled(world)
      world.extents.truncate(1, 4096 * 40)
      disk.onCorrupt(() => undefined)
      for (let id = 1; id <= count; id++) await codeOf(get(disk, id))
      await put(disk, 1000, content(1000, large))
      world.crash(() => draw)
      disk = await world.open()
      const held = (await disk.list(1, 2000, 1000)).ids
      expect(disk.status().chunks).to.equal(held.length)
      await disk.delete(held)
      await disk.close()
      disk = await world.open()
      expect(disk.status().chunks).to.equal(0)
      await disk.close()
    }
  })
})
