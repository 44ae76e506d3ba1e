/** Backups and the journal on the filesystem of a real disk engine that puts have filled (docs/RULES.md, history rule 7). */

import assert from 'node:assert/strict'
import { diskSizesOf } from '../../../src/main/node/storage-disks.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { backupNameOf, partialName } from '../../../src/server/backups/names.ts'
import { backupRoomIn } from '../../../src/server/backups/room.ts'
import { SimDirectory } from '../../../src/sim/world/directories.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { content, DiskWorld, put } from '../../support/disk/world.ts'
import { codeOf } from '../../support/outcomes.ts'

const MiB = 2 ** 20
const totalBytes = 300 * MiB
const backupName = backupNameOf({ incarnation: 1, index: 1 })
const chunk = content(1, MiB)

describe('a data disk that puts have filled', () => {
  let world: DiskWorld
  let directory: SimDirectory
  let engine: DiskEngine

  async function addFile(name: string, bytes: number): Promise<void> {
    directory.backups.replace(name, new Uint8Array(bytes))
    world.extents.othersBytes += bytes
    await world.pass(11_000)
  }

  async function fill(from: number): Promise<number[]> {
    const ids: number[] = []
    for (let id = from; (await codeOf(put(engine, id, chunk))) === 'none'; id++) ids.push(id)
    return ids
  }

  beforeEach(async () => {
    const config = { reserveBytes: 1024 * MiB, extentBytes: 256 * MiB, hasLowPreallocation: false }
    world = new DiskWorld(1, diskSizesOf(config, totalBytes), totalBytes)
    directory = new SimDirectory('/disk')
    const backupRoom = () => backupRoomIn(directory.diskPort().backups)
    engine = await openDisk({ ...world.deps, backupRoom }, world.options)
  })

  afterEach(() => engine.close())

  it('has room for the next backup and a journal as large, also after compaction and more puts', async () => {
    const space = async () => ({ freeBytes: (await world.extents.space()).free, totalBytes, device: 1 })
    const disk = new BackupDisk(world.deps, { ...directory.diskPort(), space })
    await addFile(backupName, 50 * MiB)
    const ids = await fill(1)
    await disk.checkRoom('backup', 100 * MiB)
    await engine.delete(ids.filter((id) => id % 3 > 0))
    await world.pass(20_000)
    assert.ok((await fill(1000)).length > ids.length / 3)
    await disk.checkRoom('backup', 100 * MiB)
  })

  it('takes no further space from puts while a backup is written into its room', async () => {
    await addFile(backupName, 50 * MiB)
    const before = engine.status().freeForNewBytes
    await addFile(partialName, 40 * MiB)
    assert.deepEqual([before > 0, engine.status().freeForNewBytes], [true, before])
  })

  it('still compacts when the room for backups exceeds its free space', async () => {
    world.extents.othersBytes = 160 * MiB
    const ids = await fill(1)
    await addFile(backupName, 40 * MiB)
    const before = engine.status().usedBytes
    await engine.delete(ids.filter((id) => id % 3 > 0))
    await world.until(() => engine.status().usedBytes < before - 10 * MiB)
  })
})
