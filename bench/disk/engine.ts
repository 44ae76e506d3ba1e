/** Opens the disk engine on the real drivers for benchmarks, counts its syncs, and puts and reads chunks. */

import { readFileSync } from 'node:fs'
import { setImmediate as turn } from 'node:timers/promises'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { openExtentFiles } from '../../src/drivers/fs/extents.ts'
import { createFiles } from '../../src/drivers/fs/files.ts'
import { createXxHasher } from '../../src/drivers/system/hasher.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import { createTextMetrics } from '../../src/drivers/telemetry/metrics-text.ts'
import type { ExtentFiles } from '../../src/ports/extents.ts'
import type { Log } from '../../src/ports/log.ts'
import { openDisk } from '../../src/storage/engine/open.ts'
import type { DiskOptions } from '../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { pieceMemory } from '../../src/wire/byte-pool.ts'

/** Bytes of one call of `write`, as they come from the network. */
const frameBytes = 512 * 1024

function ignore(): void {}

const quiet: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, with: () => quiet }

export interface BenchDisk {
  readonly disk: DiskEngine
  readonly extents: ExtentFiles
  /** fdatasyncs of the extent log so far. */
  syncs(): number
}

export async function openBenchDisk(directory: string, options: Omit<DiskOptions, 'path'>): Promise<BenchDisk> {
  const extents = await openExtentFiles(directory)
  const metrics = createTextMetrics()
  const syncs = metrics.histogram('holdfast_disk_io_seconds', { kind: 'sync' })
  const deps = {
    files: createFiles(directory),
    extents,
    kv: createLevelFactory(directory),
    hasher: await createXxHasher(),
    clock: createNodeClock(),
    entropy: { bytes: (length: number) => crypto.getRandomValues(new Uint8Array(length)), unit: Math.random },
    log: quiet,
    metrics,
  }
  const disk = await openDisk(deps, { path: directory, ...options })
  return { disk, extents, syncs: () => syncs.count }
}

/** Never aborted. */
const { signal } = new AbortController()

export async function putChunk(disk: DiskEngine, id: number, chunk: Uint8Array): Promise<void> {
  const writer = await disk.beginPut({ id, length: chunk.length, lease: 1 }, signal)
  for (let at = 0; at < chunk.length; at += frameBytes) writer.write(chunk.subarray(at, at + frameBytes))
  await writer.commit()
}

/** Writes one frame per event-loop iteration, as from a socket, so that disk completions can interleave. */
export async function receiveChunk(disk: DiskEngine, id: number, chunk: Uint8Array): Promise<void> {
  const writer = await disk.beginPut({ id, length: chunk.length, lease: 1 }, signal)
  for (let at = 0; at < chunk.length; at += frameBytes) {
    await turn()
    writer.write(chunk.subarray(at, at + frameBytes))
  }
  await writer.commit()
}

export async function readChunk(disk: DiskEngine, id: number, offset = 0, length = 0): Promise<void> {
  const reader = await disk.openRead(id, offset, length)
  // As a node does when a piece was sent.
  for (let piece = await reader.next(); piece !== undefined; piece = await reader.next()) pieceMemory.giveBack(piece)
  reader.close()
}

/** Runs `count` tasks, `width` at once. */
export async function inParallel(count: number, width: number, task: (index: number) => Promise<void>): Promise<void> {
  let next = 0
  const lane = async (): Promise<void> => {
    while (next < count) await task(next++)
  }
  await Promise.all(Array.from({ length: width }, lane))
}

/** Bytes that this process has written to storage (write_bytes), or 0 if unavailable. */
export function bytesToStorage(): number {
  try {
    return Number(/^write_bytes: (\d+)$/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1] ?? 0)
  } catch {
    return 0
  }
}
