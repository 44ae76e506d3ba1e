/**
 * Keeps the index records of new chunks in memory, so that many of them share one write to the store. The log has them
 * already, so a crash loses none.
 *
 * Invariants: reads and scans see every buffered record, and never write. Each write starts with the buffered records,
 * and only one is in flight. After a failed write the records stay readable, because their puts were acknowledged.
 */

import { assert } from '../../../base/assert.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import { compareBytes } from '../../../base/bytes.ts'
import type { IndexChange } from '../../../core/chunk/index-record.ts'
import { chunkIdOfKey, indexKeys } from '../../../core/chunk/keyspace.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Kv, KvEntry, KvRange } from '../../../ports/kv.ts'

type Put = Extract<IndexChange, { type: 'put' }>
type ChunkRange = KvRange & Required<Pick<KvRange, 'gte' | 'lt'>>

export class BufferedRecords {
  readonly #kv: Kv
  readonly #writing = new Mutex()
  readonly #records = new Map<ChunkId, Put>()
  #bytes = 0

  constructor(kv: Kv) {
    this.#kv = kv
  }

  get bytes(): number {
    return this.#bytes
  }

  add(change: IndexChange): void {
    const id = chunkIdOfKey(change.key)
    assert(change.type === 'put' && id !== undefined, 'only the records of chunks are buffered')
    this.#bytes += change.value.length - (this.#records.get(id)?.value.length ?? 0)
    this.#records.set(id, change)
  }

  /** The buffered value itself, not a copy. */
  peek(id: ChunkId): Uint8Array | undefined {
    return this.#records.get(id)?.value
  }

  get(id: ChunkId): Promise<Uint8Array | undefined> {
    const buffered = this.peek(id)
    return buffered === undefined ? this.#kv.get(indexKeys.chunk(id)) : Promise.resolve(new Uint8Array(buffered))
  }

  /** Scans the records of chunks. Each is at least as new as the start of the scan. */
  iterate(range: ChunkRange): AsyncIterable<KvEntry> {
    const buffered = [...this.#records.values()].filter(
      ({ key }) => compareBytes(key, range.gte) >= 0 && compareBytes(key, range.lt) < 0,
    )
    const stored = this.#kv.iterate(range)
    return buffered.length === 0 ? stored : merge(stored, buffered, range)
  }

  /** Writes the buffered records and then `changes`, in one unsynced batch. */
  write(changes: readonly IndexChange[]): Promise<void> {
    return this.#writing.run(async () => {
      const written = new Map(this.#records)
      if (written.size + changes.length > 0) await this.#kv.batch([...written.values(), ...changes], { sync: false })
      for (const [id, record] of written) {
        if (this.#records.get(id) !== record) continue
        this.#records.delete(id)
        this.#bytes -= record.value.length
      }
    })
  }
}

/** A buffered entry replaces a stored one with the same key. */
async function* merge(stored: AsyncIterable<KvEntry>, buffered: KvEntry[], range: KvRange): AsyncGenerator<KvEntry> {
  const order = (a: KvEntry, b: KvEntry): number => (range.reverse === true ? -1 : 1) * compareBytes(a.key, b.key)
  buffered.sort(order)
  let left = range.limit ?? Number.POSITIVE_INFINITY
  let at = 0
  for await (const entry of stored) {
    let next = buffered[at]
    for (; left > 0 && next !== undefined && order(next, entry) < 0; next = buffered[++at], left--) yield next
    if (left === 0) return
    if (next !== undefined && order(next, entry) === 0) continue
    left--
    yield entry
  }
  yield* buffered.slice(at, at + left)
}
