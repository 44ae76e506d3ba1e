/** Names and reads the files of a journal. A file can be read without the others. */

import { equalBytes } from '../../base/bytes.ts'
import { decode, SchemaError } from '../../base/schema.ts'
import { FrameReader } from '../../core/backup/frames.ts'
import {
  batchBytesMax,
  checkpointRecord,
  type JournalBatch,
  type JournalCheckpoint,
  journalEntries,
  journalHeadRecord,
  journalKinds,
  journalMagic,
} from '../../core/backup/journal-format.ts'
import { StoreError } from '../../model/errors.ts'
import type { BackupDisk } from '../backups/disk.ts'

export interface JournalFileName {
  /** Random. The files of one journal share it. */
  readonly id: string
  /** The file holds the entries after this one. */
  readonly startIndex: number
}

export function journalNameOf({ id, startIndex }: JournalFileName): string {
  return `journal-${String(startIndex).padStart(15, '0')}-${id}.hfj`
}

/** Undefined for a name that `journalNameOf` does not make. */
export function parseJournalName(name: string): JournalFileName | undefined {
  const [, index, id] = /^journal-(\d{15})-([0-9a-f]{16})\.hfj$/.exec(name) ?? []
  return id === undefined ? undefined : { id, startIndex: Number(index) }
}

/** A batch as it is stored. The head and the stop frame count as batches without entries. */
export interface FileBatch extends Omit<JournalBatch, 'entries'> {
  readonly clusterId: string
  readonly encoded: readonly Uint8Array[]
  readonly isStop: boolean
}

export function decodeBatch({ start, encoded, end }: FileBatch): JournalBatch {
  try {
    return { start, entries: encoded.flatMap((bytes) => decode(journalEntries, bytes)), end }
  } catch (cause) {
    throw new StoreError('CORRUPT', `the journal has a malformed entry after entry ${start.index}`, { cause })
  }
}

/** Throws CORRUPT after the last intact batch. An incomplete batch at the end is no error, because a crash leaves one. */
export async function* readJournalFile(disk: BackupDisk, name: string): AsyncGenerator<FileBatch> {
  const frames = new FrameReader(disk.sumInto)
  let clusterId = ''
  let start: JournalCheckpoint | undefined
  let encoded: Uint8Array[] = []
  let batchOffset = 0
  try {
    for await (const bytes of disk.io.read(name)) {
      frames.push(bytes)
      if (frames.magic && !equalBytes(frames.magic, journalMagic)) throw new SchemaError('it is no journal')
      for (let frame = frames.next(); frame !== undefined; frame = frames.next()) {
        const { kind, body } = frame
        if ((kind === journalKinds.head) !== (start === undefined)) throw new SchemaError('its parts are out of order')
        if (start === undefined) ({ clusterId, start } = decode(journalHeadRecord, body))
        if (kind === journalKinds.entries) {
          if (frames.offset - batchOffset > 2 * batchBytesMax) throw new SchemaError('a batch is too large')
          encoded.push(body)
          continue
        }
        const end: JournalCheckpoint = kind === journalKinds.checkpoint ? decode(checkpointRecord, body) : start
        yield { clusterId, start, encoded, end, isStop: kind === journalKinds.stop }
        start = end
        encoded = []
        batchOffset = frames.offset
      }
    }
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    throw new StoreError('CORRUPT', `${disk.pathOf(name)} is damaged near byte ${frames.offset}: ${error.message}`)
  }
}
