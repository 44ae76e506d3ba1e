/**
 * Garbage collection once no claim is left (docs/RULES.md, rule 27): drops the references of trashed manifests page by
 * page, and reclaims unreferenced chunks. ../space/pressure.ts makes claims yield earlier.
 *
 * Both key ranges are ordered by time, so each needs one alarm. A chunk's grace period runs from the time at which its
 * manifest went to the trash.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { mayBeCommitted, spentIdsVersion } from '../../../core/meta/replicas/spent-ids.ts'
import { fullGraceMs } from '../../../core/space/claims.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { TrashEntry } from '../../state/queries.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import { GarbageUsage } from '../space/usage.ts'
import { graceEndMs } from './grace.ts'
import { OrphanedUploads } from './orphaned-uploads.ts'
import { RangeCursor } from './range-cursor.ts'
import { type ClaimHolder, Trash } from './trash.ts'

/** With 8 replicas each, an entry touches about 4,096 records. */
const reclaimMax = 400

export class Garbage {
  readonly orphanedUploads: OrphanedUploads
  readonly manifests: Trash
  readonly usage: GarbageUsage
  readonly #context: LeaderContext
  readonly #worker: Worker
  readonly #trashWorker: Worker
  readonly #alarm: Alarm
  readonly #trashAlarm: Alarm
  readonly #cursor: RangeCursor<{ chunk: ChunkId; sinceMs: number }>
  readonly #cursorLock = new Semaphore(1)
  readonly #trashCursor: RangeCursor<TrashEntry>

  constructor(context: LeaderContext) {
    this.#context = context
    this.orphanedUploads = new OrphanedUploads(context)
    this.manifests = new Trash(context)
    this.usage = new GarbageUsage(context, this.manifests)
    this.#cursor = new RangeCursor(context, (...range) => context.queries.garbage(...range))
    this.#trashCursor = this.manifests.cursor()
    this.#worker = new Worker(context, 'reclaim garbage', () => this.reclaim(context.config.gcGraceMs))
    this.#trashWorker = new Worker(context, 'empty the trash', () => this.#emptyTrash())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
    this.#trashAlarm = new Alarm(context, () => this.#trashWorker.kick())
  }

  /** At the start of a term, when deletes are no longer held, and when cluster time has stepped. */
  start(): void {
    this.#cursor.retry('leased')
    this.manifests.released(0)
    this.#worker.kick()
    this.#trashWorker.kick()
    this.orphanedUploads.wake()
  }

  addClaim(kind: 'backup' | 'download', holder: ClaimHolder): void {
    this.manifests.holders.set(kind, holder)
  }

  /** A claim has ended. It covered no manifest that went to the trash before `fromMs` (wall). */
  released(fromMs = 0): void {
    this.manifests.released(fromMs)
    this.#trashAlarm.setEarlier(this.#context.nowMs() + 50)
  }

  /** A writer lease ended, or the cluster version rose. */
  retryLeased(): void {
    if (this.#cursor.retry('leased')) this.#alarm.setEarlier(this.#context.nowMs() + 1000)
  }

  /** A chunk lost its last reference at `sinceMs` (wall). */
  garbage(sinceMs: number): void {
    this.usage.changed()
    this.#cursor.added(sinceMs)
    this.#alarm.setEarlier(graceEndMs(this.#context, sinceMs, this.#context.config.gcGraceMs))
  }

  /** A manifest went to the trash at `sinceMs` (wall). */
  trash(sinceMs: number): void {
    this.usage.changed()
    this.manifests.added(sinceMs)
    this.#awaitTrash(sinceMs)
  }

  #awaitTrash(sinceMs: number): void {
    this.#trashAlarm.setEarlier(graceEndMs(this.#context, sinceMs, fullGraceMs(this.#context.config)))
  }

  /** Marks the chunks for deletion that have had no reference for `graceMs`. */
  async reclaim(graceMs: number): Promise<void> {
    await this.#context.marksPending
    const release = await this.#cursorLock.acquire(1)
    try {
      await this.#reclaim(graceMs)
    } finally {
      release()
    }
  }

  async #reclaim(graceMs: number): Promise<void> {
    const context = this.#context
    const isLeased = (chunk: ChunkId): boolean =>
      context.version < spentIdsVersion && mayBeCommitted(context.points.records, chunk)
    let first: ChunkId | undefined
    for (;;) {
      this.#worker.progressed()
      // That task also runs this loop, or waits for it.
      context.task('reclaim space').progressed()
      const due = await this.#cursor.take(graceMs, reclaimMax, ({ chunk }) => (isLeased(chunk) ? ['leased'] : 'take'))
      // `start` resumes this.
      if (context.deletesHeld) return
      if (due.length === 0) break
      // Back off if the entry survived its reclaim.
      if (due[0]?.chunk === first) return this.#alarm.setEarlier(context.nowMs() + 1000)
      first = due[0]?.chunk
      const reply = await context.propose({ kind: 'reclaim', graceMs, chunks: due.map((entry) => entry.chunk) })
      if (!reply.ok) throw new StoreError(reply.code, `reclaim ${due.length} chunks: ${reply.message}`)
      this.usage.changed()
      context.log.info('unreferenced chunks reclaimed', { chunks: due.length })
    }
    const next = await this.#cursor.next()
    if (next !== undefined) this.#alarm.setEarlier(graceEndMs(context, next.sinceMs, context.config.gcGraceMs))
  }

  async #emptyTrash(): Promise<void> {
    await this.#context.marksPending
    const context = this.#context
    const trash = this.manifests
    if (context.nowMs() < trash.opensMs) return this.#trashAlarm.setEarlier(trash.opensMs)
    for (;;) {
      // Trashed objects may have to be restored. `start` resumes this.
      if (context.deletesHeld) return
      this.#trashWorker.progressed()
      const due = await trash.batch(this.#trashCursor, fullGraceMs(context.config), (entry) => {
        const claim = trash.claimOn(entry)
        if (claim === 'backup' || claim === 'download') return ['claimed']
        return claim === 'due' ? 'take' : 'stop'
      })
      if (due.length === 0) break
      await trash.drop(due)
    }
    const next = await this.#trashCursor.next()
    if (next !== undefined) this.#awaitTrash(next.sinceMs)
  }
}
