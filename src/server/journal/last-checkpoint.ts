/**
 * Finds how far a journal once reached, also beyond damage. The checksum of a frame needs only the eight bytes before it,
 * so the intact frames after the damage can be recognized. They cannot be replayed, because entries are missing.
 */

import { concatBytes, emptyBytes, equalBytes, getU32 } from '../../base/bytes.ts'
import { decode, SchemaError } from '../../base/schema.ts'
import { checkpointRecord, type JournalCheckpoint, journalKinds } from '../../core/backup/journal-format.ts'
import { sumBytes } from '../../core/object/sums.ts'
import type { BackupDisk } from '../backups/disk.ts'

/** The previous checksum, the kind and the length. */
const bodyOffset = sumBytes + 5
/** A checkpoint grows only with the addresses of the members. */
const checkpointBytesMax = 16 * 1024
const frameBytesMax = bodyOffset + checkpointBytesMax + sumBytes

export interface JournalRemains {
  readonly checkpoint: JournalCheckpoint | undefined
  /** The server closed the file in good order, so damage in it is no torn write. */
  readonly hasStop: boolean
}

/** The body of the intact checkpoint or stop frame that begins at this offset. */
function bodyAt(disk: BackupDisk, bytes: Uint8Array, at: number): Uint8Array | undefined {
  const kind = bytes[at + sumBytes]
  if (kind !== journalKinds.checkpoint && kind !== journalKinds.stop) return undefined
  const length = getU32(bytes, at + sumBytes + 1)
  const sumAt = at + bodyOffset + length
  if (length > checkpointBytesMax || sumAt + sumBytes > bytes.length) return undefined
  const sum = new Uint8Array(sumBytes)
  disk.sumInto(bytes.subarray(at, sumAt), sum, 0)
  return equalBytes(sum, bytes.subarray(sumAt, sumAt + sumBytes)) ? bytes.slice(at + bodyOffset, sumAt) : undefined
}

/** Rejects if the file cannot be read. */
export async function searchJournalFile(disk: BackupDisk, name: string): Promise<JournalRemains> {
  let checkpoint: JournalCheckpoint | undefined
  let hasStop = false
  const search = (bytes: Uint8Array, end: number): void => {
    for (let at = 0; at < end; at++) {
      const body = bodyAt(disk, bytes, at)
      if (body === undefined) continue
      hasStop = bytes[at + sumBytes] === journalKinds.stop
      try {
        if (!hasStop) checkpoint = decode(checkpointRecord, body)
      } catch (error) {
        // A user's text in an entry may look like a frame.
        if (!(error instanceof SchemaError)) throw error
      }
    }
  }
  let rest: Uint8Array = emptyBytes
  for await (const piece of disk.io.read(name)) {
    const bytes = concatBytes([rest, piece])
    const end = Math.max(0, bytes.length - frameBytesMax)
    search(bytes, end)
    rest = bytes.subarray(end)
  }
  search(rest, rest.length - bodyOffset)
  return { checkpoint, hasStop }
}
