/** An archive in memory with two clocks that a test moves, and a record of what each point needs. */

import assert from 'node:assert/strict'
import { prune, type PruneOptions, type PruneResult } from '../../../src/archive/prune/prune.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Archive, ArchiveEnv, ArchiveWriter, FileRef, Point } from '../../../src/archive/types.ts'
import { decodePack, encodePack } from '../../../src/core/archive/records.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { masterKeyCheck } from '../../../src/model/access/key-ring.ts'
import { identityCompressor, MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy, simHasher, simLog, simMetrics } from '../../../src/sim/world/sinks.ts'

export const hourMs = 3_600_000
export const dayMs: number = 24 * hourMs
export const startMs: number = 20_000 * dayMs

export async function* oneBatch<Item>(items: readonly Item[]): AsyncIterable<readonly Item[]> {
  yield await Promise.resolve(items)
}

export class TestArchive {
  confirmedMs: number = startMs
  storeMs: number = startMs
  masterKey: Uint8Array = new Uint8Array(32)
  readonly files: MemoryArchiveFiles = new MemoryArchiveFiles(() => this.storeMs)
  readonly env: ArchiveEnv
  readonly packsOf: Map<string, readonly FileRef[]> = new Map()
  newest: Point | undefined

  constructor(seed = 1) {
    const world = new World({ turns: () => Promise.resolve() })
    this.env = {
      clock: simClock(world, new SimProcess('test')),
      entropy: simEntropy(new Seeded(seed)),
      hasher: simHasher,
      log: simLog(world, 'test', () => undefined),
      metrics: simMetrics,
      crypto: nodeCrypto,
      compressor: identityCompressor,
    }
  }

  pass(ms: number): void {
    this.confirmedMs += ms
    this.storeMs += ms
  }

  open(): Archive {
    return openArchive(this.env, { files: this.files, masterKeys: [this.masterKey] })
  }

  writer(lockedUntilMs = 0): ArchiveWriter {
    const keyCheck = masterKeyCheck(nodeCrypto, this.masterKey)
    return this.open().writer({ keyCheck, lockedUntilMs, beforeSend: () => Promise.resolve() })
  }

  pack(lockedUntilMs = 0): Promise<FileRef> {
    return this.writer(lockedUntilMs).pack([new Uint8Array(100)])
  }

  /** The points are named p1, p2 and so on. */
  async point(packs: readonly FileRef[], fields: Partial<Point> = {}): Promise<Point> {
    const writer = this.writer(fields.lockedUntilMs)
    const sequence = (this.newest?.sequence ?? 0) + 1
    const sorted = packs.toSorted((a, b) => (a.name < b.name ? -1 : 1))
    const entries = sorted.map((pack) => encodePack({ pack, usedBytes: 1 }))
    const position = { clusterId: 'test', incarnation: 0, version: 5, index: sequence, term: 1 }
    const point: Point = {
      id: `p${sequence}`,
      sequence,
      state: 'complete',
      image: {
        ...position,
        timeMs: this.confirmedMs,
        masterKeyCheck: '',
        objects: 0,
        chunks: 0,
        bytes: 0,
        excluded: [],
      },
      missingChunks: 0,
      sentBytes: 0,
      tookMs: 0,
      lockedUntilMs: 0,
      records: [],
      locations: [],
      packs: fields.packs ?? (await writer.table(this.newest?.packs ?? [], oneBatch(entries))),
      affected: { count: 0, names: [] },
      ...fields,
    }
    await writer.point(point)
    this.packsOf.set(point.id, sorted)
    this.newest = point
    return point
  }

  /** By default no rule keeps a point. */
  prune(options: Partial<PruneOptions> = {}): Promise<PruneResult> {
    return prune(this.env, {
      archive: this.open(),
      keep: [],
      protectedIds: new Set(),
      confirmedMs: this.confirmedMs,
      confirmLease: () => Promise.resolve(),
      signal: new AbortController().signal,
      ...options,
    })
  }

  /** Two passes, a day apart. */
  async pruneFully(options?: Partial<PruneOptions>): Promise<PruneResult> {
    await this.prune(options)
    this.pass(dayMs)
    return this.prune(options)
  }

  names(prefix = ''): string[] {
    return [...this.files.stored.keys()].filter((name) => name.startsWith(prefix)).toSorted()
  }

  has({ name }: FileRef): boolean {
    return this.files.stored.has(name)
  }

  /** The ids of the listed points. Fails if one of them lacks a file. */
  async wholePoints(): Promise<string[]> {
    const archive = this.open()
    const { points } = await archive.points()
    for (const { id, packs } of points) {
      const found: FileRef[] = []
      for await (const batch of archive.table(packs).scan()) found.push(...batch.map((entry) => decodePack(entry).pack))
      assert.deepEqual(found, this.packsOf.get(id))
      for (const pack of found) assert.ok(this.has(pack), `${id} lacks ${pack.name}`)
    }
    return points.map(({ id }) => id)
  }
}
