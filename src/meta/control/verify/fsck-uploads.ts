/**
 * Walks the parts of a bucket's open uploads for fsck, after its objects.
 *
 * Older clients return only the fields of the cursor that they know, so this walk reuses them: `key` is NUL, the upload's
 * key, NUL and its id, and `version` is the number of the part to continue with. No object key has a NUL.
 */

import { concatBytes, emptyBytes, fromHex, utf8 } from '../../../base/bytes.ts'
import type { PartRecord } from '../../../core/meta/schema/upload-records.ts'
import { groupOf } from '../../../core/meta/uploads/table.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaQueries } from '../../state/queries.ts'
import type { ListedUpload } from '../../uploads/queries.ts'

type Place = holdfast.v1.FsckPlace.$Properties

export interface WalkedUpload {
  readonly upload: ListedUpload
  /** The cursor's key for this upload. */
  readonly key: string
  /** The cursor named this upload. */
  readonly isResumed: boolean
}

export const firstUploadKey = '\0'

export function isUploadPlace(place: Place | undefined): boolean {
  return place?.key?.startsWith(firstUploadKey) === true
}

/** At most `limit` uploads, from the one that the cursor names. */
export async function uploadsFrom(
  queries: MetaQueries,
  bucket: number,
  cursorKey: string,
  limit: number,
): Promise<WalkedUpload[]> {
  const [, name = '', id = ''] = cursorKey.split('\0')
  const from = concatBytes([utf8(`${name}\0`), fromHex(id) ?? emptyBytes])
  return (await queries.multipartUploads(bucket, emptyBytes, from, limit)).map((upload) => {
    const key = `\0${upload.key}\0${upload.id}`
    return { upload, key, isResumed: key === cursorKey }
  })
}

/** The parts with at least this number, read one group at a time. */
export async function* partsFrom(queries: MetaQueries, table: string, number: number): AsyncGenerator<PartRecord> {
  for (const { group } of (await queries.partTable(table))?.groups ?? []) {
    if (group < groupOf(number)) continue
    for (const part of (await queries.partGroup(table, group)) ?? []) if (part.number >= number) yield part
  }
}
