/** A read-only disk is still monitored, because it is often dying and its replicas still count as valid. */

import { expect } from 'chai'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'

const large = 200_000

/** Stores small chunks 1 to 3 and large chunks 4 to 6, then makes the filesystem read-only. */
async function readOnlyDisk(world: DiskWorld): Promise<DiskEngine> {
  const disk = await world.open()
  for (let id = 1; id <= 6; id++) await put(disk, id, content(id, id <= 3 ? 2000 : large))
  world.faults.readOnly = true
  expect(await codeOf(put(disk, 7, content(7, 2000)))).to.equal('DISK_FAILED')
  expect(disk.status().state).to.equal('read-only')
  return disk
}

describe('a read-only disk', () => {
  it('is fully scrubbed: corruption is reported, readable chunks stay, and nothing is written', async () => {
    const world = new DiskWorld(1, { compaction: { liveRatio: 0, bytesPerSecond: 1, idleMs: 1e12 } })
    const disk = await readOnlyDisk(world)
    const told = new Set<number>()
    disk.onCorrupt((id) => told.add(id))
    const blocks = Buffer.from(world.extents.files.get(1)?.current ?? [])
    // One small chunk has lost its copy in the log, another the one in the index; the large ones have no other.
    for (const id of [1, 4]) world.extents.flip(1, blocks.indexOf(content(id, 64)))
    for (const id of [2, 5]) {
      world.kv.tamper('index', indexKeys.chunk(id), (value) => {
        const at = id === 2 ? value.length - 1 : 20
        value[at] = (value[at] ?? 0) ^ 1
      })
    }
    // The extent that was being preallocated.
    await world.pass(1000)
    const changes = [...world.faults.counts]
    disk.startScrub()
    await world.pass(600_000, () => disk.scrub().state === 'off' && disk.scrub().suspects === 0)
    expect(disk.scrub()).to.include({ state: 'off', pass: 1, healed: 0 })
    expect([...told]).to.have.members([4, 5])
    for (const id of [1, 2, 3]) expect(await get(disk, id)).to.deep.equal(content(id, 2000))
    expect(await get(disk, 6)).to.deep.equal(content(6, large))
    expect([...world.faults.counts]).to.deep.equal(changes)
    await disk.close()
  })

  it('reports that a restart would lose an extent that was removed later', async () => {
    const world = new DiskWorld()
    const disk = await readOnlyDisk(world)
    await world.pass(25_000)
    expect(disk.status().holdsRemovedFiles).to.equal(false)
    world.extents.files.delete(1)
    await world.pass(25_000)
    expect(disk.status()).to.include({ state: 'read-only', holdsRemovedFiles: true })
    expect(await get(disk, 4)).to.deep.equal(content(4, large))
    await disk.close()
  })

  it('fails when its directory no longer holds the disk', async () => {
    const world = new DiskWorld()
    const disk = await readOnlyDisk(world)
    await world.pass(25_000)
    expect(disk.status().state).to.equal('read-only')
    world.files.contents.delete('identity')
    await world.pass(25_000, () => disk.status().state === 'failed')
    expect(disk.status()).to.include({ state: 'failed', reason: 'looking for its identity file: it is gone' })
    await disk.close()
  })
})
