/** One engine on a modelled disk: its start, and its scrub and health under load. */

import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { periodOf } from '../../src/core/chunk/scrub.ts'
import { SlowWatch } from '../../src/core/health/slow.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import type { Kv, KvFactory } from '../../src/ports/kv.ts'
import { bystander } from '../../src/sim/cluster/run.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { chunkKeys } from '../../src/storage/engine/index/chunk-index.ts'
import { pieceMemory } from '../../src/wire/byte-pool.ts'
import { rounded } from '../lib/figures.ts'
import { drive } from './drive.ts'
import { defaults, ModelDisk, ModelWorld } from './world.ts'

const chunkBytes = 4 << 20
const dayMs = 86_400_000
const { signal } = new AbortController()

async function put(engine: DiskEngine, id: number, bytes: Uint8Array): Promise<void> {
  const writer = await engine.beginPut({ id, length: bytes.length, lease: 0 }, signal)
  writer.write(bytes)
  await writer.commit()
}

/** Keeps `inFlight` gets and puts of 4 MiB on the disk for a minute. Its five peers are idle SSDs. */
export function measureLoad(inFlight: number, slowness = 1) {
  const [model, disk, host] = [new ModelWorld(), new ModelDisk(), bystander('s1')]
  const [chunk, stored, windows] = [new Uint8Array(chunkBytes), 32, 6]
  return model.run(async () => {
    let scrubbed = 0
    const env = model.env(host)
    const count = (name: string, by = 1): void => {
      if (name === 'holdfast_scrub_read_bytes_total') scrubbed += by
    }
    // A short period makes the scrub take all that it may.
    const engine = await disk.open({ ...env, metrics: { ...env.metrics, count } }, host, {
      scrub: { ...defaults.scrub, periodMs: 1000 },
    })
    let last = 0
    while (last < stored) await put(engine, ++last, chunk)
    disk.drive.slowness = slowness
    engine.startScrub()
    const endMs = model.world.nowMs + windows * 10_000
    const get = async (): Promise<void> => {
      const reader = await engine.openRead(1 + model.random.below(stored), 0, 0)
      for (let piece = await reader.next(chunkBytes); piece !== undefined; piece = await reader.next(chunkBytes))
        pieceMemory.giveBack(piece)
      reader.close()
    }
    const clients = Array.from({ length: inFlight }, async (_, i) => {
      while (model.world.nowMs < endMs) await (i % 4 === 3 ? put(engine, ++last, chunk) : get())
    })
    const [watch, ssd] = [new SlowWatch(), { syncMs: 1, readMs: 0.2 }]
    let isFlagged = false
    for (let window = 0; window < windows; window++) {
      await model.pause(10_000)
      const { speed, state } = engine.status()
      if (watch.window(new Map([speed, ssd, ssd, ssd, ssd, ssd].entries())).size > 0 || state !== 'ok') isFlagged = true
    }
    const bytesPerMs = scrubbed / (windows * 10_000)
    const readP90Ms = rounded(engine.status().speed.readMs)
    await Promise.all(clients)
    const scrub = {
      scrubMegabytesPerSecond: rounded(bytesPerMs / 1000, 1),
      scrubDaysFor16TB: rounded(drive.capacityBytes / bytesPerMs / dayMs, 1),
      periodDays: periodOf(defaults.scrub, drive.capacityBytes) / dayMs,
    }
    return { inFlight, slowness, readP90Ms, isFlagged, ...scrub }
  })
}

const readBytes = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1])

/**
 * Starts a disk of `extents` small extents, cleanly and after a kill. Its index is a real LevelDB in `directory`, with
 * copies of chunks of 16 KiB. A checked file costs two seeks. LevelDB's own reads of mapped tables are not counted.
 */
export async function measureStart(directory: string, extents: number) {
  const [model, disk, host] = [new ModelWorld(), new ModelDisk(), bystander('s1')]
  const level = createLevelFactory(directory)
  let store: Kv | undefined
  const index: KvFactory = {
    ...level,
    open: async (name) => (store = await level.open(name)),
    check: async (name, options) => level.check?.(name, { ...options, io: (read) => disk.drive.seek(2).then(read) }),
  }
  const open = (): Promise<DiskEngine> =>
    disk.open(model.env(host), host, { extentBytes: 36 * 1024, arenaBytes: 1 << 20 }, index)
  disk.drive.slowness = 0
  let engine = await open()
  let last = 0
  const add = async (count: number): Promise<void> => {
    for (const end = disk.drive.files.size + count; disk.drive.files.size < end;)
      await put(engine, ++last, randomBytes(16 * 1024))
  }
  await add(extents)
  const runs = []
  for (const end of ['clean', 'killed']) {
    if (end === 'clean') await engine.close()
    // Virtual time stands still, so the old engine does nothing further.
    else await add(4).then(() => store?.close())
    const [{ seeks, busyMs }, bytes, cpu] = [disk.drive, readBytes(), process.cpuUsage()]
    engine = await open()
    const [{ user, system }, indexBytes] = [process.cpuUsage(cpu), readBytes() - bytes]
    runs.push({
      end,
      extents: disk.drive.files.size,
      indexMegabytes: rounded(((await store?.tables?.bytes(chunkKeys)) ?? 0) / 1e6),
      indexMegabytesRead: rounded(indexBytes / 1e6),
      seeks: disk.drive.seeks - seeks,
      diskSeconds: rounded((disk.drive.busyMs - busyMs + indexBytes / drive.bytesPerMs) / 1000, 1),
      cpuSeconds: rounded((user + system) / 1e6, 2),
    })
  }
  await engine.close()
  return runs
}
