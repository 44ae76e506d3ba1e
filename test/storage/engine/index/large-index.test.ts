/** A large index in a real LevelDB: the limit on copies of small chunks, and the check of its tables. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'chai'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import { createLevelFactory } from '../../../../src/drivers/leveldb/kv.ts'
import { createThreadedLevelFactory } from '../../../../src/drivers/leveldb/thread/factory.ts'
import { createNodeClock } from '../../../../src/drivers/system/clock.ts'
import { chunkKeys } from '../../../../src/storage/engine/index/chunk-index.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'

const indexBytes = 200_000
const chunkBytes = 10_000
const ids = Array.from({ length: 100 }, (_, i) => i + 1)

async function scrub(disk: DiskEngine): Promise<void> {
  disk.startScrub()
  while (disk.scrub().state === 'running') await pause(5)
}

function flip(path: string): void {
  const bytes = readFileSync(path)
  bytes[500] = (bytes[500] as number) ^ 1
  writeFileSync(path, bytes, { flag: 'r+' })
}

describe('a large index', () => {
  let directory: string
  let world: DiskWorld
  let disk: DiskEngine | undefined

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-index-'))
    world = new DiskWorld(1, { indexBytes })
  })

  afterEach(async () => {
    await disk?.close()
    rmSync(directory, { recursive: true, force: true })
  })

  const tables = (): string[] =>
    readdirSync(join(directory, 'index'))
      .sort()
      .flatMap((name) => (name.endsWith('.ldb') ? join(directory, 'index', name) : []))
  const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0
  const tableBytes = (): number => tables().reduce((sum, path) => sum + sizeOf(path), 0)

  async function restart(clusterVersion: number): Promise<DiskEngine> {
    await disk?.close()
    const kv = createThreadedLevelFactory(directory, directory)
    disk = await openDisk({ ...world.deps, kv, clock: createNodeClock() }, world.options)
    disk.configure?.({ clusterVersion, metaReserveBytes: 0 })
    return disk
  }

  async function fill(clusterVersion: number): Promise<void> {
    for (const half of [ids.slice(0, 50), ids.slice(50)]) {
      const open = await restart(clusterVersion)
      for (const id of half) await put(open, id, content(id, chunkBytes))
    }
    await disk?.close()
  }

  async function expectAll(open: DiskEngine): Promise<void> {
    for (const id of ids) expect(Buffer.compare(await get(open, id), content(id, chunkBytes))).to.equal(0)
  }

  it('takes no copies of small chunks beyond its limit', async () => {
    await fill(4)
    expect(tableBytes()).to.be.within(0.9 * indexBytes, 1.2 * indexBytes)
    await expectAll(await restart(4))
  })

  it('drops its copies in a scrub from cluster version 4, but first heals the log from them', async () => {
    await fill(3)
    await scrub(await restart(3))
    expect(tableBytes()).to.be.at.least(ids.length * chunkBytes)
    const extent = world.extents.files.get(1)
    extent?.flip(Buffer.from(extent.current).indexOf(content(7, chunkBytes)) + 100)
    const open = await restart(4)
    await scrub(open)
    expect(open.scrub()).to.include({ healed: 1, findings: 0 })
    expect(tableBytes()).to.be.below(indexBytes)
    await expectAll(await restart(4))
  })

  it('is rebuilt after the scrub has found a damaged table', async () => {
    await fill(3)
    const open = await restart(3)
    for (const path of tables()) if (sizeOf(path) > chunkBytes) flip(path)
    await scrub(open)
    expect(open.status()).to.include({ restartMends: true, unnamedLosses: 1 })
    const again = await restart(3)
    expect(again.rebuilt).to.equal(true)
    await expectAll(again)
  })

  it('skips old tables of chunk records at the start, but no table with other keys', async () => {
    const factory = createLevelFactory(directory)
    const kv = await factory.open('index')
    for (const key of [indexKeys.extent(1), ...ids.slice(0, 10).map(indexKeys.chunk)]) {
      await kv.batch([{ type: 'put', key, value: content(1, 1000) }], { sync: false })
      await kv.flush()
    }
    await kv.close()
    const [ofExtents = '', oldest = ''] = tables()
    flip(oldest)
    expect(await factory.check?.('index', { sampled: chunkKeys })).to.equal(undefined)
    expect(await factory.check?.('index', { sampled: chunkKeys, whole: true })).to.contain('checksum')
    flip(ofExtents)
    expect(await factory.check?.('index', { sampled: chunkKeys })).to.contain('checksum')
  })
})
