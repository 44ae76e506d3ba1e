/**
 * A disk's index over the Kv port: which chunks are stored where, and the checkpoint from which the log is replayed.
 *
 * Changes are written unsynced, in log order, one batch at a time (two could be reordered). Acknowledgements rely on
 * the log's fdatasync. A checkpoint flushes the index, then saves its position and space accounting in one synced
 * batch.
 */

import {
  type ChunkRecord,
  type Checkpoint,
  decodeCheckpoint,
  decodeChunkRecord,
  decodeExtentRecord,
  decodeIndexed,
  decodeQuarantine,
  encodeCheckpoint,
  encodeExtentRecord,
  type IndexChange,
  type QuarantineRecord,
} from '../../../core/chunk/index-record.ts'
import { indexKeys, isQuarantineKey, numberOfKey } from '../../../core/chunk/keyspace.ts'
import type { Position } from '../../../core/chunk/position.ts'
import { decodeScrubCursor, encodeScrubCursor, type ScrubCursor } from '../../../core/chunk/scrub.ts'
import type { Freed, Location } from '../../../core/chunk/record.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { equalBytes, getU64, toHex } from '../../../base/bytes.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { DigestStore } from '../digests/digest-store.ts'
import type { Kv, KvOperation, KvSpan } from '../../../ports/kv.ts'
import { BufferedRecords } from './buffered-records.ts'
import { IndexCache } from './cache.ts'
import type { SyncedNote } from './open-marker.ts'
import type { Recount } from './space-accounting.ts'

/** Limit on remembered ids with quarantined bytes. */
const quarantinesMax = 65_536
const lookupsMax = 64
/** Highest offset of the root in a chunk record: after a u32, the version and two integers. */
const rootAtMax = 32

export const chunkKeys: KvSpan = { gte: indexKeys.chunk(0), lt: indexKeys.chunksEnd() }

/** Sentinel for an unreadable value. */
const unreadable = new Uint8Array(0)

/** `damaged`: a record exists but fails its checksum. */
export type IndexLookup =
  { readonly kind: 'held'; readonly record: ChunkRecord } | { readonly kind: 'damaged' } | { readonly kind: 'none' }

export class ChunkIndex {
  readonly digests: DigestStore
  readonly #kv: Kv
  readonly #records: BufferedRecords
  readonly #sum: Sum
  readonly #note: SyncedNote | undefined
  readonly #cache = new IndexCache()
  /** Approximate size of the changes since the last checkpoint, which LevelDB rewrites when it opens. */
  unflushedBytes = 0
  /** The size of the chunks' records on disk, as of the last checkpoint or compaction. */
  tableBytes = 0
  /** Ids that have or had quarantined bytes. Complete once `#quarantinesRead` resolves to true. */
  readonly #quarantined = new Set<ChunkId>()
  /** Resolves to false if reading failed. Each id is then looked up. */
  #quarantinesRead: Promise<boolean> | undefined

  /** Without `note`, nothing is buffered. */
  constructor(kv: Kv, sum: Sum, note?: SyncedNote) {
    this.#note = note
    this.#kv = kv
    this.#records = new BufferedRecords(kv)
    this.#sum = sum
    this.digests = new DigestStore(kv, sum)
  }

  cached(id: ChunkId): ChunkRecord | undefined {
    return this.#cache.get(id)
  }

  /** `fresh` bypasses the cache. */
  async get(id: ChunkId, fresh = false): Promise<IndexLookup> {
    if (!fresh && this.#cache.isAbsent(id)) return { kind: 'none' }
    const remembered = fresh ? undefined : this.#cache.get(id)
    if (remembered !== undefined) return { kind: 'held', record: remembered }
    const reading = this.#cache.startReading(id)
    let record: ChunkRecord | undefined
    let value: Uint8Array | undefined
    try {
      value = await this.#records.get(id)
      if (value !== undefined) record = decodeChunkRecord(id, value, this.#sum)
      else if (!fresh) this.#cache.notFound(reading)
    } finally {
      this.#cache.endReading(reading, record, value?.length ?? 0)
    }
    if (value === undefined) {
      await this.#learnBlock(id)
      return { kind: 'none' }
    }
    return record === undefined ? { kind: 'damaged' } : { kind: 'held', record }
  }

  /**
   * Looks up many ids in limited batches, since a record may hold a small chunk. A failed lookup rejects, or is passed
   * to `failed` and skipped.
   */
  async *getAll(
    ids: readonly ChunkId[],
    failed?: (id: ChunkId, error: unknown) => void,
  ): AsyncGenerator<readonly [ChunkId, IndexLookup], void, void> {
    const look = (id: ChunkId): Promise<IndexLookup | undefined> =>
      this.get(id).catch((error: unknown) => {
        if (failed === undefined) throw error
        failed(id, error)
        return undefined
      })
    for (let at = 0; at < ids.length; at += lookupsMax) {
      const some = ids.slice(at, at + lookupsMax)
      const found = await Promise.all(some.map(look))
      for (const [i, id] of some.entries()) {
        const known = found[i]
        if (known !== undefined) yield [id, known]
      }
    }
  }

  /** Finds the highest stored id in the block of `id`, so that new ids above it need no lookup. */
  async #learnBlock(id: ChunkId): Promise<void> {
    const block = this.#cache.unknownBlock(id)
    if (block === undefined) return
    const { from, to } = block
    try {
      let highest = 0
      const range = { gte: indexKeys.chunk(from), lt: indexKeys.chunk(to), reverse: true, limit: 1 }
      for await (const { key } of this.#records.iterate(range)) highest = numberOfKey(key)
      this.#cache.blockKnown(from, highest)
    } catch (error) {
      this.#cache.blockUnknown(from)
      throw error
    }
  }

  /** True if a corrupt record still contains this root. Damage rarely covers a whole record. */
  async showsRoot(id: ChunkId, root: Uint8Array): Promise<boolean> {
    const value = await this.#records.get(id)
    for (let at = 0; value !== undefined && at <= Math.min(rootAtMax, value.length - root.length); at++)
      if (equalBytes(value.subarray(at, at + root.length), root)) return true
    return false
  }

  async has(id: ChunkId): Promise<boolean> {
    if (this.#cache.isAbsent(id)) return false
    return (await this.#records.get(id)) !== undefined
  }

  /** The id's quarantined locations, in the form that a delete record frees them. */
  async quarantinesOf(id: ChunkId): Promise<Freed[]> {
    this.#quarantinesRead ??= this.#readQuarantines().then(
      () => true,
      () => false,
    )
    const all = await this.#quarantinesRead
    if (all && this.#quarantined.size <= quarantinesMax && !this.#quarantined.has(id)) return []
    const out: Freed[] = []
    for await (const { key, value } of this.#kv.iterate(indexKeys.quarantinesOf(id))) {
      // A damaged record's span stays accounted. That leaks space until a rebuild, but loses no data.
      const span = decodeQuarantine(key, value, this.#sum)?.location.span ?? 0
      out.push({ extent: getU64(key, 9), payload: getU64(key, 17), span, held: false })
    }
    return out
  }

  /** Quarantined bytes by extent. A damaged record counts as one byte: its extent is kept. */
  async quarantinedBytes(): Promise<Map<number, number>> {
    const out = new Map<number, number>()
    for await (const { key, value } of this.#kv.iterate(indexKeys.quarantines())) {
      const extent = getU64(key, 9)
      const span = decodeQuarantine(key, value, this.#sum)?.location.span ?? 1
      out.set(extent, (out.get(extent) ?? 0) + span)
    }
    return out
  }

  /** Counts everything: one pass over the whole index. */
  async recount(): Promise<Recount> {
    const live = new Map<number, number>()
    const add = ({ extent, span }: Location): void => void live.set(extent, (live.get(extent) ?? 0) + span)
    let chunks = 0
    let exact = true
    for await (const { key, value } of this.#records.iterate({ gte: indexKeys.chunk(0), lt: indexKeys.chunksEnd() })) {
      chunks++
      const record = decodeChunkRecord(numberOfKey(key), value, this.#sum)
      if (record === undefined) exact = false
      else add(record.location)
    }
    for await (const { key, value } of this.#kv.iterate(indexKeys.quarantines())) {
      const record = decodeQuarantine(key, value, this.#sum)
      if (record === undefined) exact = false
      else add(record.location)
    }
    return { chunks, live, exact }
  }

  /** Held ids from `from` to before `to`, ascending, at most `limit`. */
  async list(from: ChunkId, to: ChunkId, limit: number): Promise<ChunkId[]> {
    const ids: ChunkId[] = []
    const range = { gte: indexKeys.chunk(from), lt: indexKeys.chunk(to), limit, keysOnly: true }
    for await (const { key } of this.#records.iterate(range)) ids.push(numberOfKey(key))
    return ids
  }

  /** Up to `limit` chunks from `from` on, ascending. `record` is undefined if corrupt. */
  async records(from: ChunkId, limit: number): Promise<{ id: ChunkId; record: ChunkRecord | undefined }[]> {
    const out: { id: ChunkId; record: ChunkRecord | undefined }[] = []
    for await (const { key, value } of this.#records.iterate({
      gte: indexKeys.chunk(from),
      lt: indexKeys.chunksEnd(),
      limit,
    })) {
      const id = numberOfKey(key)
      out.push({ id, record: decodeChunkRecord(id, value, this.#sum) })
    }
    return out
  }

  /** The highest id that is held, 0 when none is. */
  async highest(): Promise<ChunkId> {
    const range = { gte: indexKeys.chunk(0), lt: indexKeys.chunksEnd(), reverse: true, limit: 1 }
    for await (const { key } of this.#records.iterate(range)) return numberOfKey(key)
    return 0
  }

  /** Loads the quarantined ids, so that deletes can skip the lookup. Quarantines are rare. */
  async #readQuarantines(): Promise<void> {
    const range = { ...indexKeys.quarantines(), limit: quarantinesMax + 1 }
    for await (const { key } of this.#kv.iterate(range)) this.#quarantined.add(numberOfKey(key))
  }

  /** The records that are only in memory. */
  get buffered(): Pick<BufferedRecords, 'bytes' | 'peek'> {
    return this.#records
  }

  /**
   * Adds the records of new chunks without a write. The next `apply` or checkpoint writes them. Does nothing and returns
   * false if `synced` cannot be noted: after a kill, damage to these chunks would then pass for a torn write.
   */
  async tryBuffer(changes: readonly IndexChange[], synced: Position): Promise<boolean> {
    if ((await this.#note?.write(synced)) !== true) return false
    this.#changing(changes)
    for (const change of changes) this.#records.add(change)
    this.#cache.changed(changes)
    return true
  }

  #changing(changes: readonly IndexChange[]): void {
    this.#cache.changing(changes)
    for (const change of changes) {
      const { type, key } = change
      this.unflushedBytes += 2 * key.length + (change.type === 'put' ? change.value.length : 0)
      const added = type === 'put' && isQuarantineKey(key)
      if (added && this.#quarantined.size <= quarantinesMax) this.#quarantined.add(numberOfKey(key))
    }
  }

  /** Writes changes, unsynced. */
  async apply(changes: readonly IndexChange[]): Promise<void> {
    this.#changing(changes)
    try {
      await this.#records.write(changes)
    } finally {
      this.#cache.changed(changes)
    }
  }

  /** `apply` for replay: skips changes that the index already has, which saves space on a full disk. */
  async applyAgain(changes: readonly IndexChange[]): Promise<void> {
    // The last change of a key wins.
    const last = [...new Map(changes.map((change) => [toHex(change.key), change])).values()]
    // Unreadable values are rewritten.
    const known = await Promise.all(last.map(({ key }) => this.#kv.get(key).catch(() => unreadable)))
    const open = last.filter((change, i) => {
      const value = known[i]
      if (value === unreadable) return true
      if (change.type === 'del') return value !== undefined
      return value === undefined || !equalBytes(value, change.value)
    })
    if (open.length > 0) await this.apply(open)
  }

  async checkpoint(): Promise<Checkpoint | 'damaged' | undefined> {
    const value = await this.#kv.get(indexKeys.checkpoint())
    if (value === undefined) return undefined
    return decodeCheckpoint(value, this.#sum) ?? 'damaged'
  }

  /** A position up to which the log is known to be indexed. */
  async indexed(): Promise<Position> {
    const value = await this.#kv.get(indexKeys.indexed())
    return (value === undefined ? undefined : decodeIndexed(value, this.#sum)) ?? { extent: 0, offset: 0 }
  }

  /** Live bytes by extent as of the checkpoint; undefined when a figure is damaged. */
  async liveBytes(): Promise<Map<number, number> | undefined> {
    const live = new Map<number, number>()
    for await (const { key, value } of this.#kv.iterate({ ...indexKeys.extents(), atOnce: 512 })) {
      const bytes = decodeExtentRecord(numberOfKey(key), value, this.#sum)
      if (bytes === undefined) return undefined
      live.set(numberOfKey(key), bytes)
    }
    return live
  }

  /** Makes all buffered and applied changes durable, then the checkpoint and the changed figures and digests with it. */
  async saveCheckpoint(
    checkpoint: Checkpoint,
    live: readonly (readonly [number, number | undefined])[],
  ): Promise<void> {
    const { unflushedBytes } = this
    const saveDigests = this.digests.capture(checkpoint)
    if (this.#records.bytes > 0) await this.#records.write([])
    await this.#kv.flush()
    await this.#measure()
    this.unflushedBytes -= unflushedBytes
    const operations: KvOperation[] = live.map(([extent, bytes]) =>
      bytes === undefined
        ? { type: 'del', key: indexKeys.extent(extent) }
        : { type: 'put', key: indexKeys.extent(extent), value: encodeExtentRecord(extent, bytes, this.#sum) },
    )
    operations.push({ type: 'put', key: indexKeys.checkpoint(), value: encodeCheckpoint(checkpoint, this.#sum) })
    await saveDigests((digests) => this.#kv.batch([...digests, ...operations], { sync: true }))
  }

  async #measure(): Promise<void> {
    if (this.#kv.tables !== undefined) this.tableBytes = await this.#kv.tables.bytes(chunkKeys)
  }

  /** Frees the space of the replaced records from `from` to before `to`. */
  async compact(from: ChunkId, to: ChunkId): Promise<void> {
    await this.#kv.tables?.compact({ gte: indexKeys.chunk(from), lt: indexKeys.chunk(to) })
    await this.#measure()
  }

  /** The highest id up to which the records from `from` on take about `bytes`, replaced ones included. */
  async endOfBytes(from: ChunkId, bytes: number): Promise<ChunkId> {
    const fits = async (to: ChunkId): Promise<boolean> =>
      ((await this.#kv.tables?.bytes({ gte: indexKeys.chunk(from), lt: indexKeys.chunk(to) })) ?? 0) <= bytes
    let [low, high] = [from + 1, Number.MAX_SAFE_INTEGER]
    if (await fits(high)) return high
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2)
      if (await fits(middle)) low = middle
      else high = middle
    }
    return low
  }

  async isQuarantined(id: ChunkId, extent: number, payload: number): Promise<boolean> {
    return (await this.#kv.get(indexKeys.quarantine(id, extent, payload))) !== undefined
  }

  /** The chunk's newest quarantine record; undefined if there is none or it is damaged. */
  async newestQuarantine(id: ChunkId): Promise<QuarantineRecord | undefined> {
    const range = { ...indexKeys.quarantinesOf(id), reverse: true, limit: 1 }
    for await (const { key, value } of this.#kv.iterate(range)) return decodeQuarantine(key, value, this.#sum)
    return undefined
  }

  /** Up to `limit` quarantine records from id `from` on. A damaged one has no finding. */
  async quarantines(
    limit: number,
    from: ChunkId = 0,
  ): Promise<{ id: ChunkId; extent: number; finding: string | undefined }[]> {
    const out: { id: ChunkId; extent: number; finding: string | undefined }[] = []
    const range = { gte: indexKeys.quarantinesOf(from).gte, lt: indexKeys.quarantines().lt, limit }
    for await (const { key, value } of this.#kv.iterate(range)) {
      out.push({
        id: numberOfKey(key),
        extent: getU64(key, 9),
        finding: decodeQuarantine(key, value, this.#sum)?.finding,
      })
    }
    return out
  }

  async scrubCursor(): Promise<ScrubCursor | undefined> {
    const value = await this.#kv.get(indexKeys.scrubCursor())
    return value === undefined ? undefined : decodeScrubCursor(value, this.#sum)
  }

  /** Not synced: a cursor that is lost only repeats work. */
  saveScrubCursor(cursor: ScrubCursor): Promise<void> {
    const value = encodeScrubCursor(cursor, this.#sum)
    return this.#kv.batch([{ type: 'put', key: indexKeys.scrubCursor(), value }], { sync: false })
  }

  async close(): Promise<void> {
    await Promise.all([this.#note?.close(), this.#kv.close()])
  }
}
