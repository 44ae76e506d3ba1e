/** The listings and settings of a simulated bucket. */

import { utf8 } from '../../base/bytes.ts'
import { versioningXml } from '../../core/s3/buckets/settings-xml.ts'
import { compareKeys } from '../../core/s3/client/listing.ts'
import { uriEncode } from '../../core/s3/request/uri.ts'
import { element, inQuotes, root, type Xml } from '../../core/s3/xml.ts'
import { type Answer, errorAnswer, isoTime, type MemoryRequest, xmlAnswer } from './answers.ts'
import type { MemoryBucket, MemoryVersion } from './bucket.ts'

/** As AWS does it, with `+` for a space. */
const encoded = (key: string): string => uriEncode(key, true).replaceAll('%20', '+')

function fieldsOf({ key, modifiedMs, isDeleteMarker, etag, bytes }: MemoryVersion): Xml[] {
  const content = isDeleteMarker ? [] : [element('ETag', inQuotes(etag)), element('Size', bytes.length)]
  return [element('Key', encoded(key)), element('LastModified', isoTime(modifiedMs)), ...content]
}

function pageOf(all: MemoryVersion[], { query }: MemoryRequest, pageSize: number): [MemoryVersion[], MemoryVersion?] {
  const matching = all.filter(({ key }) => key.startsWith(query.get('prefix') ?? ''))
  const page = matching.slice(0, Math.min(pageSize, Number(query.get('max-keys') ?? pageSize)))
  return page.length < matching.length ? [page, page.at(-1) as MemoryVersion] : [page]
}

function listObjects(bucket: MemoryBucket, request: MemoryRequest, pageSize: number): Answer {
  const token = request.query.get('continuation-token')
  const after = token === undefined ? (request.query.get('start-after') ?? '') : decodeURIComponent(token)
  const later = bucket.objects().filter(({ key }) => compareKeys(key, after) > 0)
  const [page, last] = pageOf(later, request, pageSize)
  return xmlAnswer(
    root('ListBucketResult', [
      element('EncodingType', 'url'),
      element('IsTruncated', last !== undefined),
      element('NextContinuationToken', last && uriEncode(last.key)),
      ...page.map((object) => element('Contents', fieldsOf(object))),
    ]),
  )
}

function listVersions(bucket: MemoryBucket, request: MemoryRequest, pageSize: number): Answer {
  const [after = '', afterId] = [request.query.get('key-marker'), request.query.get('version-id-marker')]
  const ofMarker = bucket.versionsOf(after)
  const rest =
    afterId === undefined ? [] : ofMarker.slice(ofMarker.findIndex(({ versionId }) => versionId === afterId) + 1)
  const later = bucket.versions().filter(({ key }) => compareKeys(key, after) > 0)
  const [page, last] = pageOf([...rest, ...later], request, pageSize)
  const entries = page.map((version) =>
    element(version.isDeleteMarker ? 'DeleteMarker' : 'Version', [
      ...fieldsOf(version),
      element('VersionId', version.versionId),
      element('IsLatest', bucket.versionsOf(version.key)[0] === version),
    ]),
  )
  return xmlAnswer(
    root('ListVersionsResult', [
      element('EncodingType', 'url'),
      element('IsTruncated', last !== undefined),
      element('NextKeyMarker', last && encoded(last.key)),
      element('NextVersionIdMarker', last?.versionId),
      ...entries,
    ]),
  )
}

export function answerBucketCall(bucket: MemoryBucket, request: MemoryRequest, pageSize: number): Answer {
  const { method, query } = request
  if (method !== 'GET') return errorAnswer(501, 'NotImplemented')
  if (query.has('list-type')) return listObjects(bucket, request, pageSize)
  if (query.has('versions')) return listVersions(bucket, request, pageSize)
  if (query.has('versioning')) return xmlAnswer(versioningXml(bucket.versioning))
  const document = bucket.settings.get([...query.keys()][0] ?? '')
  return document === undefined ? errorAnswer(404, 'NoSuchConfiguration') : { status: 200, body: utf8(document) }
}
