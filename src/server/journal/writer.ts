/**
 * Appends to one journal on one disk.
 *
 * Invariants: a file is never appended to after it was closed, so a torn end stays at an end. A file is synced before the
 * next one is created. Nothing is written into a directory that lacks the cluster's disk identity.
 */

import { concatBytes, emptyBytes } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { FrameWriter } from '../../core/backup/frames.ts'
import {
  checkpointRecord,
  type JournalCheckpoint,
  journalHeadRecord,
  journalKinds,
  journalMagic,
} from '../../core/backup/journal-format.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { FileWriter } from '../../ports/folder.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { journalNameOf } from './file.ts'

/** With the time of the sync and the pace of the feed, a power failure loses under 2 s. */
const syncMs = 1000
/** Each start reads the last file. */
const fileBytesMax = 4 * 1024 * 1024

export interface WriterOptions {
  readonly disk: BackupDisk
  readonly clusterId: string
  readonly id: string
  /** Where the whole journal begins, and where this writer does. */
  readonly startIndex: number
  readonly end: JournalCheckpoint
  onSynced(): void
  /** A sync in the background has failed. */
  onFailure(error: StoreError): void
}

interface OpenFile {
  readonly writer: FileWriter
  readonly frames: FrameWriter
  readonly startIndex: number
  bytes: number
}

export class JournalWriter {
  readonly id: string
  readonly startIndex: number
  end: JournalCheckpoint
  synced: JournalCheckpoint
  /** The bytes after `end`, and those since the last call of `startNextFile`. */
  batchBytes = 0
  recentBytes = 0
  readonly #clock: Clock
  readonly #options: WriterOptions
  #file: OpenFile | undefined
  #isFileDue = false
  /** Set from the first unsynced checkpoint until its sync has ended. */
  #timer: Timer | undefined
  #syncing = Promise.resolve()

  constructor(clock: Clock, options: WriterOptions) {
    this.#clock = clock
    this.#options = options
    this.id = options.id
    this.startIndex = options.startIndex
    this.end = options.end
    this.synced = options.end
  }

  /** The next batch begins a file. A new backup then depends on no older file, and those can be pruned. */
  startNextFile(): void {
    this.#isFileDue = true
    this.recentBytes = 0
  }

  /** Both are encoded, and may be empty. One call at a time. */
  async append(entries: Uint8Array, checkpoint: Uint8Array): Promise<void> {
    const file = await this.#currentFile()
    const frames = [
      entries.length > 0 ? file.frames.frame(journalKinds.entries, entries) : emptyBytes,
      checkpoint.length > 0 ? file.frames.frame(journalKinds.checkpoint, checkpoint) : emptyBytes,
    ]
    const bytes = concatBytes(frames)
    await file.writer.append(bytes)
    file.bytes += bytes.length
    this.recentBytes += bytes.length
    this.batchBytes = checkpoint.length > 0 ? 0 : this.batchBytes + bytes.length
    if (checkpoint.length === 0) return
    this.end = decode(checkpointRecord, checkpoint)
    this.#syncLater(syncMs)
  }

  /** Syncs and closes the file. `isComplete` records that the machine has acknowledged nothing later. */
  async close(isComplete: boolean): Promise<void> {
    const file = this.#file
    if (file === undefined) return
    this.#file = undefined
    this.#timer?.cancel()
    this.#timer = undefined
    try {
      if (isComplete) await file.writer.append(file.frames.frame(journalKinds.stop, emptyBytes))
      await this.#sync(file)
    } finally {
      await file.writer.close()
    }
  }

  async #currentFile(): Promise<OpenFile> {
    const { disk, clusterId, id } = this.#options
    const open = this.#file
    const mayEnd = this.batchBytes === 0 && this.end.index !== open?.startIndex
    if (open !== undefined && !(mayEnd && (this.#isFileDue || open.bytes >= fileBytesMax))) return open
    await this.close(false)
    this.#isFileDue = false
    await disk.checkCluster(clusterId)
    await disk.checkRoom('journal')
    const startIndex = this.end.index
    const writer = await disk.io.create(journalNameOf({ id, startIndex }))
    const file = { writer, frames: new FrameWriter(disk.sumInto, journalMagic), startIndex, bytes: 0 }
    this.#file = file
    await writer.append(file.frames.frame(journalKinds.head, encode(journalHeadRecord, { clusterId, start: this.end })))
    return file
  }

  /** Appends go on meanwhile, because a busy disk may sync for longer than the Raft log keeps its entries. */
  #syncLater(delayMs: number): void {
    const file = this.#file
    if (file === undefined || this.#timer !== undefined || this.synced === this.end) return
    this.#timer = this.#clock.after(delayMs, () => {
      const dueMs = this.#clock.monotonicMs() + syncMs
      this.#sync(file).then(
        () => {
          if (this.#file !== file) return
          this.#timer = undefined
          this.#syncLater(Math.max(0, dueMs - this.#clock.monotonicMs()))
        },
        (error: unknown) => this.#options.onFailure(asStoreError(error, 'sync the journal')),
      )
    })
  }

  /** After a failure every later sync fails too, because the kernel may have dropped the pages. */
  #sync({ writer }: OpenFile): Promise<void> {
    const { end } = this
    this.#syncing = this.#syncing.then(async () => {
      await writer.sync()
      this.synced = end
      this.#options.onSynced()
    })
    return this.#syncing
  }
}
