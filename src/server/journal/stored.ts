/** The journals on a data disk. Each is a series of files with consecutive entries of one history. Nothing here writes. */

import type { JournalBatch, JournalCheckpoint } from '../../core/backup/journal-format.ts'
import type { JournalSource } from '../../meta/journal/replay.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { FolderEntry } from '../../ports/folder.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { decodeBatch, type FileBatch, type JournalFileName, parseJournalName, readJournalFile } from './file.ts'

export type JournalFile = JournalFileName & FolderEntry

export class StoredJournal implements JournalSource {
  readonly disk: BackupDisk
  readonly id: string
  readonly clusterId: string
  /** Oldest first. */
  readonly files: readonly JournalFile[]
  readonly startIndex: number
  /** The last intact checkpoint. */
  readonly end: JournalCheckpoint
  /** Its server stopped in good order, so it acknowledged nothing after `end`. */
  readonly isComplete: boolean
  /** Describes damage after `end`. */
  readonly damage: string | undefined

  constructor(disk: BackupDisk, files: readonly JournalFile[], last: FileBatch, damage: string | undefined) {
    this.disk = disk
    this.id = files[0]?.id ?? ''
    this.clusterId = last.clusterId
    this.files = files
    this.startIndex = files[0]?.startIndex ?? 0
    this.end = last.end
    this.isComplete = last.isStop && damage === undefined
    this.damage = damage
  }

  /** The path of its newest file. */
  get file(): string {
    return this.disk.pathOf(this.files.at(-1)?.name ?? '')
  }

  async *batches(index: number): AsyncGenerator<JournalBatch> {
    for await (const batch of this.scan(index)) yield decodeBatch(batch)
  }

  /** As `batches`, without the cost of decoding the entries. */
  async *scan(index: number): AsyncGenerator<FileBatch> {
    const first = this.files.findLastIndex(({ startIndex }) => startIndex <= index)
    let reached = index + 1
    let failure: StoreError | undefined
    for (const { name, startIndex } of this.files.slice(Math.max(first, 0))) {
      if (startIndex > reached) break
      failure = undefined
      try {
        for await (const batch of readJournalFile(this.disk, name)) {
          if (batch.end.index < reached) continue
          yield batch
          reached = batch.end.index
        }
      } catch (error) {
        // A power failure can damage the end of a file. The next file then repeats those entries.
        if (!isUnreadable(error)) throw error
        failure = error
      }
    }
    if (reached >= this.end.index) return
    throw failure ?? new StoreError('CORRUPT', `the journal on ${this.disk.path} has a gap after entry ${reached}`)
  }
}

function isUnreadable(error: unknown): error is StoreError {
  return isStoreError(error) && ['CORRUPT', 'IO', 'NOT_FOUND'].includes(error.code)
}

async function openJournal(disk: BackupDisk, files: readonly JournalFile[]): Promise<StoredJournal | undefined> {
  let damage: string | undefined
  for (const { name } of files.toReversed()) {
    let last: FileBatch | undefined
    try {
      for await (const batch of readJournalFile(disk, name)) last = batch
    } catch (error) {
      if (!isUnreadable(error)) throw error
      damage ??= error.message
    }
    if (last !== undefined) return new StoredJournal(disk, files, last, damage)
    damage ??= `${disk.pathOf(name)} was cut off`
  }
  return undefined
}

/** Oldest first. */
export async function listJournalFiles(disk: BackupDisk): Promise<JournalFile[]> {
  const files = (await disk.io.list()).flatMap((entry) => {
    const name = parseJournalName(entry.name)
    return name === undefined ? [] : [{ ...entry, ...name }]
  })
  return files.sort((a, b) => a.startIndex - b.startIndex)
}

/** Reads only the last file of each journal. The one that reaches furthest comes first. Rejects if the disk fails. */
export async function listJournals(disk: BackupDisk): Promise<StoredJournal[]> {
  const files = await listJournalFiles(disk)
  const journals: StoredJournal[] = []
  for (const id of new Set(files.map((file) => file.id))) {
    const own = files.filter((file) => file.id === id)
    const journal = await openJournal(disk, own)
    if (journal !== undefined) journals.push(journal)
  }
  return journals.sort(furthestFirst)
}

/** The cluster's journals on those disks that can be read. The one that reaches furthest comes first. */
export async function findJournals(disks: readonly BackupDisk[], clusterId: string): Promise<StoredJournal[]> {
  const found = await Promise.all(disks.map((disk) => listJournals(disk).catch(() => [])))
  return found
    .flat()
    .filter((journal) => journal.clusterId === clusterId)
    .sort(furthestFirst)
}

function furthestFirst({ end: a }: StoredJournal, { end: b }: StoredJournal): number {
  return b.incarnation - a.incarnation || b.index - a.index
}
