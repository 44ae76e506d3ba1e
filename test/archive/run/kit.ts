/** An archiver beside a simulated cluster, with a store in memory. */

import assert from 'node:assert/strict'
import { makePoint } from '../../../src/archive/run/make-point.ts'
import { inBatches } from '../../../src/archive/run/tables.ts'
import type { RunOptions } from '../../../src/archive/run/types.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Archive, ArchiveEnv, Batches, Point } from '../../../src/archive/types.ts'
import { decodeLocation, decodePack } from '../../../src/core/archive/records.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { masterKeyCheck } from '../../../src/model/access/key-ring.ts'
import type { Env } from '../../../src/ports/env.ts'
import { identityCompressor, MemoryArchiveFiles, MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import type { Timers } from '../../../src/sim/cluster/meta-config.ts'
import type { StripeCluster, StripeClusterOptions } from '../../support/stripes.ts'
import { onShortGrace } from '../../meta/control/claims/kit.ts'

export const masterKey: Uint8Array = new Uint8Array(32).fill(7)
/** Slow, because heartbeats are most of the cost of a long wait. */
const timers: Timers = {
  raft: { tickMs: 1000, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 4, leaseReads: false },
  health: { heartbeatMs: 4000, suspectMs: 12_000, downMs: 30_000 },
}

async function all<Item>(batches: Batches<Item>): Promise<Item[]> {
  const items: Item[] = []
  for await (const batch of batches) items.push(...batch)
  return items
}

export class Archiver {
  /** The store's clock, which has nothing to do with the cluster's. */
  storeMs = 5e11
  readonly files: MemoryArchiveFiles = new MemoryArchiveFiles(() => this.storeMs)
  readonly scratch: MemoryScratch = new MemoryScratch()
  readonly env: ArchiveEnv
  readonly #cluster: StripeCluster

  constructor(cluster: StripeCluster, env: Env) {
    this.#cluster = cluster
    this.env = { ...env, crypto: nodeCrypto, compressor: identityCompressor }
  }

  open(masterKeys: readonly Uint8Array[] = [masterKey]): Archive {
    return openArchive(this.env, { files: this.files, masterKeys })
  }

  run(options: Partial<RunOptions> = {}): Promise<Point> {
    return makePoint(this.env, {
      store: this.#cluster.store,
      archive: this.open(),
      scratch: this.scratch,
      excluded: [],
      lockMs: 0,
      rate: 0,
      damaged: [],
      confirmLease: () => Promise.resolve(),
      onProgress: () => undefined,
      signal: new AbortController().signal,
      ...options,
    })
  }

  /** Runs `work` each time that an image has been taken and none of its chunks is read yet. */
  runAfterImage(work: (images: number) => Promise<unknown>): Promise<Point> {
    const { admin, chunks } = this.#cluster.store
    const seen = new Set<string>()
    const claim: typeof chunks.claim = async (id, step, options) => {
      await chunks.claim(id, step, options)
      if (step === 'narrow' && !seen.has(id)) await work(seen.add(id).size)
    }
    return this.run({ store: { admin, chunks: { ...chunks, claim } } })
  }

  async switchKey(from: Uint8Array, to: Uint8Array): Promise<void> {
    const [replaces, check] = [masterKeyCheck(nodeCrypto, from), masterKeyCheck(nodeCrypto, to)]
    assert.ok((await this.#cluster.leadership.context.propose({ kind: 'recordMasterKey', check, replaces })).ok)
  }

  stored(folder: string): string[] {
    return [...this.files.stored.keys()].filter((name) => name.startsWith(folder))
  }

  named(point: Point): Promise<string[]> {
    return all(this.open().filesOf([point]))
  }

  async states(): Promise<string[]> {
    return (await this.open().points()).points.map(({ state }) => state)
  }

  /** The point alone has exactly these bytes, in the order of their chunk ids, and counts the use of its packs. */
  async assertHolds(point: Point, contents: readonly Uint8Array[], state = 'complete'): Promise<void> {
    const archive = this.open()
    assert.equal(point.state, state)
    const chunks = (await all(archive.table(point.locations).scan())).map(decodeLocation)
    assert.equal(chunks.length + point.missingChunks, point.image.chunks)
    const reads = await all(archive.readChunks([point], inBatches(chunks)))
    const found = reads.map((read) => ('bytes' in read ? read.bytes : assert.fail(read.error)))
    assert.ok(Buffer.concat(found).equals(Buffer.concat(contents)), 'the point has the bytes')
    const used = new Map<string, number>()
    for (const { pack, length } of chunks) used.set(pack.name, (used.get(pack.name) ?? 0) + length)
    const packs = (await all(archive.table(point.packs).scan())).map(decodePack)
    assert.deepEqual(new Map(packs.map(({ pack, usedBytes }) => [pack.name, usedBytes])), used)
  }
}

export function onArchiver(
  options: StripeClusterOptions,
  work: (cluster: StripeCluster, archiver: Archiver) => Promise<void>,
): () => Promise<void> {
  let client: Env
  const env = (given: Env, host: string): Env => {
    if (host === 'c1') client = given
    return options.env?.(given, host) ?? given
  }
  return onShortGrace({ nodes: 3, scrubs: false, timers, ...options, env }, async (cluster) => {
    const check = masterKeyCheck(nodeCrypto, masterKey)
    await cluster.leadership.context.propose({ kind: 'recordMasterKey', check, replaces: '' })
    await work(cluster, new Archiver(cluster, client))
  })
}

/** Destroys every replica of the object's chunks. */
export async function lose(cluster: StripeCluster, key: string): Promise<void> {
  for (const { id } of (await cluster.store.stat('photos', key)).chunks) {
    for (const { disks } of cluster.storages) for (const disk of disks) disk.rot(Number.parseInt(id, 16), true)
  }
}
