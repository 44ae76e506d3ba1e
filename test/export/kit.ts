/** Exports copies of the disks of a simulated cluster, which a test may damage first. */

import { decodeChunkRecord } from '../../src/core/chunk/index-record.ts'
import { indexKeys } from '../../src/core/chunk/keyspace.ts'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { DiskSource } from '../../src/export/disks/source.ts'
import { loadState, type LoadedState } from '../../src/export/disks/state.ts'
import type { ExportEnv } from '../../src/export/types.ts'
import { parseChunkId } from '../../src/model/ids.ts'
import { bareSimDisk, type Exported, exportToMemory, simScratch } from '../../src/sim/export/disks.ts'
import type { SimDirectory } from '../../src/sim/world/directories.ts'
import { simHasher } from '../../src/sim/world/sinks.ts'
import { indexName } from '../../src/storage/engine/index/state.ts'
import { ManualClock } from '../support/fakes/manual-clock.ts'
import { bucket, type StripeCluster } from '../support/stripes.ts'

export const env: ExportEnv = { clock: new ManualClock(), hasher: simHasher, crypto: nodeCrypto }

/** A backup of the metadata, and the disks at some later time. */
export class Remains {
  readonly disks: SimDirectory[]
  readonly #backup: readonly Uint8Array[]

  constructor(backup: readonly Uint8Array[], disks: SimDirectory[]) {
    this.#backup = backup
    this.disks = disks
  }

  /** `then` runs between the backup and the copy of the disks. */
  static async of(cluster: StripeCluster, then?: () => Promise<void>): Promise<Remains> {
    const backup: Uint8Array[] = []
    const take = async (pieces: AsyncIterable<Uint8Array>): Promise<void> => {
      for await (const piece of pieces) backup.push(piece.slice())
    }
    await cluster.store.admin.backup(take, { keepMs: 0 })
    await then?.()
    return new Remains(
      backup,
      cluster.storages.flatMap(({ disks }) => disks.map((disk) => disk.copy())),
    )
  }

  /** Fresh copies of the disks that `isKept` accepts. */
  with(isKept: (disk: SimDirectory, at: number) => boolean = () => true): Remains {
    return new Remains(
      this.#backup,
      this.disks.filter(isKept).map((disk) => disk.copy()),
    )
  }

  /** The disks whose index has the chunk. */
  holders(id: number): SimDirectory[] {
    return this.disks.filter(({ kv }) => kv.peek(indexName, indexKeys.chunk(id)) !== undefined)
  }

  async open(): Promise<{ state: LoadedState; chunks: DiskSource }> {
    const backup = this.#backup
    const read = async function* (): AsyncGenerator<Uint8Array> {
      yield* backup
    }
    const state = await loadState(env, simScratch(), [], { named: { kind: 'backup', path: 'backup', read } })
    return {
      state,
      chunks: await DiskSource.open(
        env,
        state,
        this.disks.map((disk) => bareSimDisk(env, disk)),
      ),
    }
  }

  /** `prepare` may change the loaded state. */
  async export(prepare?: (state: LoadedState) => Promise<void>): Promise<Exported> {
    const { state, chunks } = await this.open()
    await prepare?.(state)
    return exportToMemory(env, { records: state.records, chunks, masterKeys: [] }, state.kv)
  }
}

/** Flips a bit of the chunk's copy in the log. */
export function rot({ kv, extents }: SimDirectory, id: number, offset: number): void {
  const value = kv.peek(indexName, indexKeys.chunk(id))!
  const { extent, payload } = decodeChunkRecord(id, value, simHasher.sumInto)!.location
  extents.flip(extent, payload + offset)
}

/** Overwrites a deleted copy of these bytes with zeros, as compaction would in time. */
export function erase({ extents }: SimDirectory, bytes: Uint8Array): void {
  for (const number of extents.numbers) {
    const file = Buffer.from(extents.peek(number)!)
    const at = file.indexOf(bytes)
    if (at >= 0) extents.replace(number, new Uint8Array(file.fill(0, at, at + bytes.length)))
  }
}

export async function chunkIdsOf({ store }: StripeCluster, key: string): Promise<number[]> {
  return (await store.stat(bucket, key)).chunks.map(({ id }) => parseChunkId(id)!)
}
