/**
 * Physically deletes replicas in state `deleting`, and orphans, with one outstanding command per disk.
 *
 * The queue may be stale: a deleted replica may since have been copied to the same disk again. So each command is
 * preceded by a check of the state and of redundancy (pending-deletion.ts). `pending` is true from before that check
 * until the reply, which blocks copies of the chunk to the disk. No command is sent while deletes are held.
 *
 * The queue has a total size limit and drops the entries of detached nodes. Disk scans find `deleting` replicas again,
 * after a reattach or an overflow. A fenced disk's report finds its orphans.
 */

import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { PendingDeletion } from './pending-deletion.ts'
import type { Sessions } from '../nodes/sessions.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'

export interface DeleteParts {
  readonly sessions: Sessions
  /** The subset of `marked` that is safe to delete from the disk now. */
  safeToDelete(disk: DiskNumber, marked: readonly PendingDeletion[]): Promise<ReadonlySet<ChunkId>>
  /** The subset of `chunks` that are orphans on the disk after a barrier, excluding in-flight copies. */
  orphans(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ChunkId[]>
  /** True if the disk must send a full report before it is valid again. */
  fenced(disk: DiskNumber): boolean
  /** These deletions finished or were abandoned, so the chunks may be copied to the disk again. */
  ended(chunks: readonly ChunkId[]): void
  /** The queue has space again after an overflow, so the disk should be scanned. */
  room(disk: DiskNumber): void
}

interface DiskQueue {
  readonly chunks: Set<ChunkId>
  readonly orphans: Set<ChunkId>
  readonly outstanding: Set<ChunkId>
  /** In `deleting`, but still needed at the last check. */
  readonly needed: Set<ChunkId>
  readonly worker: Worker
  /** Batches of orphans that are under way, or will be queued again. */
  orphanBatches: number
}

/** Ids per command: well below the limit of 4,096, so that a node answers within the deadline. */
const batchMax = 1000
/** Chunks per `deleted` entry. With 8 replicas each, it touches fewer than 4,096 records. */
const notedMax = 400
const pendingMax = 262_144
const deadlineMs = 20_000
const neededMs = 5000
/** Extra recheck delay per waiting chunk. */
const neededEachMs = 1
/** Per disk. The next disk scan finds the rest. */
const neededMax = 65_536

export class Deletes {
  readonly #context: LeaderContext
  readonly #sessions: Sessions
  readonly #parts: DeleteParts
  readonly #disks = new Map<DiskNumber, DiskQueue>()
  /** Disks that had entries dropped for lack of space. */
  readonly #overflowed = new Set<DiskNumber>()
  readonly #neededAlarm: Alarm
  #pending = 0

  constructor(context: LeaderContext, parts: DeleteParts) {
    this.#context = context
    this.#parts = parts
    this.#sessions = parts.sessions
    this.#neededAlarm = new Alarm(context, () => this.#recheckNeeded())
  }

  /** A replica that a committed entry moved to `deleting`. */
  add(disk: DiskNumber, chunk: ChunkId): void {
    this.#put(disk, chunk, this.#queue(disk).chunks)
  }

  /** Queues orphans. They are checked again before deletion. */
  addOrphans(disk: DiskNumber, chunks: readonly ChunkId[]): void {
    for (const chunk of chunks) this.#put(disk, chunk, this.#queue(disk).orphans)
  }

  /** True while the deletion of the chunk on the disk is waiting or under way. */
  pending(disk: DiskNumber, chunk: ChunkId): boolean {
    const queue = this.#disks.get(disk)
    if (queue === undefined) return false
    return queue.chunks.has(chunk) || queue.orphans.has(chunk) || queue.outstanding.has(chunk)
  }

  isBusy(disk: DiskNumber): boolean {
    const queue = this.#disks.get(disk)
    return queue !== undefined && queue.chunks.size + queue.outstanding.size > 0
  }

  /** True while an orphan may wait for its deletion, or for another attempt. */
  hasOrphans(disk: DiskNumber): boolean {
    const queue = this.#disks.get(disk)
    return queue !== undefined && queue.orphans.size + queue.orphanBatches > 0
  }

  /** Deletes are no longer held. */
  resume(): void {
    for (const { worker } of this.#disks.values()) worker.kick()
  }

  /** Called when the disk's node attached or the disk was fenced. */
  wake(disk: DiskNumber): void {
    this.#disks.get(disk)?.worker.kick()
  }

  #put(disk: DiskNumber, chunk: ChunkId, into: Set<ChunkId>): void {
    if (into.has(chunk)) return
    if (this.#pending >= pendingMax) {
      this.#overflowed.add(disk)
      return
    }
    into.add(chunk)
    this.#pending++
    this.#queue(disk).worker.kick()
  }

  #queue(disk: DiskNumber): DiskQueue {
    const known = this.#disks.get(disk)
    if (known !== undefined) return known
    const worker = new Worker(this.#context, 'delete replicas', () => this.#pass(disk))
    const sets = { chunks: new Set<ChunkId>(), orphans: new Set<ChunkId>(), outstanding: new Set<ChunkId>() }
    const queue: DiskQueue = { ...sets, needed: new Set(), worker, orphanBatches: 0 }
    this.#disks.set(disk, queue)
    return queue
  }

  async #pass(disk: DiskNumber): Promise<void> {
    await this.#context.marksPending
    const queue = this.#queue(disk)
    while (queue.chunks.size + queue.orphans.size > 0) {
      if (this.#sessions.ofDisk(disk) === undefined) {
        const away = [...queue.chunks]
        queue.chunks.clear()
        // Keep the orphans if only the stream broke, since no report would find them again.
        if (this.#parts.fenced(disk)) {
          for (const id of queue.orphans) away.push(id)
          queue.orphans.clear()
        }
        this.#left(away.length)
        this.#parts.ended(away)
        return
      }
      if (this.#context.deletesHeld) return
      this.#context.task('delete replicas').progressed()
      await this.#batch(disk, queue, queue.chunks, true)
      await this.#batch(disk, queue, queue.orphans, false)
    }
  }

  async #batch(disk: DiskNumber, queue: DiskQueue, from: Set<ChunkId>, committed: boolean): Promise<void> {
    const session = this.#sessions.ofDisk(disk)
    const generation = session?.disks.find((known) => known.number === disk)?.generation
    if (session === undefined || generation === undefined || from.size === 0 || this.#context.deletesHeld) return
    const chosen = firstOf(from, batchMax)
    for (const id of chosen) {
      from.delete(id)
      queue.outstanding.add(id)
    }
    this.#left(chosen.length)
    const orphanBatches = committed ? 0 : 1
    queue.orphanBatches += orphanBatches
    try {
      const ids = committed ? await this.#deleting(disk, chosen) : await this.#parts.orphans(disk, chosen)
      if (ids.length === 0) return
      // Deletes may have been held during the check.
      if (this.#context.deletesHeld) throw new StoreError('UNAVAILABLE', 'delete replicas: deletes are held')
      const done = await session.orders.send({ delete: { disk, generation, ids } }, deadlineMs)
      const kept = new Set(done.ids)
      const gone = ids.filter((id) => !kept.has(id))
      if (committed && gone.length > 0) await this.#deleted(disk, done.generation, gone)
      if (!committed) this.#context.log.info('orphans deleted', { disk, chunks: gone.length })
      this.#context.env.metrics.count('holdfast_deleted_replicas_total', gone.length)
    } catch (error) {
      // Retry only what will not be found again. A disk scan finds `deleting` replicas, and a full report follows a
      // hold of deletes or a disk failure. Nothing reports an orphan again after a broken stream.
      const found = committed || this.#context.deletesHeld
      const over = !isStoreError(error) || error.code === 'DISK_FAILED' || (error.code === 'UNAVAILABLE' && found)
      if (over) throw error
      queue.orphanBatches += orphanBatches
      this.#context.after(1000, () => {
        queue.orphanBatches -= orphanBatches
        for (const id of chosen) this.#put(disk, id, from)
      })
      throw error
    } finally {
      queue.orphanBatches -= orphanBatches
      for (const id of chosen) queue.outstanding.delete(id)
      this.#parts.ended(chosen)
    }
  }

  /** Accounts for dequeued entries, and rescans overflowed disks once the queue is half empty. */
  #left(count: number): void {
    this.#pending -= count
    if (this.#pending > pendingMax / 2) return
    for (const disk of this.#overflowed) {
      this.#overflowed.delete(disk)
      this.#parts.room(disk)
    }
  }

  /** The chunks whose replica on the disk is still in `deleting`, a final state, and is safe to delete. */
  async #deleting(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ChunkId[]> {
    const records = await this.#context.queries.chunks(chunks)
    const isPendingDeletion = (record: ChunkRecord): boolean =>
      record.replicas.some((one) => one.disk === disk && one.state === 'deleting')
    const marked = chunks.flatMap((chunk, i) => {
      const record = records[i]
      return record !== undefined && isPendingDeletion(record) ? [{ chunk, record }] : []
    })
    const gone = await this.#parts.safeToDelete(disk, marked)
    const { needed } = this.#queue(disk)
    for (const { chunk } of marked) if (!gone.has(chunk) && needed.size < neededMax) needed.add(chunk)
    if (needed.size > 0) this.#neededAlarm.setEarlier(this.#context.nowMs() + neededMs + needed.size * neededEachMs)
    return marked.flatMap(({ chunk }) => (gone.has(chunk) ? [chunk] : []))
  }

  #recheckNeeded(): void {
    for (const [disk, { needed, chunks }] of this.#disks) {
      const again = [...needed]
      needed.clear()
      for (const chunk of again) this.#put(disk, chunk, chunks)
    }
  }

  async #deleted(disk: DiskNumber, generation: number, chunks: readonly ChunkId[]): Promise<void> {
    for (let at = 0; at < chunks.length; at += notedMax) {
      const noted = chunks.slice(at, at + notedMax)
      const reply = await this.#context.propose({ kind: 'deleted', disk, generation, chunks: noted })
      if (reply.ok) continue
      this.#context.task('delete replicas').failed(new StoreError(reply.code, reply.message))
      this.#context.log.warn('deleted replicas not noted', { disk, code: reply.code, reason: reply.message })
    }
  }
}

function firstOf(from: ReadonlySet<ChunkId>, count: number): ChunkId[] {
  const out: ChunkId[] = []
  for (const id of from) {
    if (out.length >= count) break
    out.push(id)
  }
  return out.sort((a, b) => a - b)
}
