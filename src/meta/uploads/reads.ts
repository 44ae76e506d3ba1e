/** Client reads of open uploads and their parts, and of the parts of objects. The caller passes a barrier first. */

import { compareBytes, concatBytes, fromHex, utf8 } from '../../base/bytes.ts'
import { keyAfterPrefix } from '../../core/meta/schema/keys.ts'
import type { PartRecord } from '../../core/meta/schema/upload-records.ts'
import { groupOf } from '../../core/meta/uploads/table.ts'
import { StoreError } from '../../model/errors.ts'
import { isHexId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import { noSuchUpload } from '../../model/objects/uploads.ts'
import { attributesToWire, checksumField } from '../../wire/attributes.ts'
import { hexId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import { listedHeaders, withoutKey } from '../rpc/data/entries.ts'
import { checkListing } from '../rpc/data/reads.ts'
import { bucketNotFound } from '../rpc/data/suggest.ts'
import type { MetaQueries } from '../state/queries.ts'
import { foldedPrefix } from '../state/version-list.ts'
import { placeOf } from './chunks-at.ts'
import { partsWithin } from './composite.ts'
import type { ListedUpload } from './queries.ts'
import { toUploadName, type UploadName } from './requests.ts'

type UploadEntry = holdfast.v1.UploadEntry.$Properties
type PartsReply = holdfast.v1.ListPartsReply.$Properties

/** Most uploads read at once in a list that folds prefixes. */
const foldingBatch = 32

export async function findUpload(queries: MetaQueries, { bucket: name, key, id }: UploadName): Promise<ListedUpload> {
  const bucket = await queries.bucket(name)
  if (bucket === undefined) throw await bucketNotFound(queries, name)
  const record = await queries.multipartUpload(bucket.number, key, id)
  if (record === undefined) throw noSuchUpload(name, key)
  return { key, id, record }
}

/** `withKey`: a `cluster` key is included, in its stored form. */
export function uploadEntry({ key, id, record }: ListedUpload, withKey = false): UploadEntry {
  const { owner, checksum, encryption, headers } = (withKey ? record.attributes : withoutKey(record.attributes)) ?? {}
  const attributes = attributesToWire({ owner, checksum, encryption, headers: listedHeaders(headers) })
  return { key, uploadId: id, createdMs: record.createdMs, attributes, importEpoch: record.importEpoch ?? 0 }
}

function partEntry({
  number,
  size,
  storedSize,
  s3Etag,
  modifiedMs,
  more,
}: PartRecord): holdfast.v1.PartEntry.$Properties {
  return {
    number,
    size,
    overheadBytes: storedSize - size,
    s3Etag,
    modifiedMs,
    ...(more.checksum && { [checksumField(more.checksum)]: more.checksum }),
  }
}

function pageOf(request: { readonly after: number; readonly limit: number }): { after: number; limit: number } {
  const limit = safeCounter(request.limit, 'limit', limits.listPageMax)
  return { after: safeCounter(request.after, 'after'), limit: limit === 0 ? limits.listPageMax : limit }
}

export async function listParts(queries: MetaQueries, request: holdfast.v1.ListPartsRequest): Promise<PartsReply> {
  const name = toUploadName(request.upload)
  const { after, limit } = pageOf(request)
  const parts: PartRecord[] = []
  for (const { group } of (await queries.partTable(name.id))?.groups ?? []) {
    if (group < groupOf(after + 1) || parts.length > limit) continue
    parts.push(...((await queries.partGroup(name.id, group)) ?? []).filter(({ number }) => number > after))
  }
  // Read last: an upload that is still open has lost no part while they were read.
  const upload = uploadEntry(await findUpload(queries, name))
  return { parts: parts.slice(0, limit).map(partEntry), hasMore: parts.length > limit, upload }
}

function gone(id: string): StoreError {
  return new StoreError('CHANGED', `manifest ${id} is gone: the object was replaced or removed; open it again`)
}

export async function manifestParts(
  queries: MetaQueries,
  request: holdfast.v1.ManifestPartsRequest,
): Promise<PartsReply> {
  const id = hexId(request.manifest, 'manifest')
  const { after, limit } = pageOf(request)
  const placed = await partsWithin(queries, id, 'parts', after, after + limit + 1)
  if (placed === undefined) throw gone(id)
  const parts = placed
    .slice(0, limit)
    .map(({ part, start }) => ({ ...partEntry(part), number: start.parts + 1, offset: start.size }))
  return { parts, hasMore: placed.length > limit }
}

export async function seekManifest(
  queries: MetaQueries,
  request: holdfast.v1.SeekManifestRequest,
): Promise<holdfast.v1.SeekManifestReply.$Properties> {
  const id = hexId(request.manifest, 'manifest')
  const offset = safeCounter(request.offset, 'offset')
  // The table of an open upload still changes. It is final once its manifest has pages.
  const pages = (await queries.manifest(id))?.pages ?? 0
  const place = pages === 0 ? undefined : await placeOf(queries, queries.page, id, offset)
  if (place === undefined) throw gone(id)
  return place
}

/** The position after one upload, or after all uploads of the key. Undefined if nothing can follow. */
function positionAfter(key: string, id = ''): Uint8Array | undefined {
  return keyAfterPrefix(concatBytes([utf8(`${key}\0`), fromHex(id) ?? new Uint8Array(0)]))
}

function startOf({ prefix, delimiter, after, afterUploadId }: holdfast.v1.ListUploadsRequest): Uint8Array | undefined {
  const first = utf8(prefix)
  if (after === '') return first
  if (afterUploadId !== '' && !isHexId(afterUploadId)) {
    throw new StoreError('INVALID_ARGUMENT', 'field after_upload_id is not an upload id: use one from a list')
  }
  const folded = foldedPrefix(after, prefix, delimiter)
  const next = folded === undefined ? positionAfter(after, afterUploadId) : keyAfterPrefix(utf8(folded))
  return next !== undefined && compareBytes(next, first) < 0 ? first : next
}

/** One page of open uploads, folded at the delimiter. Each folded prefix is skipped with one seek. */
export async function listUploads(
  queries: MetaQueries,
  request: holdfast.v1.ListUploadsRequest,
  caller: Pick<Caller, 'check'>,
): Promise<holdfast.v1.ListUploadsReply.$Properties> {
  const { bucket, limit } = await checkListing(queries, request)
  const { prefix, delimiter } = request
  const found: (ListedUpload | string)[] = []
  for (let from = startOf(request); from !== undefined && found.length <= limit;) {
    caller.check()
    const wanted = Math.min(limit + 1 - found.length, delimiter === '' ? limit + 1 : foldingBatch)
    const uploads = await queries.multipartUploads(bucket, utf8(prefix), from, wanted)
    from = undefined
    for (const upload of uploads) {
      const folded = foldedPrefix(upload.key, prefix, delimiter)
      found.push(folded ?? upload)
      from = folded === undefined ? positionAfter(upload.key, upload.id) : keyAfterPrefix(utf8(folded))
      if (folded !== undefined) break
    }
  }
  const page = found.slice(0, limit)
  const last = found.length > limit ? page.at(-1) : undefined
  return {
    uploads: page.filter((one) => typeof one !== 'string').map((upload) => uploadEntry(upload)),
    prefixes: page.filter((one) => typeof one === 'string'),
    next: typeof last === 'object' ? last.key : (last ?? ''),
    nextUploadId: typeof last === 'object' ? last.id : '',
  }
}
