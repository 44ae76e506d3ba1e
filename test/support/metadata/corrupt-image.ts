/**
 * The store of corruption.ts in memory. Runs are a hundred times faster than on real files, so every byte of the log
 * can be flipped. The real engine runs on the journal disk (test/support/disk/journal.ts).
 */

import { cp, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { toHex } from '../../../src/base/bytes.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { extentNumberOf } from '../../../src/drivers/fs/extent-names.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { DiskJournal, Image } from '../disk/journal.ts'
import { seeded, testHasher } from '../disk/world.ts'
import { type Outcome, outcomeOf, type Spot } from './corruption.ts'
import { silentLog, silentMetrics } from '../fakes/sinks.ts'

const sectorBytes = 4096

function addExtent(image: Image, number: number, bytes: Buffer): void {
  const sectors = new Map<number, Uint8Array>()
  for (let at = 0; at < bytes.length; at += sectorBytes) {
    const sector = new Uint8Array(bytes.subarray(at, at + sectorBytes))
    if (sector.some((byte) => byte !== 0)) sectors.set(at / sectorBytes, sector)
  }
  image.names.set(number, number)
  image.inodes.set(number, { size: bytes.length, sectors, holes: new Set() })
}

/** Reads the store in `directory`; `work` is a place for a copy of its index. */
export async function imageOf(directory: string, work: string): Promise<Image> {
  const image = new Image()
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    if (!entry.isFile()) continue
    const bytes = await readFile(join(directory, entry.name))
    const number = extentNumberOf(entry.name)
    if (number !== undefined) addExtent(image, number, bytes)
    else image.files.set(entry.name, new Uint8Array(bytes))
  }
  await cp(join(directory, 'index'), join(work, 'index'), { recursive: true })
  const kv = await createLevelFactory(work).open('index')
  const store = image.store('index')
  for await (const { key, value } of kv.iterate({})) store.set(toHex(key), value)
  await kv.close()
  await rm(work, { recursive: true, force: true })
  return image
}

/** Flips one byte of an extent and runs the engine, as `flipAndLive` does on real files. */
export function flipInMemory(image: Image, spot: Spot): Promise<Outcome> {
  const number = extentNumberOf(spot.file)
  if (number === undefined) throw new Error(`${spot.file} is no extent`)
  const damaged = image.clone()
  damaged.change(number, spot.offset, (byte) => byte ^ spot.mask)
  const journal = new DiskJournal(damaged, () => Promise.resolve())
  const random = seeded(7)
  return outcomeOf(async () => ({
    files: journal.files,
    extents: journal.extents,
    kv: journal.kv,
    hasher: testHasher,
    clock: createNodeClock(),
    entropy: { bytes: (length: number) => Uint8Array.from({ length }, () => random() * 256), unit: random },
    log: silentLog,
    metrics: silentMetrics,
  }))
}
