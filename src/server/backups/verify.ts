/** Reads a backup to its end and checks every checksum. */

import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { StoreError } from '../../model/errors.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'

/** Throws CORRUPT unless the backup is complete and intact. `onPiece` gets each piece of the state's image. */
export async function verifyBytes(
  hasher: Hasher,
  bytes: AsyncIterable<Uint8Array>,
  onPiece?: (piece: Uint8Array) => void,
): Promise<BackupSummary> {
  const reader = new BackupReader((from, into, at) => hasher.sumInto(from, into, at))
  let head: BackupHead | undefined
  let fileBytes = 0
  for await (const some of bytes) {
    fileBytes += some.length
    for (const part of reader.push(some)) {
      if (part.kind === 'head') head = part.head
      else if (part.kind === 'piece') onPiece?.(part.piece)
    }
  }
  reader.finish()
  if (head === undefined) throw new StoreError('INTERNAL', 'a whole backup has a head')
  return { ...head, fileBytes }
}
