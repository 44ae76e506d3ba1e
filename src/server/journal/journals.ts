/**
 * Keeps a journal on each of up to two disks of a member (docs/RULES.md, history rule 7). Each has its own feed, so a slow
 * disk delays neither the other one nor the meta node. A disk that fails is replaced by another.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { Backoff } from '../../base/backoff.ts'
import { toHex } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { batchBytesMax, checkpointRecord } from '../../core/backup/journal-format.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DiskEnv } from '../backups/disk-io.ts'
import { BackupDisk } from '../backups/disk.ts'
import { copiesWanted } from '../backups/machine-backups.ts'
import type { DiskDirectory } from '../directories.ts'
import { JournalFeed, type MemberLink } from './feed.ts'
import { listJournals } from './stored.ts'
import { JournalWriter } from './writer.ts'

/** Under lasting load, a batch is written this often. Up to `burstBatches` are written at once after a quiet time. */
const batchMs = 400
const burstBatches = 128
const feedRetry = { firstMs: 50, maxMs: 500 }
const diskRetry = { firstMs: 50, maxMs: 10_000 }
/** Until then a failure is routine: the disks may not have joined the cluster yet. */
const quietMs = 10_000
/** The time for the last entries after a stop. */
const drainMs = 2000

export interface JournalsOptions {
  readonly clusterId: string
  readonly member: MemberLink
  readonly disks: readonly DiskDirectory[]
  /** A journal has begun, was continued or was synced. */
  onProgress(): void
}

type JournalsEnv = DiskEnv & Pick<Env, 'entropy' | 'log'>

interface Place {
  readonly disk: BackupDisk
  isTaken: boolean
  /** When it last failed, in monotonic time. The end of its journal may then be in memory only. */
  failedMs: number | undefined
  writer: JournalWriter | undefined
  /** Set before the first file is created, and kept while the feed reconnects. */
  journalId?: string
}

export class Journals {
  readonly #env: JournalsEnv
  readonly #options: JournalsOptions
  readonly #places: readonly Place[]
  readonly #stopping: AbortSignal
  #task: Task | undefined
  readonly #stopped = new AbortController()

  constructor(env: JournalsEnv, options: JournalsOptions, stopping: AbortSignal) {
    this.#env = env
    this.#options = options
    this.#stopping = stopping
    this.#places = options.disks.map((directory) => {
      const disk = new BackupDisk({ ...env, signal: this.#stopped.signal }, directory)
      return { disk, isTaken: false, failedMs: undefined, writer: undefined }
    })
  }

  /** The journals that are being written, by the path of their disk. */
  get writers(): ReadonlyMap<string, JournalWriter> {
    return new Map(this.#places.flatMap(({ disk, writer }) => (writer === undefined ? [] : [[disk.path, writer]])))
  }

  /** True if a writer has the last file of that journal open, or is about to continue it. */
  isOpen(id: string): boolean {
    return this.#places.some(({ isTaken, journalId }) => isTaken && journalId === id)
  }

  get wanted(): number {
    return Math.min(copiesWanted, this.#places.length)
  }

  /** Resolves after a stop, when the last entries are synced. Never rejects. */
  async run(): Promise<void> {
    this.#task = taskOf(this.#env, 'write the metadata journal', { coveredBy: ['JOURNAL_LAGGING', 'DISK_FAILED'] })
    const stop = (): void => this.#stopped.abort()
    const stopListening = onAbort(this.#stopping, () => {
      sleep(this.#env.clock, drainMs, this.#stopped.signal).then(stop, stop)
    })
    await Promise.all(Array.from({ length: this.wanted }, () => this.#keepOne()))
    this.#task.close()
    stopListening()
    stop()
  }

  async #keepOne(): Promise<void> {
    const { clock, entropy, log } = this.#env
    const backoffs = { feed: new Backoff(feedRetry), disk: new Backoff(diskRetry) }
    let warnMs = clock.monotonicMs() + quietMs
    for (let place = this.#take(); place !== undefined; place = this.#take()) {
      const startMs = clock.monotonicMs()
      const failure = await this.#follow(place).catch((error: unknown) => asStoreError(error, 'write the journal'))
      const nowMs = clock.monotonicMs()
      if (place.writer !== undefined && nowMs - startMs > quietMs) {
        for (const backoff of Object.values(backoffs)) backoff.reset()
        warnMs = nowMs
      }
      if (failure !== undefined && nowMs >= warnMs && !this.#stopping.aborted) {
        log.warn('metadata journal failed', { reason: failure.message })
        warnMs = Number.POSITIVE_INFINITY
      }
      if (failure !== undefined) place.failedMs = nowMs
      if (failure !== undefined) this.#task?.failed(failure)
      place.writer = undefined
      await this.#pause((failure === undefined ? backoffs.feed : backoffs.disk).next(entropy.unit()))
      place.isTaken = false
    }
  }

  /** The order of the disks decides, so that a restart continues the same journals. Undefined after a stop. */
  #take(): Place | undefined {
    if (this.#stopping.aborted) return undefined
    const free = this.#places.filter(({ isTaken }) => !isTaken)
    const [place] = free.sort((a, b) => (a.failedMs ?? -1) - (b.failedMs ?? -1))
    if (place !== undefined) place.isTaken = true
    return place
  }

  /** Resolves when the feed has ended or broken. Rejects if the disk fails. */
  async #follow(place: Place): Promise<undefined> {
    const { clusterId, member, onProgress } = this.#options
    const { disk } = place
    await disk.checkCluster(clusterId)
    const stored = place.failedMs === undefined ? await listJournals(disk) : []
    // Another history may reach a higher index, but the one in use was written last.
    const [last] = stored.sort((a, b) => b.end.timeMs - a.end.timeMs)
    const feed = new JournalFeed(member, last?.damage === undefined ? last?.end : undefined, this.#stopping)
    const stopListening = onAbort(this.#stopped.signal, () => feed.close())
    let isComplete = false
    try {
      const first = await feed.next()
      if (first === undefined) return undefined
      const { id, startIndex, end } = first.isNew || last === undefined ? this.#newJournal(first.checkpoint) : last
      place.journalId = id
      const events = { onSynced: onProgress, onFailure: () => feed.close() }
      const writer = new JournalWriter(this.#env.clock, { disk, clusterId, id, startIndex, end, ...events })
      try {
        await writer.append(first.entries, first.checkpoint)
        Object.assign(place, { writer, failedMs: undefined })
        onProgress()
        await this.#copy(feed, writer)
        isComplete = !this.#stopped.signal.aborted
      } finally {
        await writer.close(isComplete && this.#stopping.aborted)
      }
    } catch (error) {
      if (error !== feed.failure) throw error
      this.#env.log.debug('metadata journal interrupted', { reason: feed.failure?.message })
    } finally {
      stopListening()
      feed.close()
    }
    return undefined
  }

  #newJournal(checkpoint: Uint8Array): Pick<JournalWriter, 'startIndex' | 'end'> & { readonly id: string } {
    const end = decode(checkpointRecord, checkpoint)
    return { id: toHex(this.#env.entropy.bytes(8)), startIndex: end.index, end }
  }

  async #copy(feed: JournalFeed, writer: JournalWriter): Promise<void> {
    let dueMs = Number.NEGATIVE_INFINITY
    for (let piece = await feed.next(); piece !== undefined; piece = await feed.next()) {
      await writer.append(piece.entries, piece.checkpoint)
      if (writer.batchBytes > batchBytesMax) throw new StoreError('OVERLOADED', 'the journal is too far behind')
      if (writer.batchBytes > 0) continue
      this.#task?.succeeded()
      const nowMs = this.#env.clock.monotonicMs()
      dueMs = Math.max(dueMs, nowMs - burstBatches * batchMs) + batchMs
      if (dueMs > nowMs) await this.#pause(dueMs - nowMs)
    }
  }

  #pause(delayMs: number): Promise<void> {
    return sleep(this.#env.clock, delayMs, this.#stopping).catch(() => undefined)
  }
}
