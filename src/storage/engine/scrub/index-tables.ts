/** The part of a scrub pass that works on the index's files. Each step yields the bytes that it counts for in pacing. */

import type { ChunkId } from '../../../model/ids.ts'
import { indexName } from '../index/state.ts'
import type { OpenDisk } from '../parts.ts'
import type { SmallCopies } from '../index/small-copies.ts'
import type { Replicas } from '../replicas.ts'

type IndexSteps = AsyncGenerator<number, void, void>

/** The size of LevelDB's tables. */
const tableBytes = 2 * 1024 * 1024
/** Their dropped copies take at most 32 MiB. A checkpoint may have to wait for one step. */
const recordsPerStep = 2048

/**
 * Verifies every table, because a start verifies only the newest. Damage must show twice: a read error may be
 * transient, and a rebuild takes long.
 */
async function* checkTables({ deps, parts }: OpenDisk, onDamage: (damage: string) => Promise<void>): IndexSteps {
  let damage: string | undefined
  for (let scan = 0; scan < 2; scan++) {
    damage = undefined
    for await (damage of deps.kv.scanForCorruption?.(indexName, true) ?? []) {
      if (damage !== undefined) break
      yield Math.min(tableBytes, parts.index.tableBytes)
    }
    if (damage === undefined) return
  }
  if (damage !== undefined) await onDamage(damage)
}

/** Frees the space of dropped copies. The records that replaced them are too small to make LevelDB do that. */
async function* compactTables({ parts: { index } }: OpenDisk, isWanted: () => boolean): IndexSteps {
  for (let from: ChunkId = 0; isWanted();) {
    const last = (await index.list(from, Number.MAX_SAFE_INTEGER, recordsPerStep)).at(-1)
    if (last === undefined) return
    await index.compact(from, last + 1)
    from = last + 1
    yield tableBytes
  }
}

interface TablesParts extends OpenDisk {
  readonly replicas: Pick<Replicas, 'damaged'>
  readonly copies: SmallCopies
}

/** One pass checks the tables before the extents, and compacts them afterwards. */
export class IndexTables {
  readonly #disk: TablesParts
  readonly #steps: Readonly<Record<'check' | 'compact', IndexSteps>>

  constructor(disk: TablesParts) {
    this.#disk = disk
    const check = checkTables(disk, (damage) => disk.replicas.damaged.fileDamaged(damage))
    this.#steps = { check, compact: compactTables(disk, () => this.dropsCopies) }
  }

  /** A disk in trouble keeps every copy. */
  get dropsCopies(): boolean {
    const { copies, gate, replicas } = this.#disk
    return copies.areDropped && gate.state === 'ok' && !replicas.damaged.isIndexDamaged
  }

  /** Undefined once that part has ended or failed. */
  async step(part: 'check' | 'compact'): Promise<number | undefined> {
    const next = await this.#steps[part].next()
    return next.done === true ? undefined : next.value
  }
}
