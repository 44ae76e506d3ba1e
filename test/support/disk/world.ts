/** A disk engine on in-memory drivers, with shortcuts for tests. */

import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskDeps, DiskOptions } from '../../../src/storage/engine/types.ts'
import type { DiskEngine, PutRequest, PutResult } from '../../../src/storage/types.ts'
import { FaultPlan } from './fault-plan.ts'
import { ManualClock } from '../fakes/manual-clock.ts'
import { MemoryExtents, MemoryFiles } from '../fakes/memory-extents.ts'
import { MemoryKvFactory } from '../fakes/memory-kv.ts'
import { turns } from '../turns.ts'
import { silentLog, silentMetrics } from '../fakes/sinks.ts'

const stepMs = 500

export const testHasher = await createXxHasher()

/** A small seeded generator of numbers in [0, 1): mulberry32. */
export function seeded(seed: number): () => number {
  // Signed, because V8 allocates a number above 2^31 on the heap.
  let state = seed | 0
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let t = state
    t = Math.imul(t ^ (t >>> 15), t | 1)
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61)
    return ((t ^ (t >>> 14)) >>> 0) / 0x1_0000_0000
  }
}

/** `length` bytes that depend on `seed` and on their offset. */
export function content(seed: number, length: number): Uint8Array {
  const next = seeded(seed)
  const out = new Uint8Array(length)
  const words = new Uint32Array(out.buffer, 0, Math.floor(length / 4))
  for (let i = 0; i < words.length; i++) words[i] = next() * 0x1_0000_0000
  for (let i = words.length * 4; i < length; i++) out[i] = next() * 256
  return out
}

export class DiskWorld {
  readonly clock = new ManualClock()
  readonly extents: MemoryExtents
  readonly kv: MemoryKvFactory
  readonly files: MemoryFiles
  readonly options: DiskOptions
  readonly #random: () => number
  faults = new FaultPlan()

  constructor(seed = 1, options: Partial<DiskOptions> = {}, capacityBytes?: number) {
    this.#random = seeded(seed)
    this.extents = new MemoryExtents(capacityBytes, this.faults)
    this.kv = new MemoryKvFactory(this.faults)
    this.files = new MemoryFiles(this.faults)
    // The clock stands still during a put, so a put must not wait.
    const defaults = { path: '/disk', extentBytes: 1 << 20, reserveBytes: 0, arenaBytes: 4 << 20, spaceWaitMs: 0 }
    // Tests read and damage the stored index right after a put.
    this.options = { indexBufferBytes: 0, ...defaults, ...options }
  }

  get deps(): DiskDeps {
    return {
      files: this.files,
      extents: this.extents.under(this.faults),
      kv: this.kv,
      hasher: testHasher,
      clock: this.clock,
      entropy: {
        bytes: (length) => Uint8Array.from({ length }, () => this.#random() * 256),
        unit: this.#random,
      },
      log: silentLog,
      metrics: silentMetrics,
    }
  }

  open(): Promise<DiskEngine> {
    return openDisk(this.deps, this.options)
  }

  /** Advances the clock while the engine keeps running. Stops early when `isOver` is true. */
  async pass(ms: number, isOver: () => boolean | Promise<boolean> = () => false): Promise<void> {
    for (let at = 0; at < ms && !(await isOver()); at += stepMs) {
      this.clock.advance(stepMs)
      await turns(4)
    }
  }

  /** Advances the clock until `holds`. Rejects after a simulated hour. */
  async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    await this.pass(3_600_000, holds)
    if (!(await holds())) throw new Error(`it does not come true: ${String(holds)}`)
  }

  /** Simulates a crash. Unsynced writes survive at random. */
  crash(chance: () => number = this.#random): void {
    this.faults.stopped = true
    this.faults = new FaultPlan()
    this.extents.crash(chance, this.faults)
    this.kv.crash(chance, this.faults)
    this.files.faults = this.faults
  }
}

export async function put(
  disk: DiskEngine,
  id: number,
  bytes: Uint8Array,
  extra: Partial<PutRequest> = {},
): Promise<PutResult> {
  const writer = await disk.beginPut({ id, length: bytes.length, lease: 0, ...extra }, new AbortController().signal)
  for (let at = 0; at < bytes.length; at += 100_000) writer.write(bytes.subarray(at, at + 100_000))
  return writer.commit()
}

export async function get(disk: DiskEngine, id: number, offset = 0, length = 0): Promise<Uint8Array> {
  const reader = await disk.openRead(id, offset, length)
  const out = new Uint8Array(reader.bytes)
  let at = 0
  try {
    for (let piece = await reader.next(); piece !== undefined; piece = await reader.next()) {
      out.set(piece, at)
      at += piece.length
    }
  } finally {
    reader.close()
  }
  return out.subarray(0, at)
}
