/** GetObject and HeadObject. */

import { merged } from '../../../base/merged.ts'
import type { ByteRange } from '../../../core/object/range.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { failedCondition, preconditionFailed, rangeApplies } from '../../../core/s3/objects/conditions.ts'
import { legalHoldStatus } from '../../../core/s3/objects/lock.ts'
import { describingHeaders, overriddenHeaders } from '../../../core/s3/objects/metadata.ts'
import { selectRange } from '../../../core/s3/objects/range.ts'
import type { Checksum, ObjectHead } from '../../../sdk/api/object-types.ts'
import type { StoredVersion } from '../../../sdk/api/types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { nthPart, partNumberOf } from './parts.ts'
import { encryptionHeaders, readingKeyOf } from './shared/encryption.ts'
import {
  authorizedHead,
  authorizedObject,
  checkKeyUse,
  intentOf,
  type Lookup,
  onOneVersion,
  versionNameOf,
} from './shared/existing-object.ts'
import {
  checksumHeaders,
  expirationOf,
  httpDate,
  isoDate,
  quoted,
  type ResponseHeaders,
} from './shared/response-headers.ts'
import { downloadClaimLimits } from '../../../model/objects/claim-limits.ts'
import { anonymousOverrides } from '../../../core/s3/objects/anonymous-overrides.ts'

/** Such a body leaves with its headers in one write. A longer one is streamed, because a stream reuses its buffers. */
const smallBodyBytesMax = 16 * 1024

interface Opened {
  readonly head: ObjectHead
  /** Undefined for HEAD. */
  readonly object?: StoredVersion
}

/** The bytes to send, and their checksum if one is known. */
interface Selection {
  readonly range: ByteRange | undefined
  readonly checksum: Checksum | undefined
}

/** An anonymous request causes no disk read before it is authorized. */
function needsWholeBody({ user, headers }: S3Call): boolean {
  return (
    user !== undefined && (headers['range'] ?? headers['if-none-match'] ?? headers['if-modified-since']) === undefined
  )
}

async function open(call: S3Call, lookup: Lookup): Promise<Opened> {
  if (call.method === 'GET') {
    const object = await authorizedObject(call, lookup, needsWholeBody(call))
    return { head: object.head, object }
  }
  const head = await authorizedHead(call, lookup)
  checkKeyUse(head, lookup.customerKey)
  return { head }
}

/** The part table is read between two lookups of the same version, so it belongs to that version. */
function openPart(call: S3Call, lookup: Lookup, number: number): Promise<Opened & { part: Selection }> {
  return onOneVersion(async () => {
    const before = await authorizedHead(call, lookup)
    const { offset, size, checksum } = await nthPart(call, before, number)
    const opened = await open(call, lookup)
    if (opened.head.version !== before.version) return undefined
    if (size === 0 && before.size > 0) return { ...opened, part: { range: [offset, offset - 1], checksum } }
    return { ...opened, part: { range: size === 0 ? undefined : [offset, offset + size - 1], checksum } }
  })
}

function selectionOf({ headers }: S3Call, head: ObjectHead): Selection {
  const range = rangeApplies(headers['if-range'], head) ? selectRange(headers['range'], head.size) : undefined
  // An SDK would compare the object's checksum with the bytes of the range.
  return { range, checksum: range === undefined ? head.checksum : undefined }
}

/** As in S3, a caller sees the tag count and the lock only with the right to read them. */
async function guardedHeaders(call: S3Call, lookup: Lookup, head: ObjectHead): Promise<ResponseHeaders> {
  const allows = (action: string): Promise<boolean> => call.allows(intentOf({ ...lookup, action }, head))
  const headers: ResponseHeaders = {}
  const tags = Object.keys(head.tags ?? {}).length
  if (tags > 0 && (await allows('s3:GetObjectTagging'))) headers['x-amz-tagging-count'] = String(tags)
  if (head.retention !== undefined && (await allows('s3:GetObjectRetention'))) {
    headers['x-amz-object-lock-mode'] = head.retention.mode
    headers['x-amz-object-lock-retain-until-date'] = isoDate(head.retention.untilMs)
  }
  if (head.legalHold !== undefined && (await allows('s3:GetObjectLegalHold'))) {
    headers['x-amz-object-lock-legal-hold'] = legalHoldStatus(head.legalHold)
  }
  return headers
}

async function* noPieces(): AsyncGenerator<Uint8Array> {}

export async function getObject(call: S3Call): Promise<S3Response> {
  const overrides = overriddenHeaders(call.query)
  const isUnsignedOverride = overrides !== undefined && call.user === undefined
  if (isUnsignedOverride && (await call.bucket()).config.minioCompatible !== true) {
    throw new S3Error('InvalidRequest', 'Request specific response headers cannot be used for anonymous GET requests')
  }
  const partNumber = partNumberOf(call)
  const lookup: Lookup = merged(versionNameOf(call), { action: 's3:GetObject', customerKey: readingKeyOf(call) })
  const { head, object, part }: Opened & { part?: Selection } =
    partNumber === undefined ? await open(call, lookup) : await openPart(call, lookup, partNumber)

  const described = describingHeaders(head)
  Object.assign(described, isUnsignedOverride ? anonymousOverrides(described, overrides) : overrides)
  const validators = {
    etag: quoted(head.s3Etag),
    'last-modified': httpDate(head.modifiedMs),
    'x-amz-version-id': head.versionId,
  }
  const failed = failedCondition(call.headers, head)
  if (failed === 'If-Match' || failed === 'If-Unmodified-Since') throw preconditionFailed(failed)
  if (failed !== undefined) {
    return {
      status: 304,
      headers: { ...validators, 'cache-control': described['cache-control'], expires: described['expires'] },
    }
  }

  const { range, checksum } = part ?? selectionOf(call, head)
  const length = range === undefined ? head.size : range[1] - range[0] + 1
  // No Content-Range can describe an empty last part.
  const isPartial = range !== undefined && length > 0
  const headers = Object.assign(
    described,
    validators,
    head.encryption && (await encryptionHeaders(call, head)),
    call.headers['x-amz-checksum-mode']?.toUpperCase() === 'ENABLED' ? checksumHeaders(checksum) : undefined,
    (head.tags ?? head.retention ?? head.legalHold) === undefined
      ? undefined
      : await guardedHeaders(call, lookup, head),
  )
  headers['accept-ranges'] = 'bytes'
  if (isPartial) headers['content-range'] = `bytes ${range[0]}-${range[1]}/${head.size}`
  if (part !== undefined) headers['x-amz-mp-parts-count'] = head.parts?.toString()
  if (lookup.versionId === undefined) headers['x-amz-expiration'] = await expirationOf(call, head)
  const status = isPartial ? 206 : 200
  if (object === undefined || length === 0) return { status, headers, body: { length, pieces: noPieces() } }
  const selected = isPartial ? object.range(...range) : object
  if (length <= smallBodyBytesMax) return { status, headers, body: await selected.bytes() }
  const pieces = selected.stream({ lend: true, idleMs: downloadClaimLimits.serverIdleMs })
  return { status, headers, body: { length, pieces } }
}
