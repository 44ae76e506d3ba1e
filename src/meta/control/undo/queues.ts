/** The leader's view of the buckets' queues of kept versions. It holds one record for each bucket, and none for a version. */

import { IndexedHeap } from '../../../base/heap.ts'
import { decode, type Schema } from '../../../base/schema.ts'
import { keyAfterPrefix, prefixEnd } from '../../../core/meta/schema/keys.ts'
import { entryAt, queueOf } from '../../../core/meta/undo/read.ts'
import {
  type EntryRecord,
  type QueueRecord,
  queueRecord,
  undoKeyParts,
  undoKeys,
} from '../../../core/meta/undo/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { type UndoLimit, undoVersion } from '../../../model/objects/undo.ts'
import type { MetaQueries } from '../../state/queries.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const pageRecords = 1024

export interface Queued {
  readonly bucket: number
  readonly position: number
  readonly entry?: EntryRecord | undefined
}

/** All records of a kind that has one for each bucket. */
export async function readByBucket<T>(
  queries: MetaQueries,
  keyOf: (bucket: number) => Uint8Array,
  schema: Schema<T>,
): Promise<Map<number, T>> {
  const records = new Map<number, T>()
  const lt = keyAfterPrefix(keyOf(0).subarray(0, 2)) ?? prefixEnd('~')
  for (let from = 0; ;) {
    const page = await queries.entries({ gte: keyOf(from), lt, limit: pageRecords })
    for (const { key, value } of page) {
      from = undoKeyParts.bucket(key)
      records.set(from++, decode(schema, value))
    }
    if (page.length < pageRecords) return records
  }
}

export class UndoQueues {
  readonly #context: LeaderContext
  readonly #changed = new Set<number>()
  #queues: Map<number, QueueRecord> | undefined

  constructor(context: LeaderContext) {
    this.#context = context
  }

  changed(bucket: number): void {
    this.#changed.add(bucket)
  }

  /** By the numbers of the buckets. */
  async read(): Promise<ReadonlyMap<number, QueueRecord>> {
    const { queries, points, version } = this.#context
    if (version < undoVersion) return new Map()
    const loaded = this.#queues ?? (await readByBucket(queries, undoKeys.queue, queueRecord))
    const queues = (this.#queues ??= loaded)
    for (const bucket of this.#changed) {
      const queue = queueOf(points.records, bucket)
      if (queue === undefined) queues.delete(bucket)
      else queues.set(bucket, queue)
    }
    this.#changed.clear()
    return queues
  }

  /** The oldest entries of all buckets, oldest first. A bucket ends at its first entry that is not admitted. */
  async oldest(limit: number, admits = (_bucket: number, _removedMs: number): boolean => true): Promise<Queued[]> {
    const context = this.#context
    const heads = new IndexedHeap<number, Pick<QueueRecord, 'first' | 'end' | 'oldestMs'>>(
      (a, b) => context.startOf(a.oldestMs) - context.startOf(b.oldestMs),
    )
    for (const [bucket, queue] of await this.read()) if (queue.first < queue.end) heads.set(bucket, queue)
    const { records } = context.points
    const found: Queued[] = []
    for (let head = heads.peek(); head !== undefined && found.length < limit; head = heads.peek()) {
      const [bucket, { first, end, oldestMs }] = [head.key, head.value]
      if (!admits(bucket, oldestMs)) {
        heads.delete(bucket)
        continue
      }
      found.push({ bucket, position: first, entry: entryAt(records, bucket, first) })
      if (first + 1 === end) heads.delete(bucket)
      else heads.set(bucket, { first: first + 1, end, oldestMs: entryAt(records, bucket, first + 1)?.removedMs ?? 0 })
    }
    return found
  }

  /** Forgets each bucket's entries up to the last one that is named. False if deletes are held. */
  async forget(entries: readonly Queued[], cause: UndoLimit): Promise<boolean> {
    const context = this.#context
    await context.marksPending
    if (context.deletesHeld) return false
    const ends = new Map(entries.map(({ bucket, position }) => [bucket, position + 1]))
    const replies = [...ends].map(([bucket, end]) => context.propose({ kind: 'forgetKept', bucket, end, cause }))
    for (const reply of await Promise.all(replies)) {
      if (!reply.ok && !context.deletesHeld) throw new StoreError(reply.code, `forget kept versions: ${reply.message}`)
    }
    for (const bucket of ends.keys()) this.changed(bucket)
    return !context.deletesHeld
  }
}
