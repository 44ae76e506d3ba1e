/**
 * Counts an index in which the record of a deleted chunk may have come back (docs/design/leveldb.md). The second delete of such
 * a record would free its bytes again, and its extent could be recycled with other chunks in it. Once the record is counted, it
 * is an ordinary stray.
 *
 * A start may end before the count is saved, and a record can come back until the store's own search has ended. So the file
 * `index-recount` stays until a start after that search has saved its count.
 */

import { emptyBytes } from '../../../base/bytes.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import type { Files } from '../../../ports/files.ts'
import type { Log } from '../../../ports/log.ts'
import type { ChunkIndex } from './chunk-index.ts'
import type { SpaceAccounting } from './space-accounting.ts'

const markName = 'index-recount'

export async function needsCounting(files: Files, isInherited: boolean): Promise<boolean> {
  if (!isInherited) return (await files.read(markName)) !== undefined
  await files.write(markName, emptyBytes).catch((error: unknown) => {
    // A full disk must open, so that its chunks can be deleted.
    if (ioErrorClass(error) !== 'full') throw error
  })
  return true
}

export async function countReturnedRecords(
  log: Log,
  disk: string,
  index: ChunkIndex,
  ledger: SpaceAccounting,
): Promise<void> {
  const counted = await index.recount()
  if (!ledger.isBelow(counted)) return
  log.warn('the index has records of deleted chunks, which are deleted again', { disk })
  ledger.recount(counted)
}

export function endCounting(files: Files): Promise<void> {
  return files.remove(markName)
}
