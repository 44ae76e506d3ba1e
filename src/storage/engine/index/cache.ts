/**
 * Caches recently read index records, and the highest stored id in each block of ids. Every put checks whether its id
 * exists, and a lease's ids ascend, so the highest id nearly always answers that without LevelDB.
 *
 * Invariants: a cached record equals the index's. Every change calls `changing` before and `changed` after its write,
 * and a read that overlaps a change is not cached. An id above a known top is not stored. Bytes and blocks are limited.
 */

import { assert } from '../../../base/assert.ts'
import { chunkIdOfKey } from '../../../core/chunk/keyspace.ts'
import type { ChunkRecord, IndexChange } from '../../../core/chunk/index-record.ts'
import type { ChunkId } from '../../../model/ids.ts'

const bytesMax = 16 * 1024 * 1024
/** What a decoded record costs beside the bytes of its value. */
const recordOverhead = 400
const blockIds = 65_536
const blocksMax = 1024
const absentMax = 4096

interface CachedRecord {
  readonly record: ChunkRecord
  readonly bytes: number
}

interface Top {
  id: ChunkId
  /** False until the index was queried. Changes are tracked from before the query. */
  known: boolean
}

/** Reads of one id under way, and how often it changed since the first of them began. */
interface Reads {
  count: number
  changes: number
}

/** A read in flight. Its result is cached unless the id changes meanwhile. */
export interface Reading {
  readonly id: ChunkId
  readonly changes: number
}

export class IndexCache {
  /** Least recently used first. */
  readonly #records = new Map<ChunkId, CachedRecord>()
  readonly #reads = new Map<ChunkId, Reads>()
  readonly #changing = new Map<ChunkId, number>()
  readonly #tops = new Map<number, Top>()
  /** Ids that a lookup did not find. A repair looks each chunk up before it pulls it, and again to store it. */
  readonly #absent = new Set<ChunkId>()
  #bytes = 0

  get(id: ChunkId): ChunkRecord | undefined {
    const found = this.#records.get(id)
    if (found === undefined) return undefined
    this.#records.delete(id)
    this.#records.set(id, found)
    return found.record
  }

  /** True if the id is known not to be stored. */
  isAbsent(id: ChunkId): boolean {
    const top = this.#tops.get(Math.floor(id / blockIds))
    return (top?.known === true && id > top.id) || this.#absent.has(id)
  }

  /** The id's block (end exclusive), if its top has not been queried yet. */
  unknownBlock(id: ChunkId): { from: ChunkId; to: ChunkId } | undefined {
    const block = Math.floor(id / blockIds)
    if (this.#tops.has(block)) return undefined
    this.#evictTop()
    this.#tops.set(block, { id: 0, known: false })
    return { from: block * blockIds, to: (block + 1) * blockIds }
  }

  /** Records the highest stored id of the block at `from`; 0 if it is empty. */
  blockKnown(from: ChunkId, highest: ChunkId): void {
    const top = this.#tops.get(from / blockIds)
    if (top === undefined) return
    top.id = Math.max(top.id, highest)
    top.known = true
  }

  /** The query failed. */
  blockUnknown(from: ChunkId): void {
    this.#tops.delete(from / blockIds)
  }

  #evictTop(): void {
    if (this.#tops.size < blocksMax) return
    for (const [block, { known }] of this.#tops) {
      if (!known) continue
      this.#tops.delete(block)
      return
    }
  }

  startReading(id: ChunkId): Reading {
    const reads = this.#reads.get(id) ?? { count: 0, changes: 0 }
    reads.count++
    this.#reads.set(id, reads)
    return { id, changes: reads.changes }
  }

  /** Call before `endReading` if the read found no record. */
  notFound({ id, changes }: Reading): void {
    if (this.#reads.get(id)?.changes !== changes || this.#changing.has(id)) return
    if (this.#absent.size >= absentMax) this.#absent.clear()
    this.#absent.add(id)
  }

  /** Ends a read and caches `record`, if any. `valueBytes` is its encoded size. */
  endReading({ id, changes }: Reading, record: ChunkRecord | undefined, valueBytes: number): void {
    const reads = this.#reads.get(id)
    assert(reads !== undefined, 'a reading ends once')
    reads.count--
    if (reads.count === 0) this.#reads.delete(id)
    // Small chunks are not cached: the page cache has them, and checks must see the index's own bytes.
    if (record === undefined || record.inline !== undefined) return
    if (reads.changes !== changes || this.#changing.has(id)) return
    this.#forget(id)
    const bytes = valueBytes + recordOverhead
    this.#records.set(id, { record, bytes })
    this.#bytes += bytes
    for (const oldest of this.#records.keys()) {
      if (this.#bytes <= bytesMax) return
      this.#forget(oldest)
    }
  }

  #forget(id: ChunkId): void {
    this.#absent.delete(id)
    const found = this.#records.get(id)
    if (found === undefined) return
    this.#records.delete(id)
    this.#bytes -= found.bytes
  }

  /** These changes are about to be written. */
  changing(changes: readonly IndexChange[]): void {
    for (const { type, key } of changes) {
      const id = chunkIdOfKey(key)
      if (id === undefined) continue
      this.#changing.set(id, (this.#changing.get(id) ?? 0) + 1)
      this.#forget(id)
      if (type === 'put') this.#raiseTop(id)
    }
  }

  #raiseTop(id: ChunkId): void {
    const top = this.#tops.get(Math.floor(id / blockIds))
    if (top !== undefined) top.id = Math.max(top.id, id)
  }

  /** The changes were written, or the write failed and so did the disk. */
  changed(changes: readonly IndexChange[]): void {
    for (const { type, key } of changes) {
      const id = chunkIdOfKey(key)
      if (id === undefined) continue
      // Raise it again: a query for the top during the write may have missed this id.
      if (type === 'put') this.#raiseTop(id)
      const reads = this.#reads.get(id)
      if (reads !== undefined) reads.changes++
      const count = (this.#changing.get(id) ?? 1) - 1
      if (count === 0) this.#changing.delete(id)
      else this.#changing.set(id, count)
    }
  }
}
