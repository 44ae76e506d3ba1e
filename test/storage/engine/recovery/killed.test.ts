/** After a kill, damage to an acknowledged write is corruption, although no watermark covers it yet. */

import { expect } from 'chai'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const block = 65_536
const small = 2000
const keepAll = (): number => 0

/** Flips a bit in the log, at this offset of a chunk. */
function rot(world: DiskWorld, bytes: Uint8Array, offset = 0): void {
  const at = Buffer.from(world.extents.files.get(1)?.current ?? []).indexOf(bytes.subarray(offset, offset + 64))
  expect(at).to.be.above(0)
  world.extents.flip(1, at)
}

async function start(): Promise<{ world: DiskWorld; disk: DiskEngine }> {
  const world = new DiskWorld(1, { indexBufferBytes: 256 * 1024 })
  return { world, disk: await world.open() }
}

/** Kills a disk whose last group has chunks 1 to 3, and damages chunk 2. */
async function killedAndDamaged(): Promise<DiskWorld> {
  const { world, disk } = await start()
  const writes = world.faults.count('batch')
  await Promise.all([1, 2, 3].map((id) => put(disk, id, content(id, small))))
  expect(world.faults.count('batch')).to.equal(writes)
  world.crash(keepAll)
  rot(world, content(2, small))
  return world
}

async function expectOnlyOneQuarantined(world: DiskWorld): Promise<void> {
  const disk = await world.open()
  const reported: number[] = []
  disk.onCorrupt((id) => reported.push(id))
  for (const id of [1, 3]) expect(await get(disk, id)).to.deep.equal(content(id, small))
  expect(await disk.quarantined()).to.deep.equal([2])
  expect(reported).to.deep.equal([2])
  await disk.close()
}

describe('a disk that was killed with buffered index records', () => {
  it('keeps the intact chunks of a damaged last group, and reports the other', async () => {
    await expectOnlyOneQuarantined(await killedAndDamaged())
  })

  it('does so too if its next start is killed before the replay', async () => {
    const world = await killedAndDamaged()
    const { deps } = world
    await new Promise<void>((resolve, reject) => {
      const open = (): Promise<never> => new Promise(() => resolve())
      openDisk({ ...deps, extents: { ...deps.extents, open } }, world.options).catch(reject)
    })
    world.crash(keepAll)
    await expectOnlyOneQuarantined(world)
  })

  for (const [size, ids] of [
    [small, [1, 2, 3, 4]],
    [block + 1, [1]],
  ] as const) {
    it(`loses no chunk of ${size} bytes to one wrong byte in a group header or record`, async () => {
      const options = { indexBufferBytes: 256 * 1024, extentBytes: 256 * 1024, arenaBytes: 256 * 1024 }
      for (let at = 4096, end = at + 1; at < end; at++) {
        const world = new DiskWorld(1, options)
        const disk = await world.open()
        await Promise.all(ids.map((id) => put(disk, id, content(id, size))))
        world.crash(keepAll)
        const log = world.extents.files.get(1)!.current
        end = 4096 + 96 + 16 + log[4096 + 99]!
        log[at]! ^= at % 25 === 0 ? 0xff : 1 << (at % 8)
        const again = await world.open()
        for (const id of ids) expect(Buffer.compare(await get(again, id), content(id, size)), `byte ${at}`).to.equal(0)
        expect(again.scrub().healed).to.equal(at < 4096 + 96 ? ids.length : 1)
        await again.close()
      }
    })
  }

  it('keeps the good blocks of a damaged last chunk', async () => {
    const { world, disk } = await start()
    const bytes = content(1, 2 * block)
    await put(disk, 1, bytes)
    world.crash(keepAll)
    rot(world, bytes, block)
    const again = await world.open()
    expect(await again.verify(1)).to.equal('corrupt')
    const reader = await again.openRead(1, 0, block, true)
    expect(await reader.next()).to.deep.equal(bytes.subarray(0, block))
    reader.close()
    await again.close()
  })

  it('still drops a torn write without a report', async () => {
    const { world, disk } = await start()
    await put(disk, 1, content(1, small))
    world.faults.stopAt = world.faults.total + 2
    const stopped = world.faults.whenStopped()
    put(disk, 2, content(2, 2 * block)).catch(() => undefined)
    await stopped
    let sectors = 0
    world.crash(() => (sectors++ < 5 ? 0 : 1))
    let replayed: unknown
    const again = await openDisk(world.deps, { ...world.options, onReplayed: (result) => void (replayed = result) })
    expect(replayed).to.deep.include({ torn: true, damage: [], suspects: [] })
    expect(await again.missing([1, 2])).to.deep.equal([2])
    expect(await again.quarantined()).to.deep.equal([])
    await again.close()
  })

  it('ignores a position that a power failure has torn', async () => {
    const { world, disk } = await start()
    await put(disk, 1, content(1, small))
    world.crash(keepAll)
    // The extent's last digit.
    world.files.contents.get('index-open')?.set(Buffer.from('9'), 17)
    let replayed: unknown
    const again = await openDisk(world.deps, { ...world.options, onReplayed: (result) => void (replayed = result) })
    expect(replayed).to.deep.include({ damage: [], groups: 1 })
    await again.close()
  })

  it('writes the index instead if the synced position cannot be noted', async () => {
    const { world, disk } = await start()
    world.files.acceptsNotes = false
    const writes = world.faults.count('batch')
    await put(disk, 1, content(1, small))
    expect(world.faults.count('batch')).to.equal(writes + 1)
    await disk.close()
  })

  it('forgets the position in a rebuild, which may end the log before it', async () => {
    const world = await killedAndDamaged()
    world.kv.corrupt = true
    await world.open()
    expect(Buffer.from(world.files.contents.get('index-open') ?? []).toString()).to.equal('1\n')
  })
})
