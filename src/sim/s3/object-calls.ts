/** The reads, writes and multipart uploads of a simulated bucket. */

import { toHex } from '../../base/bytes.ts'
import { parseDate } from '../../core/auth/dates.ts'
import { childrenOf, readDocument, textOf, unquoted } from '../../core/s3/client/document.ts'
import { base64Of } from '../../core/s3/client/writes.ts'
import { legalHoldStatus } from '../../core/s3/objects/lock.ts'
import { taggingXml, tagsOfHeader, tagsOfXml } from '../../core/s3/objects/tags.ts'
import { element, inQuotes, root } from '../../core/s3/xml.ts'
import type { HttpHeaders } from '../../ports/http/client.ts'
import { type Answer, errorAnswer, httpTime, isoTime, type MemoryRequest, xmlAnswer } from './answers.ts'
import { type MemoryBucket, type MemoryEnv, type MemoryVersion, md5Of, type VersionFields } from './bucket.ts'

const storedHeader =
  /^(x-amz-meta-.*|x-amz-server-side-encryption|content-(type|encoding|language|disposition)|cache-control|expires)$/

function fieldsOf({ headers }: MemoryRequest): VersionFields {
  const stored = Object.entries(headers).filter(([name]) => storedHeader.test(name))
  const retention = retentionOf(headers['x-amz-object-lock-mode'], headers['x-amz-object-lock-retain-until-date'])
  return {
    headers: Object.fromEntries(stored),
    tags: tagsOfHeader(headers['x-amz-tagging']),
    ...(retention && { retention }),
  }
}

function retentionOf(mode: string | undefined, until = ''): MemoryVersion['retention'] {
  return mode === 'COMPLIANCE' || mode === 'GOVERNANCE' ? { mode, untilMs: parseDate(until) } : undefined
}

function setRetention(bucket: MemoryBucket, version: MemoryVersion, { body }: MemoryRequest): Answer {
  const document = readDocument(body)
  const next = retentionOf(textOf(document, 'Mode'), textOf(document, 'RetainUntilDate'))
  const isWeaker = next?.mode !== version.retention?.mode || (next?.untilMs ?? 0) < (version.retention?.untilMs ?? 0)
  if (isWeaker && bucket.isRetained(version)) return errorAnswer(403, 'AccessDenied')
  version.retention = next
  return { status: 200 }
}

function deleteVersion(bucket: MemoryBucket, key: string, id: string): Answer {
  const version = bucket.versionsOf(key).find(({ versionId }) => versionId === id)
  if (version && (version.legalHold === true || bucket.isRetained(version))) return errorAnswer(403, 'AccessDenied')
  bucket.remove(key, id)
  return { status: 204 }
}

function headersOf({
  headers,
  etag,
  versionId,
  modifiedMs,
  tags = {},
  retention,
  legalHold,
}: MemoryVersion): HttpHeaders {
  return {
    'content-type': 'binary/octet-stream',
    ...headers,
    etag: `"${etag}"`,
    'last-modified': httpTime(modifiedMs),
    ...(versionId !== 'null' && { 'x-amz-version-id': versionId }),
    ...(Object.keys(tags).length > 0 && { 'x-amz-tagging-count': String(Object.keys(tags).length) }),
    ...(retention && {
      'x-amz-object-lock-mode': retention.mode,
      'x-amz-object-lock-retain-until-date': isoTime(retention.untilMs),
    }),
    ...(legalHold !== undefined && { 'x-amz-object-lock-legal-hold': legalHold ? 'ON' : 'OFF' }),
  }
}

function read(version: MemoryVersion, { query, headers }: MemoryRequest): Answer {
  const { bytes, partSizes, etag } = version
  if (version.headers['x-amz-server-side-encryption-customer-algorithm']) return errorAnswer(400, 'InvalidRequest')
  if (unquoted(headers['if-match'] ?? etag) !== etag) return errorAnswer(412, 'PreconditionFailed')
  const range = /^bytes=(\d+)-(\d*)$/.exec(headers['range'] ?? '')
  const part = Number(query.get('partNumber') ?? 0)
  if (range === null && (part === 0 || partSizes === undefined)) {
    return { status: 200, headers: headersOf(version), body: bytes }
  }
  const sum = (count: number): number => (partSizes ?? []).slice(0, count).reduce((total, size) => total + size, 0)
  const start = range ? Number(range[1]) : sum(part - 1)
  const end = range ? Math.min(bytes.length, Number(range[2] || Infinity) + 1) : sum(part)
  if (start >= end) return errorAnswer(416, 'InvalidRange')
  const extent = {
    'content-range': `bytes ${start}-${end - 1}/${bytes.length}`,
    ...(part > 0 && { 'x-amz-mp-parts-count': String(partSizes?.length) }),
  }
  return { status: 206, headers: { ...headersOf(version), ...extent }, body: bytes.subarray(start, end) }
}

function answerForVersion(version: MemoryVersion, request: MemoryRequest): Answer {
  const { method, query, body } = request
  const { retention, legalHold } = version
  const unlocked = errorAnswer(404, 'NoSuchObjectLockConfiguration')
  if (query.has('tagging')) {
    if (method === 'GET') return xmlAnswer(taggingXml(version.tags))
    version.tags = method === 'PUT' ? tagsOfXml(readDocument(body)) : undefined
    return { status: method === 'PUT' ? 200 : 204 }
  }
  if (query.has('retention')) {
    if (retention === undefined) return unlocked
    const until = element('RetainUntilDate', isoTime(retention.untilMs))
    return xmlAnswer(root('Retention', [element('Mode', retention.mode), until]))
  }
  if (query.has('legal-hold')) {
    return legalHold === undefined
      ? unlocked
      : xmlAnswer(root('LegalHold', element('Status', legalHoldStatus(legalHold))))
  }
  if (query.has('attributes')) return errorAnswer(501, 'NotImplemented')
  if (!query.has('acl')) return read(version, request)
  const owner = element('ID', 'owner')
  const grant = element('Grant', [element('Grantee', owner), element('Permission', 'FULL_CONTROL')])
  return xmlAnswer(root('AccessControlPolicy', [element('Owner', owner), element('AccessControlList', grant)]))
}

function answerForUpload({ crypto }: MemoryEnv, bucket: MemoryBucket, request: MemoryRequest): Answer {
  const { method, key, query, body } = request
  const id = query.get('uploadId') ?? ''
  const upload = bucket.uploads.get(id)
  if (upload?.key !== key) return errorAnswer(404, 'NoSuchUpload')
  if (method === 'PUT') {
    upload.parts.set(Number(query.get('partNumber')), body)
    return { status: 200, headers: { ...upload.fields.headers, etag: `"${toHex(md5Of(crypto, body))}"` } }
  }
  if (method === 'DELETE') {
    bucket.uploads.delete(id)
    return { status: 204 }
  }
  const parts: Uint8Array[] = []
  for (const listed of childrenOf(readDocument(body), 'Part')) {
    const part = upload.parts.get(Number(textOf(listed, 'PartNumber')))
    if (part === undefined || toHex(md5Of(crypto, part)) !== unquoted(textOf(listed, 'ETag') ?? '')) {
      return errorAnswer(400, 'InvalidPart')
    }
    parts.push(part)
  }
  bucket.uploads.delete(id)
  const version = bucket.put(key, parts, upload.fields)
  const result = root('CompleteMultipartUploadResult', element('ETag', inQuotes(version.etag)))
  return { ...xmlAnswer(result), headers: headersOf(version) }
}

export function answerObjectCall(env: MemoryEnv, bucket: MemoryBucket, request: MemoryRequest): Answer {
  const { method, key, query, headers, body } = request
  if (method === 'PUT' && headers['content-md5'] !== base64Of(md5Of(env.crypto, body)))
    return errorAnswer(400, 'BadDigest')
  const locks = method === 'PUT' && (query.has('retention') || 'x-amz-object-lock-mode' in headers)
  if (locks && !bucket.settings.has('object-lock')) return errorAnswer(400, 'InvalidRequest')
  if (query.has('uploadId')) return answerForUpload(env, bucket, request)
  if (query.has('uploads')) {
    const id = toHex(env.entropy.bytes(12))
    bucket.uploads.set(id, { key, fields: fieldsOf(request), parts: new Map() })
    return xmlAnswer(root('InitiateMultipartUploadResult', element('UploadId', id)))
  }
  if (query.size === 0 && method === 'PUT') {
    return { status: 200, headers: headersOf(bucket.put(key, body, fieldsOf(request))) }
  }
  if (query.size === 0 && method === 'DELETE') {
    bucket.delete(key)
    return { status: 204 }
  }
  const wanted = query.get('versionId')
  if (query.size === 1 && method === 'DELETE' && wanted !== undefined) return deleteVersion(bucket, key, wanted)
  if (method !== 'GET' && method !== 'HEAD' && !query.has('tagging') && !locks)
    return errorAnswer(501, 'NotImplemented')
  const version = bucket.versionsOf(key).find(({ versionId }) => versionId === (wanted ?? versionId))
  if (version === undefined) return errorAnswer(404, wanted === undefined ? 'NoSuchKey' : 'NoSuchVersion')
  if (!version.isDeleteMarker)
    return locks ? setRetention(bucket, version, request) : answerForVersion(version, request)
  const refusal = wanted === undefined ? errorAnswer(404, 'NoSuchKey') : errorAnswer(405, 'MethodNotAllowed')
  return { ...refusal, headers: { 'x-amz-delete-marker': 'true' } }
}
